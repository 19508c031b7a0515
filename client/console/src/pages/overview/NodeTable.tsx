import { ClusterNode } from "../../api/cluster";
import { Meter, Status } from "../../components/Badge";
import { Column, Table } from "../../components/Table";
import { formatBytes, formatCount, formatEnum, UNKNOWN } from "../../lib/format";

const COLUMNS: Column<ClusterNode>[] = [
  {
    title: "Node",
    kind: "name",
    cell: (node) => (
      <span
        title={[node.name, node.clientAddress, node.rack, `version ${node.softwareVersion}`]
          .filter(Boolean)
          .join(" · ")}
      >
        <strong>Node {node.nodeId}</strong> <span className="muted secondary">{node.clientAddress}</span>
      </span>
    ),
  },
  { title: "State", cell: (node) => <NodeStatus node={node} /> },
  {
    title: "Leaders",
    kind: "number",
    // Each node reports its own counts.
    cell: (node) =>
      node.state === "NODE_STATE_ALIVE"
        ? `${formatCount(node.leaderCount)} of ${formatCount(node.replicaCount)}`
        : UNKNOWN,
  },
  { title: "Disk", cell: (node) => <Disk node={node} /> },
];

export function NodeTable({ nodes }: { nodes: ClusterNode[] }) {
  return <Table rows={nodes} columns={COLUMNS} rowKey={(node) => node.nodeId} pageSize={10} />;
}

function NodeStatus({ node: { state, mode } }: { node: ClusterNode }) {
  if (state !== "NODE_STATE_ALIVE") return <Status tone="bad">{formatEnum(state, "NODE_STATE_")}</Status>;
  if (mode === "NODE_MODE_DRAINING" || mode === "NODE_MODE_DECOMMISSIONING")
    return <Status tone="warning">{formatEnum(mode, "NODE_MODE_")}</Status>;
  return <Status tone="good">Alive</Status>;
}

function Disk({ node }: { node: ClusterNode }) {
  const total = Number(node.diskTotalBytes);
  if (total === 0) return <>{UNKNOWN}</>;
  const used = 1 - Number(node.diskFreeBytes) / total;
  return (
    <span className="disk" title={`${formatBytes(node.diskFreeBytes)} free of ${formatBytes(total)}`}>
      <Meter fraction={used} label="Disk used" tone={used >= 0.9 ? "bad" : used >= 0.8 ? "warning" : "accent"} />
      {Math.round(used * 100)}%
    </span>
  );
}
