import { Int64, read, TopicRef } from "./rpc";

export interface BatchHeader {
  baseOffset: Int64;
  recordCount: number;
  appendTimestampMs: Int64;
}

/** Fetches the batch at each position in one call. An entry is undefined if the response had no room for it. */
export async function fetchBatchHeaders(
  topic: TopicRef,
  positions: { partition: number; offset: bigint }[],
  signal: AbortSignal,
): Promise<(BatchHeader | undefined)[]> {
  const partitions = positions.map(({ partition, offset }) => ({
    topic,
    partition,
    start: { offset: String(offset) },
    maxBytes: 1,
  }));
  const request = { partitions, maxWaitMs: 0, maxBytes: 3 << 20, acceptedCodecs: ["CODEC_LZ4", "CODEC_ZSTD"] };
  const response = await read<{ partitions: { batches: BatchHeader[] }[] }>("ConsumeService/Fetch", request, signal);
  return response.partitions.map(({ batches }) => batches[0]);
}
