import { ApiError } from "./errors";
import { change, Int64, read, readList, TopicRef } from "./rpc";

export type GroupType = `GROUP_TYPE_${"UNSPECIFIED" | "CONSUMER" | "CLASSIC"}`;
export type GroupState =
  `GROUP_STATE_${"UNSPECIFIED" | "EMPTY" | "STABLE" | "PREPARING_REBALANCE" | "COMPLETING_REBALANCE" | "RECONCILING"}`;

export interface GroupSummary {
  group: string;
  members: number;
  type: GroupType;
  state: GroupState;
  topics: string[];
  lag?: { lagRecords: Int64; lagMs: Int64; standstillMs: Int64; partitionsUnknown: number };
}

export interface GroupMember {
  member: string;
  instance: string;
  clientId: string;
  address: string;
  topics: string[];
  partitions: number;
}

export interface GroupPartition {
  topic: TopicRef;
  partition: number;
  offset?: Int64;
  member: string;
  commitTimeMs: Int64;
  lagRecords?: Int64;
  lagError?: object;
  lagMs?: Int64;
  standstillMs?: Int64;
  lostDeliveries: number;
  notReceivableBytes: Int64;
}

export interface Group {
  group: string;
  type: GroupType;
  state: GroupState;
  protocol: string;
  members: GroupMember[];
  partitions: GroupPartition[];
  lastChange: string;
  lastChangeTimeMs: Int64;
  lastChangeTookMs?: Int64;
}

export type StartPosition =
  { point: "START_POINT_EARLIEST" | "START_POINT_LATEST" } | { offset: Int64 } | { timestampMs: Int64 };

export interface OffsetReset {
  group: string;
  topic?: TopicRef;
  partitions?: number[];
  position: StartPosition;
  force: boolean;
}

export interface OffsetChange {
  topic: TopicRef;
  partition: number;
  oldOffset?: Int64;
  newOffset: Int64;
}

export function listGroups(signal: AbortSignal): Promise<GroupSummary[]> {
  return readList("GroupService/ListGroups", "groups", { withLag: true }, signal);
}

export function getGroup(group: string, signal: AbortSignal): Promise<Group> {
  return read("GroupService/GetGroup", { group, withLag: true }, signal);
}

export async function previewReset(reset: OffsetReset, signal: AbortSignal): Promise<OffsetChange[]> {
  const request = { ...reset, force: true, validateOnly: true };
  return (await read<{ changes: OffsetChange[] }>("GroupService/ResetOffsets", request, signal)).changes;
}

export function resetOffsets(reset: OffsetReset): Promise<unknown> {
  return change("GroupService/ResetOffsets", reset);
}

/**
 * Commits past the record at `offset`, which was the next one for `seen`. Returns false, and changes nothing, if the
 * group has done so meanwhile.
 */
export async function skipRecord(group: string, seen: GroupPartition, offset: Int64): Promise<boolean> {
  const { topic, partition } = seen;
  const { partitions } = await getGroup(group, new AbortController().signal);
  const committed = partitions.find((row) => row.topic.name === topic.name && row.partition === partition)?.offset;
  if (committed !== undefined && BigInt(committed) > BigInt(offset)) return false;
  if (committed === undefined || BigInt(committed) < BigInt(seen.offset ?? 0)) {
    const message = "The committed offset was reset meanwhile, so this would skip other records too.";
    throw new ApiError({ code: "aborted", reason: "", message, hint: "Nothing was changed. Open this dialog again." });
  }
  const position = { offset: String(BigInt(offset) + 1n) };
  await resetOffsets({ group, topic, partitions: [partition], position, force: true });
  return true;
}

export function deleteGroup(group: string, force: boolean): Promise<unknown> {
  return change("GroupService/DeleteGroup", { group, force });
}
