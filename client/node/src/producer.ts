// Writes records to one topic, each exactly once. Records that come while a batch is on its way make up the next one. A batch that is alone
// goes by Produce; when full ones wait behind it, up to five are on their way on one ProduceStream. Batches are numbered in the producer's
// own count, and sent again unchanged, the oldest first, until they are answered: so nothing is there twice or out of order.
import { randomUUID } from "node:crypto";
import { writeSync } from "node:fs";
import { PassThrough } from "node:stream";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import protobuf = require("protobufjs/light");
import type { Brokers } from "./brokers";
import { bytesOf, decode, encode, int64Of, methodNamed, show, typeNamed } from "./codec";
import { type BrokerError, FlotillaError, fromBroker, invalid } from "./errors";
import type { InitProducerResponse, ProduceResponse, ProduceResult, ProduceStreamResponse } from "./generated";
import { hashOfItem, murmur2 } from "./placing";
import { traceHeaders } from "./tracing";

export interface ProducerOptions {
  /** How long a record waits for others when no batch is on its way, milliseconds. Default: 0, those of the same turn go together. */
  lingerMs?: number;
  /** A batch holds about so many bytes at most. Default: 512 KiB. */
  batchBytes?: number;
  /** Memory for records that are not acknowledged. When it is used up, `send` fails with BUFFER_FULL. Default: 64 MiB. */
  bufferBytes?: number;
  /** How long a batch is tried before its records fail, milliseconds. Default: 120,000. */
  deliveryTimeoutMs?: number;
  /** A lock to write under. The records of earlier holders fail with LOCK_FENCED once the producer is `ready`. */
  fence?: { readonly name: string; readonly token: bigint };
}

/** Headers in their order, or as an object. */
export type HeadersInput =
  | readonly { readonly key: string; readonly value: string | Uint8Array }[]
  | { readonly [key: string]: string | Uint8Array };

/** What to write. Text becomes UTF-8. A record that was consumed can be sent as it is; its place is left out. */
export interface RecordInput {
  /** Records with the same key keep their order. Default: none. */
  key?: string | Uint8Array | null;
  /** null deletes the key, in a topic that keeps keys. */
  value: string | Uint8Array | null;
  headers?: HeadersInput;
  /** When it happened, milliseconds since 1970. Default: when it is appended. */
  timestampMs?: bigint | number | Date | null;
}

/** Where a record is. */
export interface RecordPlace {
  partition: number;
  offset: bigint;
}

interface Waiting {
  number: number;
  bytes: Uint8Array; // a serialized Record
  hash: number | undefined; // of its key
  resolve(place: RecordPlace): void;
  reject(error: Error): void;
}

interface Batch {
  records: Waiting[];
  request: Buffer; // a serialized ProduceRequest
  producerId: bigint;
  baseSequence: bigint;
  partitionCount: number;
  largestBytes: number;
}

interface Identity {
  producerId: bigint;
  producerEpoch: number;
  nextSequence: bigint;
}

const RECORD = typeNamed("Record");
const REQUEST_BYTES_MAX = 8 << 20;
const BATCH_RECORDS_MAX = 100_000;
// A partition recognises a producer's last five batches when they come again.
const UNANSWERED_MAX = 5;
const ATTEMPT_MS = 10_000;
// What a record takes beside its bytes: its promise, and what is kept of it.
const RECORD_OVERHEAD = 256;
// The brokers do not know the producer's count any more: it begins anew under another id.
const COUNT_LOST = new Set(["OUT_OF_ORDER", "UNKNOWN_PRODUCER", "FENCED", "SEQUENCE_REUSED"]);

// Producers with something unacknowledged. A program ends by itself only when there is none; one that is ended says what it lost.
const busy = new Set<Producer>();
let watching = false;
function sayWhatIsLost(): void {
  for (const producer of busy) {
    writeSync(2, `flotilla: the program ended before ${producer.unacknowledged} records for ${producer.topic} were acknowledged\n`);
    process.exitCode ||= 1;
  }
}

export class Producer {
  /** @internal */
  constructor(
    private readonly brokers: Brokers,
    readonly topic: string,
    options: ProducerOptions = {},
  ) {
    if (typeof topic !== "string" || topic === "") throw invalid(`the topic is ${show(topic)}; it has to be a name`);
    this.lingerMs = options.lingerMs ?? 0;
    this.batchBytes = Math.min(options.batchBytes ?? 512 << 10, REQUEST_BYTES_MAX - 1024);
    this.bufferBytes = options.bufferBytes ?? 64 << 20;
    this.deliveryTimeoutMs = options.deliveryTimeoutMs ?? 120_000;
    this.fence = options.fence && { name: options.fence.name, token: options.fence.token };
  }

