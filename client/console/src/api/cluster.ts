import { Int64, read, readList, TopicRef } from "./rpc";

export type HealthStatus = `HEALTH_STATUS_${"UNSPECIFIED" | "OK" | "WARNING" | "FAILED"}`;

export interface HealthProblem {
  severity: HealthStatus;
  kind: string;
  message: string;
  topic?: TopicRef;
}

export interface Health {
  status: HealthStatus;
  problems: HealthProblem[];
  controllerNodeId: number;
  nodes: number;
  nodesAlive: number;
  partitions: number;
  partitionsLeaderless: number;
  partitionsUnderReplicated: number;
}

export interface ClusterNode {
  nodeId: number;
  name: string;
  rack: string;
  clientAddress: string;
  state: `NODE_STATE_${"UNSPECIFIED" | "ALIVE" | "DEAD"}`;
  mode: `NODE_MODE_${"UNSPECIFIED" | "ACTIVE" | "DRAINING" | "DECOMMISSIONING"}`;
  softwareVersion: string;
  replicaCount: number;
  leaderCount: number;
  diskTotalBytes: Int64;
  diskFreeBytes: Int64;
}

export interface RackTraffic {
  user: string;
  clientRack: string;
  localSizeBytes: Int64;
  remoteSizeBytes: Int64;
  unknownSizeBytes: Int64;
}

export async function getRackTraffic(signal: AbortSignal): Promise<RackTraffic[]> {
  return (await read<{ clients: RackTraffic[] }>("ClusterService/GetRackTraffic", {}, signal)).clients;
}

export function getHealth(signal: AbortSignal): Promise<Health> {
  return read("ClusterService/GetHealth", {}, signal);
}

export function listNodes(signal: AbortSignal): Promise<ClusterNode[]> {
  return readList("ClusterService/ListNodes", "nodes", {}, signal);
}
