import { useState } from "react";
import { addPartitions, isCopy, PartitionDetails, PARTITIONS_MAX, Replica, Topic } from "../../api/topics";
import { ActionDialog } from "../../components/ActionDialog";
import { Badge, Status, Tone } from "../../components/Badge";
import { DialogButton } from "../../components/DialogButton";
import { TextField } from "../../components/Form";
import { Card } from "../../components/Layout";
import { Loaded, Notice } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { Query } from "../../hooks/useQuery";
import { useAccess } from "../../hooks/useSession";
import { flotilla } from "../../lib/command";
import { formatAgo, formatBytes, formatCount, formatEnum, plural, UNKNOWN } from "../../lib/format";
import { topicHref } from "../../lib/route";

const REPLICA_TONES: Record<Replica["state"], Tone> = {
  REPLICA_STATE_UNSPECIFIED: "neutral",
  REPLICA_STATE_IN_SYNC: "good",
  REPLICA_STATE_CATCHING_UP: "warning",
  REPLICA_STATE_UNREACHABLE: "bad",
  REPLICA_STATE_FAULTED: "bad",
};

/** For what only the leader knows. */
const ifAnswered = (cell: (row: PartitionDetails) => string) => (row: PartitionDetails) =>
  row.leaderAnswered ? cell(row) : UNKNOWN;

const COLUMNS: Column<PartitionDetails>[] = [
  {
    title: "Partition",
    sortBy: ({ partition }) => partition.partition,
    cell: ({ topic, partition: { partition } }) => (
      <a href={topicHref(topic.name, { partition: String(partition) })}>{partition}</a>
    ),
  },
  {
    title: "Leader",
    sortBy: ({ partition }) => partition.leaderNodeId,
    cell: ({ partition }) =>
      partition.leaderNodeId ? `Node ${partition.leaderNodeId}` : <Status tone="bad">None</Status>,
  },
  { title: "Replicas", cell: (row) => <Replicas details={row} /> },
  { title: "Log start offset", kind: "number", secondary: true, cell: ifAnswered((row) => row.logStartOffset) },
  { title: "High watermark", kind: "number", secondary: true, cell: ifAnswered((row) => row.highWatermark) },
  {
    title: "Records",
    kind: "number",
    secondary: true,
    sortBy: (row) => (row.leaderAnswered ? recordCount(row) : undefined),
    cell: ifAnswered((row) => formatCount(recordCount(row))),
  },
  { title: "Oldest record", kind: "number", secondary: true, cell: (row) => formatAgo(row.oldestAppendTimeMs) },
  {
    title: "Size",
    kind: "number",
    sortBy: (row) => (row.leaderAnswered ? Number(row.sizeBytes) : undefined),
    cell: ifAnswered((row) => formatBytes(row.sizeBytes)),
  },
];

const TIER_COLUMNS: typeof COLUMNS = [
  {
    title: "Local start offset",
    kind: "number",
    secondary: true,
    cell: ifAnswered((row) => row.tier?.localStartOffset ?? row.logStartOffset),
  },
  { title: "In object store", kind: "number", cell: ifAnswered((row) => formatBytes(row.tier?.storedBytes ?? 0)) },
  { title: "Tiering problem", cell: ({ tier }) => (tier?.problem ? <Status tone="bad">{tier.problem}</Status> : "None") },
];

/** Of the local log and the object store together, approximately. */
export function logBytes({ sizeBytes, tier }: PartitionDetails): number {
  return Math.max(Number(sizeBytes), Number(tier?.storedBytes ?? 0));
}

/** An upper bound in a topic with compaction or transactions. */
export function recordCount({ logStartOffset, highWatermark }: PartitionDetails): number {
  return Number(BigInt(highWatermark) - BigInt(logStartOffset));
}

export function PartitionsTab({ topic, partitions }: { topic: Topic; partitions: Query<PartitionDetails[]> }) {
  const add = useAccess().allowsChange("ALTER", "TOPIC", topic.topic.name) && !isCopy(topic) && (
    <DialogButton label="Add partitions" icon="plus" variant="quiet">
      {(close) => <AddPartitionsDialog topic={topic} onClose={close} />}
    </DialogButton>
  );
  return (
    <Card title="Partitions" aside={add}>
      <Loaded query={partitions}>
        {(rows) => (
          <Table
            rows={rows}
            columns={rows.some(({ tier }) => tier) ? [...COLUMNS, ...TIER_COLUMNS] : COLUMNS}
            rowKey={({ partition }) => partition.partition}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Replicas({ details: { partition, openTransactionCount } }: { details: PartitionDetails }) {
  return (
    <>
      {partition.replicas.map(({ nodeId, state }) => {
        const stateText = formatEnum(state, "REPLICA_STATE_").toLowerCase();
        return (
          <Badge key={nodeId} tone={REPLICA_TONES[state]} title={`Node ${nodeId}: ${stateText}`}>
            {nodeId} {state !== "REPLICA_STATE_IN_SYNC" && stateText}
          </Badge>
        );
      })}
      {partition.moving && <Badge tone="accent">Reassigning</Badge>}
      {openTransactionCount > 0 && <Badge>{plural(openTransactionCount, "open transaction")}</Badge>}
    </>
  );
}

function AddPartitionsDialog({ topic, onClose }: { topic: Topic; onClose: () => void }) {
  const { name } = topic.topic;
  const [total, setTotal] = useState(String(topic.partitionCount + 1));

  async function add() {
    await addPartitions(topic, Number(total));
    return `Topic ${name} has ${plural(Number(total), "partition")}`;
  }

  return (
    <ActionDialog
      title="Add partitions"
      command={flotilla("topic add-partitions", [name, String(Number(total))])}
      confirmName={name}
      onSubmit={add}
      onClose={onClose}
    >
      <TextField
        label="New total"
        type="number"
        required
        min={topic.partitionCount + 1}
        max={PARTITIONS_MAX}
        value={total}
        onChange={setTotal}
      />
      <Notice tone="warning">
        Partitions cannot be removed. New records of a key may go to another partition than its old records.
      </Notice>
    </ActionDialog>
  );
}
