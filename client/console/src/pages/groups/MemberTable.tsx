import { GroupMember } from "../../api/groups";
import { Badge } from "../../components/Badge";
import { Empty } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { UserText } from "../../components/UserText";
import { formatCount, UNKNOWN } from "../../lib/format";

const COLUMNS: Column<GroupMember>[] = [
  {
    title: "Member",
    kind: "name",
    cell: ({ member, instance }) => (
      <>
        <span className="mono">
          <UserText text={member} />
        </span>
        {instance && (
          <Badge>
            Static: <UserText text={instance} />
          </Badge>
        )}
      </>
    ),
  },
  {
    title: "Client ID",
    secondary: true,
    cell: ({ clientId }) => (
      <span className="clipped">
        <UserText text={clientId || UNKNOWN} />
      </span>
    ),
  },
  { title: "Address", secondary: true, cell: ({ address }) => address },
  {
    title: "Subscription",
    secondary: true,
    cell: ({ topics }) => <span className="clipped">{topics.join(", ") || UNKNOWN}</span>,
  },
  {
    title: "Partitions",
    kind: "number",
    sortBy: ({ partitions }) => partitions,
    cell: ({ partitions }) => formatCount(partitions),
  },
];

export function MemberTable({ members }: { members: GroupMember[] }) {
  const empty = (
    <Empty icon="groups" title="No members">
      <p>The next member to join continues from the committed offsets.</p>
    </Empty>
  );
  return <Table rows={members} columns={COLUMNS} rowKey={({ member }) => member} empty={empty} />;
}
