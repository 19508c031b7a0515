import { getRackTraffic, RackTraffic } from "../../api/cluster";
import { Card } from "../../components/Layout";
import { Column, Table } from "../../components/Table";
import { UserText } from "../../components/UserText";
import { usePolling } from "../../hooks/useQuery";
import { formatBytes } from "../../lib/format";

const COLUMNS: Column<RackTraffic>[] = [
  { title: "User", kind: "name", cell: (row) => <UserText text={row.user} /> },
  {
    title: "Client rack",
    cell: (row) => (row.clientRack ? <UserText text={row.clientRack} /> : <span className="muted">Not set</span>),
  },
  { title: "Across racks", kind: "number", cell: (row) => formatBytes(row.remoteSizeBytes) },
  { title: "Unknown", kind: "number", cell: (row) => formatBytes(row.unknownSizeBytes) },
  { title: "Within the rack", kind: "number", cell: (row) => formatBytes(row.localSizeBytes) },
];

/** Shows nothing without traffic, or with nodes that are too old to count it. */
export function RackTrafficCard() {
  const { data } = usePolling("rack traffic", getRackTraffic);
  if (!data?.length) return null;
  return (
    <Card title="Traffic between racks" aside={<span className="muted">Since the nodes started</span>}>
      <Table rows={data} columns={COLUMNS} rowKey={(row) => `${row.user} ${row.clientRack}`} pageSize={10} />
    </Card>
  );
}
