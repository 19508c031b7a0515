// The idempotent producer: writes records to one topic, each exactly once. Records that arrive while a batch is in flight form the next
// one. A single batch goes by Produce; when full ones wait behind it, up to five are in flight on one ProduceStream. Batches carry sequence
// numbers and are retried unchanged, oldest first, until they are answered, so nothing is duplicated or reordered.
//
// The broker partitions a batch, and the producer has one sequence for the topic. Compression and explicit partitions need a partition in
// each item: such a producer partitions on the client, with one sequence for each partition. A producer id is used in only one of these
// ways.
import { randomUUID } from "node:crypto";
import { writeSync } from "node:fs";
import { PassThrough } from "node:stream";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import type { Compression, Compressor, RecordInput } from "./batches";
import { compressorOf, explicitPartitionOf, keyOf, serialize, serializeItem, throwIfTransient, within } from "./batches";
import { type Attempts, type Brokers, timedOut } from "./brokers";
import { decode, methodNamed, show } from "./codec";
import { type BrokerError, FlotillaError, fromBroker, invalid, isTransient } from "./errors";
import type { InitProducerResponse, ProduceResponse, ProduceResult, ProduceStreamResponse } from "./generated";
import { hashOfItem, murmur2 } from "./placing";
import { backoffMs } from "./waiting";

export interface ProducerOptions {
  /**
   * How long a record waits for others when no batch is in flight, milliseconds. Default: 0, which batches the records of one event loop
   * turn.
   */
  lingerMs?: number;
  /** A batch holds about so many bytes at most. Default: 512 KiB. */
  batchBytes?: number;
  /** Memory for records that are not acknowledged. When it is used up, `send` fails with BUFFER_FULL. Default: 64 MiB. */
  bufferBytes?: number;
  /** How long after `send` a record fails, milliseconds. Also the longest that `flush` and `close` take. Default: 120,000. */
  deliveryTimeoutMs?: number;
  /** Of each batch. Default: "none". */
  compression?: Compression;
  /** A lock to write under. The records of earlier holders fail with LOCK_FENCED once the producer is `ready`. */
  fence?: { readonly name: string; readonly token: bigint };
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
  partition: number | undefined; // an explicit one
  deadline: number;
  settled: boolean;
  next: Waiting | undefined; // the record that was sent after it
  resolve(place: RecordPlace): void;
  reject(error: Error): void;
}

interface Item {
  records: Waiting[];
  partition: number | undefined; // undefined: the broker partitions it
  baseSequence: bigint;
}

interface Batch {
  id: bigint;
  items: Item[];
  request: Buffer; // a serialized ProduceRequest
  identity: Identity;
  partitionCount: number;
  largestBytes: number;
  deadline: number; // of its newest record
}

interface Identity {
  producerId: bigint;
  producerEpoch: number;
  nextSequences: Map<number | undefined, bigint>; // by Item.partition
  gaps: Set<number>; // partitions that have refused an item, and therefore refuse all later ones
}

const REQUEST_BYTES_MAX = 8 << 20;
const BATCH_RECORDS_MAX = 100_000;
const ITEMS_MAX = 1_000;
const ITEM_OVERHEAD = 64;
// A partition deduplicates a producer's last five batches.
const UNANSWERED_MAX = 5;
// The memory overhead of a record: its promise and its bookkeeping.
const RECORD_OVERHEAD = 256;
// The brokers no longer know the producer's sequence: it restarts under a new producer id.
const COUNT_LOST = new Set(["OUT_OF_ORDER", "UNKNOWN_PRODUCER", "FENCED", "SEQUENCE_REUSED"]);