  private readonly lingerMs: number;
  private readonly batchBytes: number;
  private readonly bufferBytes: number;
  private readonly deliveryTimeoutMs: number;
  private readonly fence: ProducerOptions["fence"];
  private queue: Waiting[] = [];
  private readonly unanswered: Batch[] = []; // the oldest first
  private largestWrittenBytes = 0;
  private beginning: Promise<Identity> | undefined;
  private readonly pending = new Set<number>(); // numbers, in their order
  private flushes: { upTo: number; resolve: () => void }[] = [];
  private bytes = 0;
  private lastNumber = 0;
  private running = false;
  private closed = false;
  private identity: Identity | undefined;
  private partitionCount = 0;

  /** How many records wait for their acknowledgement. */
  get unacknowledged(): number {
    return this.pending.size;
  }

  /** Finds the topic and raises the fence, which the first `send` does by itself. Await it before reading what earlier holders wrote. */
  async ready(): Promise<void> {
    if (this.identity !== undefined) return;
    this.beginning ??= this.begin().finally(() => (this.beginning = undefined));
    this.identity = await this.beginning;
  }

  /** Resolves when a majority of the replicas has the record on disk. Any number of calls may be on their way at once. */
  send(record: RecordInput): Promise<RecordPlace> {
    return new Promise((resolve, reject) => {
      if (this.closed) throw new FlotillaError("CLOSED", `the producer for ${this.topic} was closed`);
      const key = record?.key === undefined || record.key === null ? undefined : bytesOf(record.key, "the record's key");
      const bytes = serialize(record, key);
      if (bytes.length > REQUEST_BYTES_MAX - 1024) {
        throw new FlotillaError("RECORD_TOO_LARGE", `the record takes ${bytes.length} bytes; a request holds ${REQUEST_BYTES_MAX}`);
      }
      if (this.bytes > 0 && this.bytes + bytes.length + RECORD_OVERHEAD > this.bufferBytes) {
        const text = `${this.pending.size} records for ${this.topic} wait for their acknowledgement, with ${this.bytes} bytes`;
        throw new FlotillaError("BUFFER_FULL", text, { retry: "SAFE" });
      }
      const number = ++this.lastNumber;
      this.bytes += bytes.length + RECORD_OVERHEAD;
      this.watch();
      this.pending.add(number);
      this.queue.push({ number, bytes, hash: key && murmur2(key), resolve, reject });
      if (!this.running) void this.run();
    });
  }

  /** Sends many with bounded memory, and resolves with their number once all are acknowledged. Rejects with the first error. */
  async sendAll(records: Iterable<RecordInput> | AsyncIterable<RecordInput>): Promise<number> {
    let count = 0;
    const failures: unknown[] = [];
    for await (const record of records) {
      this.send(record).catch((error) => failures.push(error));
      ++count;
      if (this.bytes > this.bufferBytes / 2) await this.flush();
      if (failures.length > 0) break;
    }
    await this.flush();
    if (failures.length > 0) throw failures[0];
    return count;
  }

  /** Waits until all that was sent before is answered. Whether it worked, each `send` tells. */
  flush(): Promise<void> {
    if (this.pending.size === 0) return Promise.resolve();
    return new Promise((resolve) => this.flushes.push({ upTo: this.lastNumber, resolve }));
  }

  /** Flushes, and takes nothing more. */
  close(): Promise<void> {
    this.closed = true;
    return this.flush();
  }

  private watch(): void {
    if (!watching) process.on("exit", sayWhatIsLost);
    watching = true;
    busy.add(this);
    this.brokers.work.add(this);
  }

  private async run(): Promise<void> {
    this.running = true;
    await (this.lingerMs > 0 ? sleep(this.lingerMs) : nextTurn());
    while (this.queue.length > 0) {
      try {
        await this.ready();
      } catch (error) {
        this.refuse(this.queue.splice(0, this.nextCount()), error as Error);
        continue;
      }
      this.take();
      // Whatever ends a stream, `deliver` meets again if it lasts.
      if (this.mayAdd()) await this.stream().catch((error) => sleep(error.retryAfterMs ?? 0));
      for (let batch; (batch = this.unanswered.shift()); ) await this.deliver(batch);
    }
    this.running = false;
  }

