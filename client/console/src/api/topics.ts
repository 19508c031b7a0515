import { changeIdempotently, Int64, read, readList, readPages, TopicRef } from "./rpc";

export interface CopyInfo {
  origin: {
    kind: `COPY_ORIGIN_KIND_${"UNSPECIFIED" | "FLOTILLA" | "KAFKA" | "BACKUP"}`;
    clusterId: string;
    topicName: string;
    backupId: string;
  };
  holes: { accepted: boolean }[];
}

export interface Topic {
  topic: TopicRef;
  partitionCount: number;
  replicationFactor: number;
  config: Record<string, string>;
  deleteTimeMs: Int64;
  purgeTimeMs: Int64;
  mode: `TOPIC_MODE_${"UNSPECIFIED" | "WRITABLE" | "READ_ONLY" | "COPY"}`;
  copy?: CopyInfo; // stays after a promotion
}

export interface TopicStats {
  sizeBytes: Int64;
  logStartOffsetSum: Int64;
  highWatermarkSum: Int64;
  appendedBytes: Int64;
  fetchedBytes: Int64;
  leaderEpochSum: Int64;
  partitionsUnknown: number;
  partitionsUnderReplicated: number;
}

export interface TopicWithStats extends Topic {
  stats?: TopicStats; // older nodes send none
}

export interface Replica {
  nodeId: number;
  state: `REPLICA_STATE_${"UNSPECIFIED" | "IN_SYNC" | "CATCHING_UP" | "UNREACHABLE" | "FAULTED"}`;
}

export interface PartitionDetails {
  topic: TopicRef;
  partition: { partition: number; leaderNodeId: number; replicas: Replica[]; moving: boolean };
  leaderAnswered: boolean;
  logStartOffset: Int64;
  highWatermark: Int64;
  sizeBytes: Int64;
  oldestAppendTimeMs: Int64;
  openTransactionCount: number;
  tier?: TieredLog; // then `sizeBytes` is the size of the local log
}

export interface TieredLog {
  localStartOffset: Int64;
  uploadedEndOffset: Int64;
  storedBytes: Int64;
  problem: string;
}

export interface NewTopic {
  topic: TopicRef;
  partitionCount?: number;
  replicationFactor?: number;
  config: Record<string, string>;
}

export const PARTITIONS_MAX = 10_000;

export function isCompacted(topic: Topic): boolean {
  return topic.config.cleanup?.includes("compact") ?? false;
}

export function isCopy(topic: Topic): boolean {
  return topic.mode === "TOPIC_MODE_COPY";
}

export function isWritable(topic: Topic): boolean {
  return topic.mode === "TOPIC_MODE_UNSPECIFIED" || topic.mode === "TOPIC_MODE_WRITABLE";
}

export function unavailablePartitions(partitions: PartitionDetails[]): number[] {
  return partitions.filter(({ leaderAnswered }) => !leaderAnswered).map(({ partition }) => partition.partition);
}

export async function listTopicsWithStats(signal: AbortSignal): Promise<TopicWithStats[]> {
  type Response = { topics: Topic[]; stats?: TopicStats[]; nextPageToken: string };
  const pages = await readPages<Response>("AdminService/ListTopics", { withStats: true }, signal);
  return pages.flatMap((page) => page.topics.map((topic, index) => ({ ...topic, stats: page.stats?.[index] })));
}

export function listTopics(signal: AbortSignal): Promise<Topic[]> {
  return readList("AdminService/ListTopics", "topics", {}, signal);
}

export function listDeletedTopics(signal: AbortSignal): Promise<Topic[]> {
  return readList("AdminService/ListTopics", "topics", { deleted: true }, signal);
}

export async function getTopic(name: string, signal: AbortSignal): Promise<Topic> {
  return (await read<{ topic: Topic }>("AdminService/GetTopic", { topic: { name } }, signal)).topic;
}

export function listPartitions(topic: TopicRef, signal: AbortSignal): Promise<PartitionDetails[]> {
  return readList("AdminService/ListPartitions", "partitions", { topic }, signal);
}

export function createTopic(topic: NewTopic): Promise<unknown> {
  return changeIdempotently("AdminService/CreateTopic", topic);
}

export function deleteTopic(topic: TopicRef, now: boolean): Promise<unknown> {
  return changeIdempotently("AdminService/DeleteTopic", { topic, now });
}

export function undeleteTopic({ topicId }: TopicRef): Promise<unknown> {
  return changeIdempotently("AdminService/UndeleteTopic", { topic: { topicId } });
}

export function addPartitions({ topic, partitionCount }: Topic, total: number): Promise<unknown> {
  const request = { topic, partitionCount: total, expectedPartitionCount: partitionCount };
  return changeIdempotently("AdminService/AddPartitions", request);
}
