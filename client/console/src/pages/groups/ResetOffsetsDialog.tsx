import { useState } from "react";
import { Group, OffsetChange, previewReset, resetOffsets } from "../../api/groups";
import { ActionDialog } from "../../components/ActionDialog";
import { Checkbox, SelectField, TextField } from "../../components/Form";
import { Card } from "../../components/Layout";
import { ErrorNotice, Loading } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { usePreview } from "../../hooks/usePreview";
import { formatCount, formatZone, plural, UNKNOWN } from "../../lib/format";
import { partitionName } from "./names";
import { commandOf, requestOf, ResetForm } from "./resetForm";

const TARGETS = [
  ["earliest", "Earliest offset"],
  ["latest", "Latest offset"],
  ["time", "A time"],
  ["offset", "An offset"],
] as const;

const COLUMNS: Column<OffsetChange>[] = [
  { title: "Partition", kind: "name", cell: partitionName },
  { title: "From", kind: "number", secondary: true, cell: ({ oldOffset }) => oldOffset ?? UNKNOWN },
  { title: "To", kind: "number", cell: ({ newOffset }) => <strong>{newOffset}</strong> },
  { title: "Effect", kind: "number", cell: effectOf },
];

export function ResetOffsetsDialog({ group, onClose }: { group: Group; onClose: () => void }) {
  const name = group.group;
  const [form, setForm] = useState<ResetForm>({
    topic: "",
    partition: "",
    target: "earliest",
    time: "",
    offset: "",
    force: false,
  });
  const update = (fields: Partial<ResetForm>) => setForm({ ...form, ...fields });
  const request = requestOf(name, form);
  const preview = usePreview(request && { ...request, force: true }, previewReset);
  const active = group.members.length > 0;

  async function reset() {
    if (request) await resetOffsets(request);
    return `Reset the offsets of ${name}`;
  }

  return (
    <ActionDialog
      title="Reset offsets"
      command={commandOf(name, form)}
      confirmName={name}
      ready={preview.data !== undefined && (form.force || !active)}
      onSubmit={reset}
      onClose={onClose}
    >
      <Scope group={group} form={form} onChange={update} />
      <div className="field-row">
        <SelectField label="Reset to" value={form.target} options={TARGETS} onChange={(target) => update({ target })} />
        {form.target === "time" && (
          <TextField
            label="Time"
            type="datetime-local"
            step={1}
            max="9999-12-31T23:59"
            help={formatZone(Date.parse(form.time))}
            value={form.time}
            onChange={(time) => update({ time })}
          />
        )}
        {form.target === "offset" && (
          <TextField
            label="Offset"
            inputMode="numeric"
            help={form.partition ? !request && "Enter a whole number." : "Choose a topic and a partition."}
            value={form.offset}
            onChange={(offset) => update({ offset: offset.trim() })}
          />
        )}
      </div>
      <ErrorNotice error={preview.error} />
      {request && !preview.error && (
        <Card>
          {preview.data ? (
            <Table rows={preview.data} columns={COLUMNS} rowKey={partitionName} pageSize={6} />
          ) : (
            <Loading />
          )}
        </Card>
      )}
      {preview.data && form.target === "latest" && (
        <p className="muted">Records that arrive before you confirm are skipped too.</p>
      )}
      {active && (
        <Checkbox checked={form.force} onChange={(force) => update({ force })}>
          Reset although the group has {plural(group.members.length, "active member")}
        </Checkbox>
      )}
    </ActionDialog>
  );
}

function Scope({
  group,
  form,
  onChange,
}: {
  group: Group;
  form: ResetForm;
  onChange: (fields: Partial<ResetForm>) => void;
}) {
  const topics = [...new Set(group.partitions.map(({ topic }) => topic.name))].map((name) => [name, name] as const);
  const partitions = group.partitions
    .filter(({ topic }) => topic.name === form.topic)
    .map(({ partition }) => [String(partition), `Partition ${partition}`] as const);
  return (
    <div className="field-row">
      <SelectField
        label="Topic"
        value={form.topic}
        options={[["", "All topics"], ...topics]}
        onChange={(topic) => onChange({ topic, partition: "" })}
      />
      <SelectField
        label="Partition"
        value={form.partition}
        options={[["", "All partitions"], ...partitions]}
        onChange={(partition) => onChange({ partition })}
      />
    </div>
  );
}

function effectOf({ oldOffset, newOffset }: OffsetChange): string {
  if (oldOffset === undefined) return UNKNOWN;
  const distance = Number(BigInt(newOffset) - BigInt(oldOffset));
  if (distance === 0) return "No change";
  return `${distance > 0 ? "Skips" : "Replays"} ${formatCount(Math.abs(distance))}`;
}
