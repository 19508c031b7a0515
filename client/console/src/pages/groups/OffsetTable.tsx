import { Group, GroupPartition } from "../../api/groups";
import { Empty } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { UserText } from "../../components/UserText";
import { formatAgo, formatCount, formatDuration, toNumber, UNKNOWN } from "../../lib/format";
import { topicHref } from "../../lib/route";
import { SkipButton } from "./SkipRecordDialog";
import { partitionName } from "./names";

const COLUMNS: Column<GroupPartition>[] = [
  {
    title: "Partition",
    kind: "name",
    sortBy: partitionName,
    cell: (row) => (
      <a
        href={topicHref(row.topic.name, { order: "oldest", partition: String(row.partition), offset: row.offset })}
        title="Show the unconsumed records"
      >
        {partitionName(row)}
      </a>
    ),
  },
  {
    title: "Member",
    secondary: true,
    sortBy: (row) => row.member,
    cell: (row) => (
      <span className="clipped muted">
        <UserText text={row.member || UNKNOWN} />
      </span>
    ),
  },
  { title: "Last commit", kind: "number", secondary: true, cell: (row) => formatAgo(row.commitTimeMs) },
  { title: "Committed offset", kind: "number", cell: (row) => row.offset ?? UNKNOWN },
  {
    title: "Lag",
    kind: "number",
    sortBy: (row) => toNumber(row.lagRecords),
    cell: (row) => formatCount(row.lagRecords),
  },
  {
    title: "Time lag",
    kind: "number",
    secondary: true,
    sortBy: (row) => toNumber(row.lagMs),
    cell: (row) => formatDuration(row.lagMs),
  },
];

export function OffsetTable({ group }: { group: Group }) {
  const actions: Column<GroupPartition> = {
    title: "Actions",
    kind: "actions",
    cell: (row) => <SkipButton group={group.group} row={row} variant="icon" />,
  };
  return (
    <Table
      rows={group.partitions}
      columns={[...COLUMNS, actions]}
      rowKey={partitionName}
      empty={<Empty icon="topics" title="No committed offsets" />}
    />
  );
}
