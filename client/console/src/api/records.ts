// The routes under /topics.
import { parseJson, toPlain } from "../lib/json";
import { Payload } from "../lib/payload";
import { hasReason } from "./errors";
import { request, textOf } from "./http";
import { Int64 } from "./rpc";

export interface Header {
  key: string;
  value: Payload;
}

export interface NewRecord {
  key: Payload;
  value: Payload;
  headers: Header[];
  partition?: number;
}

export interface TopicRecord extends NewRecord {
  partition: number;
  offset: Int64;
  timestampMs: Int64;
  valueSize?: number; // only in a truncated record
}

/** The query parameters of GET /topics/T/records. Empty ones are not sent. */
export type ReadParameters = Partial<
  Record<"order" | "from" | "offset" | "cursor" | "partition" | "limit" | "search" | "in" | "key", string>
>;

export interface RecordPage {
  records: TopicRecord[];
  start: string; // cursor
  next: string; // cursor
  end: boolean;
  scanned: number;
  remaining: number;
}

/** Lists get only the start of each key and value. */
const PREVIEW_BYTES = 256;

export function recordsPath(topic: string, parameters: ReadParameters): string {
  const pairs = Object.entries(parameters).filter(([, value]) => value);
  const query = pairs.map(([name, value]) => `&${name}=${encodeURIComponent(value)}`).join("");
  return `${topicPath(topic)}/records?truncate=${PREVIEW_BYTES}${query}`;
}

export async function readRecords(topic: string, parameters: ReadParameters, signal: AbortSignal): Promise<RecordPage> {
  const response = await request(recordsPath(topic, parameters), { signal });
  const header = (name: string) => response.headers.get(`Flotilla-${name}`) ?? "";
  return {
    records: (await textOf(response)).split("\n").filter(Boolean).map(parseRecord),
    start: header("Start"),
    next: header("Next"),
    end: header("End") === "true",
    scanned: Number(header("Scanned")),
    remaining: Number(header("Remaining")),
  };
}

/** Returns the whole record. */
export async function getRecord(
  topic: string,
  partition: string,
  offset: Int64,
  signal: AbortSignal,
): Promise<TopicRecord> {
  const path = `${topicPath(topic)}/partitions/${encodeURIComponent(partition)}/records/${encodeURIComponent(offset)}`;
  return parseRecord(await textOf(await request(path, { signal })));
}

/** Returns the first record at or after an offset, which compaction or retention may have deleted. Null: none. */
export async function getNextRecord(
  topic: string,
  partition: number,
  offset: Int64,
  signal: AbortSignal,
): Promise<TopicRecord | null> {
  const common = { partition: String(partition), limit: "1" };
  let page = await readRecords(topic, { ...common, offset }, signal);
  while (page.records.length === 0 && !page.end)
    page = await readRecords(topic, { ...common, cursor: page.next }, signal);
  return page.records[0] ?? null;
}

/** Returns the latest record of a key in a compacted topic. Null: none. */
export async function lookUpKey(topic: string, key: string, signal: AbortSignal): Promise<TopicRecord | null> {
  try {
    const path = `${topicPath(topic)}/keys?truncate=${PREVIEW_BYTES}&key=${encodeURIComponent(key)}`;
    return parseRecord(await textOf(await request(path, { signal })));
  } catch (error) {
    if (hasReason(error, "KEY_NOT_FOUND")) return null;
    throw error;
  }
}

export async function writeRecord(topic: string, record: NewRecord): Promise<{ partition: string; offset: Int64 }> {
  const headers = { "Content-Type": "application/x-ndjson" };
  const response = await request(`${topicPath(topic)}/records`, { headers, body: recordLine(record) });
  const { records } = toPlain(parseJson(await textOf(response))) as { records: [{ partition: string; offset: Int64 }] };
  return records[0];
}

/** The record as `flotilla produce --jsonl` reads it. */
export function recordLine({ key, value, headers, partition }: NewRecord): string {
  return JSON.stringify({ key: key ?? undefined, value, headers: headers.length > 0 ? headers : undefined, partition });
}

interface RecordJson {
  partition: string;
  offset: Int64;
  timestamp_ms: Int64;
  key: Payload;
  value: Payload;
  headers?: Header[];
  value_size?: string;
}

export function parseRecord(line: string): TopicRecord {
  const json = toPlain(parseJson(line)) as RecordJson;
  return {
    partition: Number(json.partition),
    offset: json.offset,
    timestampMs: json.timestamp_ms,
    key: json.key,
    value: json.value,
    headers: json.headers ?? [],
    valueSize: json.value_size === undefined ? undefined : Number(json.value_size),
  };
}

function topicPath(topic: string): string {
  return `topics/${encodeURIComponent(topic)}`;
}
