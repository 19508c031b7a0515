// Records as the bytes of a ProduceRequest. A record is serialized once, when it is sent.
import * as zlib from "node:zlib";
import protobuf = require("protobufjs/light");
import { bytesOf, encode, int64Of, show, typeNamed } from "./codec";
import { type BrokerError, fromBroker, invalid } from "./errors";
import type { Codec, ProduceResponse } from "./generated";
import { lz4 } from "./lz4";
import { traceHeaders } from "./tracing";

const RECORD = typeNamed("Record");

/** Headers in their order, or as an object. */
export type HeadersInput =
  | readonly { readonly key: string; readonly value: string | Uint8Array | null; readonly valueIsNull?: boolean }[]
  | { readonly [key: string]: string | Uint8Array | null };

/** What to write. Text becomes UTF-8. A record that was consumed can be sent as it is; its partition and offset are ignored. */
export interface RecordInput {
  /** Records with the same key keep their order. Default: none. */
  key?: string | Uint8Array | null;
  /** null is a tombstone: it deletes the key in a compacted topic. */
  value: string | Uint8Array | null;
  headers?: HeadersInput;
  /** Default: by the key. Ignored in a record that also has an `offset`, as a consumed one does. */
  partition?: number | null;
  /** When it happened, milliseconds since 1970. Default: when it is appended. */
  timestampMs?: bigint | number | Date | null;
}

export type Compression = "none" | "lz4" | "zstd";

export interface Compressor {
  codec: Codec;
  compress(records: Buffer): Buffer;
}

export function compressorOf(compression: Compression = "none"): Compressor | undefined {
  if (compression === "none") return undefined;
  if (compression === "lz4") return { codec: "CODEC_LZ4", compress: lz4 };
  if (compression !== "zstd") throw invalid(`compression is ${show(compression)}; it has to be "none", "lz4" or "zstd"`);
  return { codec: "CODEC_ZSTD", compress: zlib.zstdCompressSync };
}

/** A ProduceItem with these fields. A batch that compression would not make smaller is sent uncompressed. */
export function serializeItem(item: object, batch: object, records: readonly { bytes: Uint8Array }[], compressor?: Compressor): Buffer {
  const writer = protobuf.Writer.create();
  const tag = tagOf("RecordSet", "records");
  for (const { bytes } of records) writer.uint32(tag).bytes(bytes);
  const plain = writer.finish() as Buffer;
  const compressed = compressor?.compress(plain);
  if (!compressed || compressed.length >= plain.length) {
    return within("ProduceItem", "batch", item, within("RecordBatch", "records", batch, plain));
  }
  const fields = { ...batch, codec: compressor!.codec, recordCount: records.length, uncompressedBytes: plain.length };
  return within("ProduceItem", "batch", item, within("RecordBatch", "compressedRecords", fields, compressed));
}

/** Throws while a part of the request may still succeed. Then all of it is sent again, and what was appended is deduplicated. */
export function throwIfTransient(response: ProduceResponse): ProduceResponse {
  for (const result of response.results) {
    for (const { error } of [result, ...result.placements]) {
      if (error && error.retry !== "RETRY_NEVER") throw fromBroker(error as BrokerError);
    }
  }
  return response;
}

const tagOf = (type: string, field: string): number => (typeNamed(type).fields[field]!.id << 3) | 2;

/** The message with one more field, whose contents are serialized already. */
export function within(type: string, field: string, message: object, ...contents: Uint8Array[]): Buffer {
  const head = (content: Uint8Array): Uint8Array => protobuf.Writer.create().uint32(tagOf(type, field)).uint32(content.length).finish();
  return Buffer.concat([encode(typeNamed(type), message), ...contents.flatMap((content) => [head(content), content])]);
}

export function explicitPartitionOf(record: RecordInput): number | undefined {
  const { partition } = record;
  if (partition === undefined || partition === null || "offset" in record) return undefined;
  if (!Number.isInteger(partition) || partition < 0) {
    throw invalid(`the record's partition is ${show(partition)}; it has to be an integer, 0 or more`);
  }
  return partition;
}

export function keyOf(record: RecordInput): Uint8Array | undefined {
  return record?.key === undefined || record.key === null ? undefined : bytesOf(record.key, "the record's key");
}

export function serialize(record: RecordInput, key: Uint8Array | undefined): Uint8Array {
  if (typeof record !== "object" || record === null) throw invalid(`the record is ${show(record)}; write { key, value }`);
  const message: { [name: string]: unknown } = {};
  if (key) message["key"] = key;
  if (record.value === undefined) throw invalid("the record has no value; null deletes the key, and an empty one is ''");
  if (record.value !== null) message["value"] = bytesOf(record.value, "the record's value");
  const { headers, timestampMs } = record;
  const trace = traceHeaders();
  if (headers || trace) {
    const list = Array.isArray(headers) ? [...headers] : Object.entries(headers ?? {}).map(([name, value]) => ({ key: name, value }));
    if (trace && !list.some((header) => header?.key === "traceparent")) list.push(...trace);
    message["headers"] = list.map((header) => {
      if (typeof header?.key !== "string") throw invalid(`the name of a header is ${show(header?.key)}; it has to be a string`);
      if (header.value === null || header.valueIsNull === true) return { key: header.key, valueIsNull: true };
      return { key: header.key, value: bytesOf(header.value, `the header ${header.key}`) };
    });
  }
  if (timestampMs !== undefined && timestampMs !== null) {
    message["timestampMs"] = int64Of(timestampMs instanceof Date ? timestampMs.getTime() : timestampMs, "the record's timestampMs");
  }
  return RECORD.encode(message).finish();
}