  // How many records the next batch would have.
  private nextCount(): number {
    let bytes = 0;
    let count = 0;
    for (const waiting of this.queue) {
      bytes += waiting.bytes.length + 8;
      if (count > 0 && (bytes > this.batchBytes || count === BATCH_RECORDS_MAX)) break;
      ++count;
    }
    return count;
  }

  private take(): Batch {
    const records = this.queue.splice(0, this.nextCount());
    const { producerId, producerEpoch, nextSequence: baseSequence } = this.identity!;
    this.identity!.nextSequence += BigInt(records.length);
    const request = this.requestOf(records, { producerId, producerEpoch, baseSequence });
    const largestBytes = records.reduce((most, { bytes }) => Math.max(most, bytes.length), 0);
    const batch = { records, request, producerId, baseSequence, partitionCount: this.partitionCount, largestBytes };
    this.unanswered.push(batch);
    return batch;
  }

  // Whether a full batch waits, and may follow the unanswered ones. None follows a record that is larger than any that the topic has taken:
  // if that is refused, the others of its batch go again and have to keep their order.
  private mayAdd(): boolean {
    const last = this.unanswered.at(-1);
    if (last === undefined || this.unanswered.length === UNANSWERED_MAX || last.partitionCount !== this.partitionCount) return false;
    return last.largestBytes <= this.largestWrittenBytes && this.nextCount() < this.queue.length;
  }

  // Sends batches for as long as all goes well. What is not written stays unanswered.
  private async stream(): Promise<void> {
    const method = methodNamed("produceStream");
    const requests = new PassThrough({ objectMode: true });
    const send = (batch: Batch): unknown =>
      requests.write(within("ProduceStreamRequest", "request", { correlationId: batch.baseSequence + 1n }, batch.request));
    const heard = new Map<bigint, ProduceStreamResponse>();
    const silence = new AbortController();
    const patience = setTimeout(() => silence.abort(), ATTEMPT_MS);
    const answers = this.brokers.stream(method, requests, silence.signal);
    try {
      this.unanswered.forEach(send);
      for (let oldest; (oldest = this.unanswered[0]); patience.refresh()) {
        while (this.mayAdd()) send(this.take());
        const id = oldest.baseSequence + 1n;
        while (!heard.has(id)) {
          const next = await answers.next();
          if (next.done) return;
          const answer = decode<ProduceStreamResponse>(method.response, next.value);
          heard.set(answer.correlationId, answer);
        }
        const { error, response } = heard.get(id)!;
        heard.delete(id);
        const failure = error ?? response!.results[0]!.error;
        if (failure) throw fromBroker(failure as BrokerError);
        const result = this.resultOf(response!);
        this.settle(this.unanswered.shift()!, result);
      }
    } finally {
      clearTimeout(patience);
      requests.end();
      await answers.return();
    }
  }

  private async deliver(batch: Batch): Promise<void> {
    const how = { timeoutMs: this.deliveryTimeoutMs, attemptMs: ATTEMPT_MS, repeatable: true };
    const produce = methodNamed("produce");
    try {
      this.settle(batch, await this.brokers.call(produce, batch.request, how, (answer) => this.resultOf(decode(produce.response, answer))));
    } catch (error) {
      this.refuse(batch.records, error as Error);
    }
  }

  // Throws as long as a part may still succeed. Then all is sent again: what is there already is recognised.
  private resultOf(response: ProduceResponse): ProduceResult {
    const result = response.results[0]!;
    const errors = [result.error, ...result.placements.map((placement) => placement.error)];
    const passing = errors.find((error) => error && error.retry !== "RETRY_NEVER");
    if (passing) throw fromBroker(passing as BrokerError);
    if (response.partitionCount > 0) this.partitionCount = response.partitionCount;
    return result;
  }

