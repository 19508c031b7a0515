import { useState } from "react";
import { createTopic, PARTITIONS_MAX } from "../../api/topics";
import { ActionDialog } from "../../components/ActionDialog";
import { SelectField, TextField } from "../../components/Form";
import { flotilla } from "../../lib/command";
import { navigate, topicHref } from "../../lib/route";

const DAY_MS = 86_400_000;
const REPLICAS = [
  ["", "Cluster default"],
  ["1", "1"],
  ["3", "3"],
  ["5", "5"],
] as const;
const CLEANUPS = [
  ["", "Cluster default"],
  ["delete", "Delete old records"],
  ["compact", "Compact by key"],
] as const;
const RETENTIONS = [
  ["", "Cluster default"],
  [String(DAY_MS), "1 day"],
  [String(7 * DAY_MS), "7 days"],
  [String(30 * DAY_MS), "30 days"],
  ["-1", "Forever"],
] as const;

export function CreateTopicDialog({ onClose }: { onClose: () => void }) {
  const [typedName, setName] = useState("");
  const [partitions, setPartitions] = useState("");
  const [replicas, setReplicas] = useState("");
  const [cleanup, setCleanup] = useState("");
  const [retention, setRetention] = useState("");

  const name = typedName.trim();
  const config: Record<string, string> = {};
  if (cleanup) config.cleanup = cleanup;
  if (retention && cleanup !== "compact") config.retention_ms = retention;

  const command = flotilla(
    "topic create",
    [name || "NAME"],
    partitions !== "" && ["--partitions", Number(partitions)],
    replicas !== "" && ["--replicas", replicas],
    Object.entries(config).map((setting) => ["--set", setting.join("=")]),
  );

  async function create() {
    const partitionCount = partitions ? Number(partitions) : undefined;
    const replicationFactor = replicas ? Number(replicas) : undefined;
    await createTopic({ topic: { name }, partitionCount, replicationFactor, config });
    navigate(topicHref(name));
    return `Created topic ${name}`;
  }

  return (
    <ActionDialog title="Create topic" command={command} ready={name !== ""} onSubmit={create} onClose={onClose}>
      <TextField
        label="Name"
        help="Letters, digits, periods, underscores and hyphens."
        value={typedName}
        onChange={setName}
      />
      <div className="field-row">
        <TextField
          label="Partitions"
          type="number"
          min={1}
          max={PARTITIONS_MAX}
          placeholder="Cluster default"
          value={partitions}
          onChange={setPartitions}
        />
        <SelectField label="Replication factor" value={replicas} options={REPLICAS} onChange={setReplicas} />
      </div>
      <div className="field-row">
        <SelectField label="Cleanup" value={cleanup} options={CLEANUPS} onChange={setCleanup} />
        {cleanup !== "compact" && (
          <SelectField label="Retention" value={retention} options={RETENTIONS} onChange={setRetention} />
        )}
      </div>
    </ActionDialog>
  );
}
