// Retention goes by append time, which no index has. So this bisects all partitions at once, with one Fetch per step.
import { BatchHeader, fetchBatchHeaders } from "../../api/batches";
import { PAGE_SIZE_MAX, TopicRef } from "../../api/rpc";
import { PartitionDetails } from "../../api/topics";

const STEPS_MAX = 12;

/** The first offset that stays is in [low, high]. */
interface Search {
  partition: number;
  start: bigint;
  low: bigint;
  high: bigint;
  offset: bigint; // to fetch next
}

export interface Expired {
  counts: number[]; // one per partition
  exact: boolean; // false: upper bounds
}

/** Counts the records that were appended up to `cutoffMs`. */
export async function countExpired(
  topic: TopicRef,
  partitions: PartitionDetails[],
  cutoffMs: number,
  signal: AbortSignal,
): Promise<Expired> {
  const searches = partitions.map((details) => startSearch(details, cutoffMs));
  const undecided = () => searches.filter(({ low, high }) => low < high).slice(0, PAGE_SIZE_MAX);

  for (let step = 0; step < STEPS_MAX && undecided().length > 0; step++) {
    const asked = undecided();
    // A user who may alter the topic but not read it gets the upper bound.
    const batches = await fetchBatchHeaders(topic, asked, signal).catch(() => null);
    if (batches === null) break;
    asked.forEach((search, index) => narrow(search, batches[index], cutoffMs));
  }
  return { counts: searches.map(({ start, high }) => Number(high - start)), exact: undecided().length === 0 };
}

/** Starts with the newest batch, because often all records are too old. */
function startSearch(details: PartitionDetails, cutoffMs: number): Search {
  const start = BigInt(details.logStartOffset);
  const high = Number(details.oldestAppendTimeMs) > Math.max(cutoffMs, 0) ? start : BigInt(details.highWatermark);
  return { partition: details.partition.partition, start, low: start, high, offset: high - 1n };
}

function narrow(search: Search, batch: BatchHeader | undefined, cutoffMs: number): void {
  if (!batch) return;
  const base = BigInt(batch.baseOffset);
  if (Number(batch.appendTimestampMs) <= cutoffMs)
    search.low = clamp(base + BigInt(batch.recordCount), search.offset + 1n, search.high);
  else search.high = clamp(base, search.low, search.offset);
  search.offset = (search.low + search.high) / 2n;
}

function clamp(value: bigint, min: bigint, max: bigint): bigint {
  return value < min ? min : value > max ? max : value;
}
