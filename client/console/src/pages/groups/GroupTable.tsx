import { ReactNode } from "react";
import { GroupState, GroupSummary } from "../../api/groups";
import { Badge, Status } from "../../components/Badge";
import { Column, Table } from "../../components/Table";
import { UserText } from "../../components/UserText";
import { formatCount, formatDuration, formatEnum, formatLowerBound, toNumber, UNKNOWN } from "../../lib/format";
import { groupHref } from "../../lib/route";
import { STUCK_AFTER_MS } from "./StuckPartitions";

export const NAME_COLUMN: Column<GroupSummary> = {
  title: "Name",
  kind: "name",
  sortBy: ({ group }) => group,
  cell: ({ group, members, lag }) => (
    <>
      <a href={groupHref(group)}>
        <UserText text={group} />
      </a>
      {members > 0 && Number(lag?.standstillMs) >= STUCK_AFTER_MS && <Badge tone="warning">Stuck</Badge>}
    </>
  ),
};

export const LAG_COLUMNS: Column<GroupSummary>[] = [
  {
    title: "Lag",
    kind: "number",
    sortBy: ({ lag }) => toNumber(lag?.lagRecords),
    cell: ({ lag }) => formatLowerBound(lag?.lagRecords, lag?.partitionsUnknown !== 0),
  },
  {
    title: "Time lag",
    kind: "number",
    sortBy: ({ lag }) => toNumber(lag?.lagMs),
    cell: ({ lag }) => formatLowerBound(lag?.lagMs, lag?.partitionsUnknown !== 0, formatDuration),
  },
];

const COLUMNS: Column<GroupSummary>[] = [
  NAME_COLUMN,
  { title: "State", secondary: true, sortBy: ({ state }) => state, cell: ({ state }) => <GroupStatus state={state} /> },
  {
    title: "Topics",
    secondary: true,
    cell: ({ topics }) => <span className="clipped muted">{topics.join(", ") || UNKNOWN}</span>,
  },
  {
    title: "Members",
    kind: "number",
    secondary: true,
    sortBy: ({ members }) => members,
    cell: ({ members }) => formatCount(members),
  },
  ...LAG_COLUMNS,
];

export function GroupTable({ groups, empty }: { groups: GroupSummary[]; empty: ReactNode }) {
  return (
    <Table
      rows={groups}
      columns={COLUMNS}
      rowKey={({ group }) => group}
      rowHref={({ group }) => groupHref(group)}
      empty={empty}
    />
  );
}

export function GroupStatus({ state }: { state: GroupState }) {
  const idle = state === "GROUP_STATE_EMPTY" || state === "GROUP_STATE_UNSPECIFIED";
  return (
    <Status tone={idle ? "neutral" : state === "GROUP_STATE_STABLE" ? "good" : "warning"}>
      {formatEnum(state, "GROUP_STATE_")}
    </Status>
  );
}
