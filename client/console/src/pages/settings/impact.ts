// What a change of settings would delete, by the rules of client/cli/retention_preview.cc.
import { Config, ConfigChange, previewConfigChange } from "../../api/config";
import { TopicRef } from "../../api/rpc";
import { listPartitions, PartitionDetails } from "../../api/topics";
import { formatBytes, formatCount, plural, sum } from "../../lib/format";
import { logBytes, recordCount } from "../topics/PartitionsTab";
import { countExpired } from "./expiry";

/** Sentences for the user. */
export interface Impact {
  deletions: string[];
  consequences: string[];
}

interface LoweredLimits {
  retentionMs?: number;
  retentionBytes?: number;
  startsCompaction: boolean;
  compacted: boolean; // before the change, so offsets have gaps
}

export async function previewImpact(change: ConfigChange, current: Config, signal: AbortSignal): Promise<Impact> {
  const preview = await previewConfigChange(change, signal);
  // Older nodes answer a dry run with the current values.
  const after = { ...valuesOf(preview), ...(change.value === null ? {} : { [change.name]: change.value }) };
  const limits = loweredLimits(valuesOf(current), after);
  return { deletions: await describeDeletions(change.topic, limits, signal), consequences: preview.consequences };
}

type Values = Record<string, string | undefined>;

function valuesOf({ entries }: Config): Values {
  return Object.fromEntries(entries.map(({ name, value }) => [name, value]));
}

function loweredLimits(before: Values, after: Values): LoweredLimits {
  // -1 is unlimited, and a topic that is only compacted ignores its retention.
  const limit = (values: Values, name: string) =>
    values.cleanup !== "compact" && Number(values[name]) >= 0 ? Number(values[name]) : Infinity;
  const lowered = (name: string) => (limit(after, name) < limit(before, name) ? limit(after, name) : undefined);
  const compacts = (values: Values) => values.cleanup?.includes("compact") ?? false;
  return {
    retentionMs: lowered("retention_ms"),
    retentionBytes: lowered("retention_bytes"),
    startsCompaction: compacts(after) && !compacts(before),
    compacted: compacts(before),
  };
}

async function describeDeletions(topic: TopicRef, limits: LoweredLimits, signal: AbortSignal): Promise<string[]> {
  if (limits.retentionMs === undefined && limits.retentionBytes === undefined && !limits.startsCompaction) return [];
  const all = await listPartitions(topic, signal);
  const partitions = all.filter((partition) => recordCount(partition) > 0);
  const expired =
    limits.retentionMs === undefined
      ? undefined
      : await countExpired(topic, partitions, Date.now() - limits.retentionMs, signal);

  const deleted = partitions.map((partition, index) => {
    const records = Math.max(expired?.counts[index] ?? 0, countOverSize(partition, limits.retentionBytes));
    return { records, bytes: (logBytes(partition) * records) / recordCount(partition) };
  });
  const records = sum(deleted.map(({ records }) => records));
  const total = plural(sum(partitions.map(recordCount)), "record");
  const totalSize = formatBytes(sum(partitions.map(logBytes)));
  const unanswered = all.filter(({ leaderAnswered }) => !leaderAnswered).length;

  const sentences = [];
  if (records > 0) {
    const precision = limits.compacted || expired?.exact === false ? "up to" : "about";
    const size = formatBytes(sum(deleted.map(({ bytes }) => bytes)));
    sentences.push(
      `The new retention deletes ${precision} ${formatCount(records)} of ${total} (${size} of ${totalSize}).`,
    );
  }
  if (limits.startsCompaction && partitions.length > 0) {
    sentences.push(`Compaction deletes all but the newest record per key among ${total} (${totalSize}).`);
  }
  if (unanswered > 0)
    sentences.push(`This change may delete records in ${plural(unanswered, "partition")} whose leader did not answer.`);
  return sentences;
}

function countOverSize(partition: PartitionDetails, retentionBytes = Infinity): number {
  const bytes = logBytes(partition);
  return bytes > retentionBytes ? Math.ceil((recordCount(partition) * (bytes - retentionBytes)) / bytes) : 0;
}