  private async begin(): Promise<Identity> {
    const init = methodNamed("initProducer");
    const request = encode(init.request, { topic: { name: this.topic }, requestId: randomUUID() });
    const how = { timeoutMs: this.brokers.timeoutMs, attemptMs: ATTEMPT_MS, repeatable: true };
    const answer = await this.brokers.call(init, request, how, (bytes) => decode<InitProducerResponse>(init.response, bytes));
    if (this.fence) {
      const raise = methodNamed("raiseFence");
      await this.brokers.call(raise, encode(raise.request, { ...this.fence, topic: this.topic }), how, () => undefined);
    }
    this.partitionCount = answer.partitionCount;
    return { producerId: answer.producerId, producerEpoch: answer.producerEpoch, nextSequence: 0n };
  }

  private requestOf(batch: Waiting[], count: object): Buffer {
    const records = protobuf.Writer.create();
    for (const { bytes } of batch) records.uint32(tagOf("RecordSet", "records")).bytes(bytes);
    const item = within("ProduceItem", "batch", {}, within("RecordBatch", "records", count, records.finish()));
    return within("ProduceRequest", "items", { topic: this.topic, partitionCount: this.partitionCount, fence: this.fence }, item);
  }

  // Tells each sender what became of its record.
  private settle(batch: Batch, result: ProduceResult): void {
    if (result.placements.length === 0) return this.refusePart(batch.records, fromBroker(result.error as BrokerError));
    if (!result.error) this.largestWrittenBytes = Math.max(this.largestWrittenBytes, batch.largestBytes);
    const hashWithoutKey = hashOfItem(batch.producerId, batch.baseSequence);
    const parts = new Map<number, Waiting[]>();
    for (const waiting of batch.records) {
      const partition = (waiting.hash ?? hashWithoutKey) % batch.partitionCount;
      const part = parts.get(partition);
      if (part) part.push(waiting);
      else parts.set(partition, [waiting]);
    }
    for (const { partition, error, baseOffset } of result.placements) {
      const part = parts.get(partition) ?? [];
      parts.delete(partition);
      if (error) {
        this.refusePart(part, fromBroker(error as BrokerError));
        continue;
      }
      part.forEach((waiting, i) => waiting.resolve({ partition, offset: baseOffset! + BigInt(i) }));
      this.forget(part);
    }
    if (parts.size === 0) return;
    const unclear = new FlotillaError("OUTCOME_UNKNOWN", "the broker did not say where the record is", { retry: "IF_IDEMPOTENT" });
    for (const part of parts.values()) this.refuse(part, unclear);
  }

  // Nothing of the part was appended. Where a single record is to blame, the others are sent without it, unless later records have left.
  private refusePart(part: Waiting[], error: FlotillaError): void {
    const blamed = part[Number(error.metadata["record"] ?? NaN)];
    if (blamed === undefined || this.unanswered.length > 0) return this.refuse(part, error);
    this.refuse([blamed], error);
    this.queue = [...part.filter((waiting) => waiting !== blamed), ...this.queue].sort((a, b) => a.number - b.number);
  }

  private refuse(records: Waiting[], error: Error): void {
    if (error instanceof FlotillaError && COUNT_LOST.has(error.reason)) this.identity = undefined;
    for (const waiting of records) waiting.reject(error);
    this.forget(records);
  }

  private forget(records: Waiting[]): void {
    for (const { number, bytes } of records) {
      this.pending.delete(number);
      this.bytes -= bytes.length + RECORD_OVERHEAD;
    }
    if (this.pending.size === 0) {
      busy.delete(this);
      this.brokers.work.delete(this);
    }
    const oldest = this.pending.values().next().value ?? Infinity;
    for (const { resolve } of this.flushes.filter(({ upTo }) => upTo < oldest)) resolve();
    this.flushes = this.flushes.filter(({ upTo }) => upTo >= oldest);
  }
}

const tagOf = (type: string, field: string): number => (typeNamed(type).fields[field]!.id << 3) | 2;

// The message with one more field, which is serialized already.
function within(type: string, field: string, message: object, content: Uint8Array): Buffer {
  const head = protobuf.Writer.create().uint32(tagOf(type, field)).uint32(content.length).finish();
  return Buffer.concat([encode(typeNamed(type), message), head, content]);
}

function serialize(record: RecordInput, key: Uint8Array | undefined): Uint8Array {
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
      return { key: header.key, value: bytesOf(header.value, `the header ${header.key}`) };
    });
  }
  if (timestampMs !== undefined && timestampMs !== null) {
    message["timestampMs"] = int64Of(timestampMs instanceof Date ? timestampMs.getTime() : timestampMs, "the record's timestampMs");
  }
  return RECORD.encode(message).finish();
}