// Producers with unacknowledged records. They keep the process alive; a forced exit reports what was lost.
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
    this.batchBytes = Math.min(options.batchBytes ?? 512 << 10, REQUEST_BYTES_MAX - 1024 - ITEMS_MAX * ITEM_OVERHEAD);
    this.bufferBytes = options.bufferBytes ?? 64 << 20;
    this.deliveryTimeoutMs = options.deliveryTimeoutMs ?? 120_000;
    this.fence = options.fence && { name: options.fence.name, token: options.fence.token };
    this.compressor = compressorOf(options.compression);
    this.partitionsItself = this.compressor !== undefined;
  }

  private readonly lingerMs: number;
  private readonly batchBytes: number;
  private readonly bufferBytes: number;
  private readonly deliveryTimeoutMs: number;
  private readonly fence: ProducerOptions["fence"];
  private readonly compressor: Compressor | undefined;
  private partitionsItself: boolean;
  private queue: Waiting[] = [];
  private readonly unanswered: Batch[] = []; // the oldest first
  private largestWrittenBytes = 0;
  private beginning: Promise<Identity> | undefined;
  // The ends of the list of unsettled records, which is in the order of `send` and so of their deadlines.
  private oldest: Waiting | undefined;
  private newest: Waiting | undefined;
  private pending = 0;
  private expiry: NodeJS.Timeout | undefined;
  private lastError: FlotillaError | undefined; // transient, since the last acknowledgement
  private streaming: AbortController | undefined;
  private lastBatchId = 0n;
  private flushes: { upTo: number; resolve: () => void }[] = [];
  private bytes = 0;
  private lastNumber = 0;
  private running = false;
  private closed = false;
  private identity: Identity | undefined;
  private partitionCount = 0;

  /** How many records wait for their acknowledgement. */
  get unacknowledged(): number {
    return this.pending;
  }

  /** Finds the topic and raises the fence, which the first `send` does implicitly. Await it before reading what earlier holders wrote. */
  async ready(): Promise<void> {
    if (this.identity !== undefined) return;
    this.beginning ??= this.begin().finally(() => (this.beginning = undefined));
    const identity = await this.beginning;
    this.identity ??= identity;
  }

  /** Resolves when a majority of the replicas has the record on disk. Any number of calls may be in flight at once. */
  send(record: RecordInput): Promise<RecordPlace> {
    return new Promise((resolve, reject) => {
      if (this.closed) throw new FlotillaError("CLOSED", `the producer for ${this.topic} was closed`);
      const key = keyOf(record);
      const bytes = serialize(record, key);
      const partition = explicitPartitionOf(record);
      if (bytes.length > REQUEST_BYTES_MAX - 1024) {
        throw new FlotillaError("RECORD_TOO_LARGE", `the record takes ${bytes.length} bytes; a request holds ${REQUEST_BYTES_MAX}`);
      }
      if (this.bytes > 0 && this.bytes + bytes.length + RECORD_OVERHEAD > this.bufferBytes) {
        const text = `${this.pending} records for ${this.topic} wait for their acknowledgement, with ${this.bytes} bytes`;
        throw new FlotillaError("BUFFER_FULL", text, { retry: "SAFE" });
      }
      const deadline = performance.now() + this.deliveryTimeoutMs;
      const hash = key && murmur2(key);
      const waiting = { number: ++this.lastNumber, bytes, hash, partition, deadline, settled: false, next: undefined, resolve, reject };
      this.bytes += bytes.length + RECORD_OVERHEAD;
      if (this.pending++ === 0) this.watch();
      if (this.newest) this.newest.next = waiting;
      else this.oldest = waiting;
      this.newest = waiting;
      this.queue.push(waiting);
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

  /** Waits until all earlier records are settled. Each `send` reports its own outcome. */
  flush(): Promise<void> {
    if (this.pending === 0) return Promise.resolve();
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
    this.brokers.work.producers.add(this);
    this.expireIn(this.deliveryTimeoutMs);
  }

  private expireIn(ms: number): void {
    this.expiry = setTimeout(() => this.expire(), Math.min(ms, 2 ** 31 - 1));
  }

  // Each record fails at its own deadline. A batch in flight is retried until all its records have timed out.
  private expire(): void {
    const now = performance.now();
    const live = this.queue.findIndex(({ deadline }) => deadline > now);
    this.refuse(this.queue.splice(0, live < 0 ? this.queue.length : live), this.timeoutError("SAFE"));
    const inFlight = [];
    for (let waiting = this.oldest; waiting && waiting.deadline <= now; waiting = waiting.next) inFlight.push(waiting);
    this.refuse(inFlight, this.timeoutError("IF_IDEMPOTENT"));
    if (this.oldest) this.expireIn(this.oldest.deadline - now);
    else this.streaming?.abort(timedOut(this.topic));
  }

  private timeoutError(retry: "SAFE" | "IF_IDEMPOTENT"): FlotillaError {
    const { reason = "TIMED_OUT", message, hint, metadata } = this.lastError ?? {};
    const text = `the record for ${this.topic} was not acknowledged within the delivery timeout of ${this.deliveryTimeoutMs} ms`;
    return new FlotillaError(reason, message ? `${text}; the last error was ${message}` : text, { retry, hint, metadata });
  }

  private attempts(timeoutMs: number): Attempts {
    return { ...this.brokers.attempts, timeoutMs, onRetry: (error) => (this.lastError = error) };
  }

  private async run(): Promise<void> {
    this.running = true;
    await (this.lingerMs > 0 ? sleep(this.lingerMs) : nextTurn());
    while (this.queue.length > 0) {
      if (this.identity === undefined || !this.canPartition(this.queue[0]!)) {
        await this.prepare();
        continue;
      }
      this.take();
      // Whatever ends a stream, `deliver` meets again if it lasts.
      if (this.mayAdd()) await this.stream().catch((error) => sleep(error.retryAfterMs ?? 0));
      for (let batch; (batch = this.unanswered.shift()); ) await this.deliver(batch);
    }
    this.running = false;
  }

  private canPartition({ partition }: Waiting): boolean {
    return partition === undefined || (this.partitionsItself && partition < this.partitionCount);
  }

  // Gets the producer id and the partition count that the first record in the queue needs. Nothing is in flight.
  private async prepare(): Promise<void> {
    const newest = this.queue.at(-1)!;
    if (!this.partitionsItself && this.queue[0]!.partition !== undefined) {
      this.partitionsItself = true;
      this.identity = undefined;
    }
    // The answer says nothing about records that are sent while it is awaited.
    const covered = (): Waiting[] => this.queue.filter(({ number }) => number <= newest.number);
    try {
      const identity = await (this.beginning ?? this.begin(Math.min(this.brokers.timeoutMs, newest.deadline - performance.now())));
      this.identity ??= identity;
    } catch (error) {
      // A producer that has never reached the cluster probably has a wrong address, and says so after the client's timeout.
      if (!isTransient(error) || this.partitionCount === 0) return this.refuse(this.queue.splice(0, covered().length), error as Error);
      this.lastError = error;
      return sleep(Math.min(backoffMs(error, 2), Math.max(0, newest.deadline - performance.now())));
    }
    for (const waiting of covered()) {
      if ((waiting.partition ?? 0) >= this.partitionCount) this.refuse([waiting], this.noSuchPartition(waiting.partition!));
    }
    this.queue = this.queue.filter(({ settled }) => !settled);
  }

  private noSuchPartition(partition: number): FlotillaError {
    const metadata = { topic: this.topic, partition: String(partition), partition_count: String(this.partitionCount) };
    const text = `${this.topic} has no partition ${partition}; it has 0 to ${this.partitionCount - 1}`;
    return new FlotillaError("PARTITION_NOT_FOUND", text, { metadata });
  }

  // How many records the next batch would have.
  private nextCount(): number {
    // Each record may need an item of its own.
    const countMax = this.partitionsItself && this.partitionCount > ITEMS_MAX ? ITEMS_MAX : BATCH_RECORDS_MAX;
    let bytes = 0;
    let count = 0;
    for (const waiting of this.queue) {
      bytes += waiting.bytes.length + 8;
      if (!this.canPartition(waiting) || (count > 0 && (bytes > this.batchBytes || count === countMax))) break;
      ++count;
    }
    return count;
  }

  private take(): Batch {
    const records = this.queue.splice(0, this.nextCount());
    const { topic, fence, partitionCount } = this;
    const identity = this.identity!;
    const { producerId, producerEpoch, nextSequences } = identity;
    const id = ++this.lastBatchId;
    const parts = this.partitionsItself
      ? byPartition(records, hashOfItem(producerId, id), partitionCount)
      : new Map([[undefined, records]]);
    const items = [...parts].map(([partition, part]) => {
      const baseSequence = nextSequences.get(partition) ?? 0n;
      nextSequences.set(partition, baseSequence + BigInt(part.length));
      return { records: part, partition, baseSequence };
    });
    const serialized = items.map(({ records: part, partition, baseSequence }) =>
      serializeItem({ partition }, { producerId, producerEpoch, baseSequence }, part, this.compressor),
    );
    const request = within("ProduceRequest", "items", { topic, partitionCount, fence }, ...serialized);
    const largestBytes = records.reduce((most, { bytes }) => Math.max(most, bytes.length), 0);
    const batch = { id, items, request, identity, partitionCount, largestBytes, deadline: records.at(-1)!.deadline };
    this.unanswered.push(batch);
    return batch;
  }

  // Whether a full batch waits, and may follow the unanswered ones. None follows a record that is larger than any that the topic has taken:
  // if that is refused, the others of its batch go again and have to keep their order.
  private mayAdd(): boolean {
    const last = this.unanswered.at(-1);
    if (last === undefined || this.unanswered.length === UNANSWERED_MAX || last.partitionCount !== this.partitionCount) return false;
    if (last.largestBytes > this.largestWrittenBytes) return false;
    const count = this.nextCount();
    return count > 0 && count < this.queue.length;
  }

  // Pipelines batches until the first error. Batches that are not written stay unanswered.
  private async stream(): Promise<void> {
    const method = methodNamed("produceStream");
    const requests = new PassThrough({ objectMode: true });
    const send = (batch: Batch): unknown =>
      requests.write(within("ProduceStreamRequest", "request", { correlationId: batch.id }, batch.request));
    const heard = new Map<bigint, ProduceStreamResponse>();
    this.streaming = new AbortController();
    const answers = this.brokers.stream(method, requests, this.streaming.signal);
    try {
      this.unanswered.forEach(send);
      for (let oldest; (oldest = this.unanswered[0]); ) {
        while (this.mayAdd()) send(this.take());
        while (!heard.has(oldest.id)) {
          const next = await answers.next();
          if (next.done) return;
          const answer = decode<ProduceStreamResponse>(method.response, next.value);
          heard.set(answer.correlationId, answer);
        }
        const { error, response } = heard.get(oldest.id)!;
        heard.delete(oldest.id);
        const failure = error ?? response!.results.find((result) => result.error)?.error;
        if (failure) throw fromBroker(failure as BrokerError);
        this.settle(this.unanswered.shift()!, response!);
      }
    } finally {
      this.streaming = undefined;
      requests.end();
      await answers.return();
    }
  }

  private async deliver(batch: Batch): Promise<void> {
    const produce = methodNamed("produce");
    const read = (answer: Buffer): ProduceResponse => throwIfTransient(decode(produce.response, answer));
    const timeoutMs = batch.deadline - performance.now();
    const outcome =
      timeoutMs > 0
        ? await this.brokers.call(produce, batch.request, this.attempts(timeoutMs), read).catch((error: Error) => error)
        : timedOut(this.topic);
    if (!(outcome instanceof Error)) return this.settle(batch, outcome);
    if (isTransient(outcome) && outcome.reason !== "TIMED_OUT") this.lastError = outcome;
    // The sequences of its partitions may have gaps now.
    if (this.partitionsItself) this.identity = undefined;
    for (const { records } of batch.items) this.refuse(records, isTransient(outcome) ? this.timeoutError("IF_IDEMPOTENT") : outcome);
  }

  private async begin(timeoutMs = this.brokers.timeoutMs): Promise<Identity> {
    const how = this.attempts(timeoutMs);
    const request = { topic: this.topic, requestId: randomUUID() };
    const { producerId, producerEpoch, partitionCount } = await this.brokers.ask<InitProducerResponse>("initProducer", request, how);
    if (this.fence) await this.brokers.ask("raiseFence", { ...this.fence, topic: this.topic }, how);
    this.partitionCount = partitionCount;
    return { producerId, producerEpoch, nextSequences: new Map(), gaps: new Set() };
  }

  // Settles the promise of each record.
  private settle(batch: Batch, response: ProduceResponse): void {
    this.lastError = undefined;
    if (response.partitionCount > 0) this.partitionCount = response.partitionCount;
    if (!response.results.some(({ error }) => error)) this.largestWrittenBytes = Math.max(this.largestWrittenBytes, batch.largestBytes);
    batch.items.forEach((item, i) => this.settleItem(batch, item, response.results[i]!));
  }

  private settleItem(batch: Batch, item: Item, result: ProduceResult): void {
    if (item.partition !== undefined && result.error) return this.refuseItem(batch.identity, item, fromBroker(result.error as BrokerError));
    if (result.placements.length === 0) return this.refusePart(item.records, fromBroker(result.error as BrokerError));
    const withoutKey = item.partition ?? hashOfItem(batch.identity.producerId, item.baseSequence);
    const parts = byPartition(item.records, withoutKey, batch.partitionCount);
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
  private refusePart(part: Waiting[], error: FlotillaError, mayResend = this.unanswered.length === 0): void {
    const blamed = part[Number(error.metadata["record"] ?? NaN)];
    if (blamed === undefined || !mayResend) return this.refuse(part, error);
    this.refuse([blamed], error);
    this.requeue(part);
  }

  // A refused item leaves a gap in its partition's sequence, so nothing overtakes it. What is resent goes under a new producer id.
  private refuseItem({ gaps }: Identity, item: Item, error: FlotillaError): void {
    this.identity = undefined;
    if (gaps.has(item.partition!)) return this.requeue(item.records);
    if (!COUNT_LOST.has(error.reason)) gaps.add(item.partition!);
    this.refusePart(item.records, error, true);
  }

  private requeue(records: Waiting[]): void {
    this.queue = [...records.filter(({ settled }) => !settled), ...this.queue].sort((a, b) => a.number - b.number);
  }

  private refuse(records: Waiting[], error: Error): void {
    if (error instanceof FlotillaError && COUNT_LOST.has(error.reason)) this.identity = undefined;
    for (const waiting of records) waiting.reject(error);
    this.forget(records);
  }

  // A record that has timed out in flight comes here again with its batch.
  private forget(records: Waiting[]): void {
    for (const waiting of records) {
      if (waiting.settled) continue;
      waiting.settled = true;
      --this.pending;
      this.bytes -= waiting.bytes.length + RECORD_OVERHEAD;
    }
    while (this.oldest?.settled) {
      const { next } = this.oldest;
      this.oldest.next = undefined; // or a batch that is still retried would keep all later records in memory
      this.oldest = next;
    }
    if (this.pending === 0) {
      this.newest = undefined;
      clearTimeout(this.expiry);
      busy.delete(this);
      this.brokers.work.producers.delete(this);
    }
    if (this.flushes.length === 0) return;
    const oldest = this.oldest?.number ?? Infinity;
    for (const { resolve } of this.flushes.filter(({ upTo }) => upTo < oldest)) resolve();
    this.flushes = this.flushes.filter(({ upTo }) => upTo >= oldest);
  }
}

// `withoutKey` stands for the hash of records that have no key: they stay together.
function byPartition(records: Waiting[], withoutKey: number, partitionCount: number): Map<number, Waiting[]> {
  const parts = new Map<number, Waiting[]>();
  for (const waiting of records) {
    const partition = waiting.partition ?? (waiting.hash ?? withoutKey) % partitionCount;
    const part = parts.get(partition);
    if (part) part.push(waiting);
    else parts.set(partition, [waiting]);
  }
  return parts;
}
