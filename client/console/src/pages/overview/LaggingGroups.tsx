import { GroupSummary } from "../../api/groups";
import { Empty } from "../../components/States";
import { Table } from "../../components/Table";
import { groupHref } from "../../lib/route";
import { LAG_COLUMNS, NAME_COLUMN } from "../groups/GroupTable";

const SHOWN_MAX = 5;

export function LaggingGroups({ groups }: { groups: GroupSummary[] }) {
  const lagOf = ({ lag }: GroupSummary) => Number(lag?.lagRecords ?? 0);
  const lagging = groups.filter((group) => lagOf(group) > 0).sort((a, b) => lagOf(b) - lagOf(a));

  if (groups.length === 0) return <Empty icon="groups" title="No groups yet" />;
  if (lagging.length === 0) {
    const measured = groups.every(({ lag }) => lag?.partitionsUnknown === 0);
    return (
      <Empty
        icon={measured ? "ok" : "info"}
        title={measured ? "All groups are caught up" : "The lag is not known yet"}
      />
    );
  }
  return (
    <Table
      rows={lagging.slice(0, SHOWN_MAX)}
      columns={[NAME_COLUMN, ...LAG_COLUMNS]}
      rowKey={({ group }) => group}
      rowHref={({ group }) => groupHref(group)}
    />
  );
}
