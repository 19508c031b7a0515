// Reads a topic without a group, on one Subscribe stream. The stream is opened again at the current offsets after a seek, a pause, a resume
// or a transient error.
import { type Brokers, RECEIVE_BYTES_MAX } from "./brokers";
import type { Input } from "./calls";
import { decode, encode, methodNamed, show } from "./codec";
import { type BrokerError, fromBroker, invalid, throwFirstError } from "./errors";
import type { GetMetadataResponse, IsolationLevel, ListOffsetsResponse, StartPosition, SubscribeResponse } from "./generated";
import type { Endpoint } from "./nodes";
import { Assignment, type ConsumedRecord, namesOf, offsetOf, PartitionBuffer, startOf, type TopicPartition } from "./records";
import { type Feed, outageTimeoutOf, RecordSource, type SourceOptions } from "./source";
import { atMost, Outage, pause } from "./waiting";

export interface ReadOptions extends SourceOptions {
  /** Where to begin in each partition: an end, an offset or a time. It is looked up at the first use. Default: "earliest". */
  start?: "earliest" | "latest" | bigint | number | Date;
  /** Default: all, and those that are added later. A reader reads at most 999. */
  partitions?: readonly number[];
  /** The loops end at the end of the topic. Default: they wait for more records. */
  untilEnd?: boolean;
  /** "read_uncommitted" also returns the records of open and aborted transactions. Default: "read_committed". */
  isolationLevel?: "read_committed" | "read_uncommitted";
}

const SUBSCRIBE = methodNamed("subscribe");
// While all partitions are paused.
const IDLE_MS = 100;

/** Commits nothing. A loop that is left closes the stream; the next one goes on after the last record that was returned. */
export class Reader extends RecordSource {
  private readonly subscription: Subscription;

  /** @internal */
  constructor(brokers: Brokers, topic: string, options: ReadOptions) {
    if (typeof topic !== "string" || topic === "") throw invalid(`the topic is ${show(topic)}; it has to be a name`);
    const { partitions } = options;
    if (partitions !== undefined && !(Array.isArray(partitions) && partitions.length > 0)) {
      throw invalid(`partitions is ${show(partitions)}; it has to list at least one number, or be left out for all`);
    }
    super(brokers, options);
    this.subscription = new Subscription(brokers, topic, options, this.stopping.signal);
  }

  /** With `untilEnd`: every record has been returned. */
  get atEnd(): boolean {
    return this.subscription.atEnd;
  }

  /** @internal */
  protected override newFeed(others: number): Feed {
    if (others > 0) throw invalid("a loop is running on this reader already; make a reader for each");
    return this.subscription;
  }
}

class Position extends PartitionBuffer {
  ended = false;
}

interface Stream {
  cancel: AbortController;
  inRack: Endpoint | undefined; // when the stream was opened
  events: AsyncGenerator<Buffer, void>;
  next?: Promise<IteratorResult<Buffer, void>> | undefined; // outlives a poll that times out
}

class Subscription implements Feed {
  private readonly partitions = new Assignment<Position>();
  private readonly start: Input<StartPosition>;
  private readonly isolationLevel: IsolationLevel | undefined;
  private readonly outage: Outage;
  private topicId: string | undefined; // known once the start offsets are
  private locating: Promise<void> | undefined;
  private allEnded = false;
  private stream: Stream | undefined;

  constructor(
    private readonly brokers: Brokers,
    private readonly topic: string,
    private readonly options: ReadOptions,
    private readonly stopping: AbortSignal,
  ) {
    const { start } = options;
    const isOffset = typeof start === "bigint" || typeof start === "number";
    this.start = isOffset ? { offset: offsetOf(start, "start") } : startOf(start, '"earliest", "latest", an offset or a Date');
    this.isolationLevel = isolationLevelOf(options.isolationLevel);
    this.outage = new Outage(`reader of ${topic}`);
    stopping.addEventListener("abort", () => this.closeStream());
  }

  get atEnd(): boolean {
    return this.allEnded && this.partitions.all.every((position) => position.empty);
  }

  take(): ConsumedRecord | undefined {
    return this.partitions.ready()?.take();
  }

  processed(): void {}

  async fill(waitMs: number): Promise<void> {
    let stream: Stream | undefined;
    try {
      if (!(await this.outage.due(waitMs, this.stopping))) return;
      if (!this.topicId) await this.locate(true);
      const { nodes } = this.brokers;
      await nodes.searchRack();
      if (this.partitions.ready()) return; // it was resumed meanwhile
      if (nodes.inRack && nodes.inRack !== this.stream?.inRack) this.closeStream();
      stream = this.stream ??= this.openStream();
      if (!stream) return await pause(Math.min(waitMs, IDLE_MS), this.stopping);
      const next = await atMost((stream.next ??= handled(stream.events.next())), waitMs);
      if (!next || stream !== this.stream) return;
      stream.next = undefined;
      if (next.done) this.closeStream();
      else this.apply(decode(SUBSCRIBE.response, next.value));
      this.outage.end();
    } catch (error) {
      if (this.stopping.aborted || (stream && stream !== this.stream)) return;
      this.closeStream();
      this.outage.failed(error, this.topicId ? outageTimeoutOf(this.options) : this.brokers.timeoutMs);
    }
  }

  async seek(partition: TopicPartition, offset: bigint): Promise<void> {
    if (!this.topicId) await this.locate(false);
    const position = this.partitions.get(partition);
    position.seek(offset);
    this.allEnded = position.ended = false;
    this.closeStream();
  }

  async setPaused(which: readonly TopicPartition[], paused: boolean): Promise<void> {
    if (!this.topicId) await this.locate(false);
    for (const position of which.map((one) => this.partitions.get(one))) {
      if (position.paused !== paused) this.closeStream();
      position.paused = paused;
    }
  }

  async assignment(): Promise<TopicPartition[]> {
    if (!this.topicId) await this.locate(false);
    return namesOf(this.partitions.all);
  }

  async leave(): Promise<void> {
    this.outage.end();
    this.closeStream();
  }

  // `once`: the next poll retries.
  private locate(once: boolean): Promise<void> {
    return (this.locating ??= this.lookUpStart(once).finally(() => (this.locating = undefined)));
  }

  private async lookUpStart(once: boolean): Promise<void> {
    const how = { ...this.brokers.attempts, once, signal: this.stopping };
    const { topics } = await this.brokers.ask<GetMetadataResponse>("getMetadata", { topics: [this.topic] }, how);
    const { topic, partitionCount, replicationFactor } = topics[0]!.topic!;
    if (replicationFactor === 1) this.brokers.nodes.readsUnreplicated = true;
    const numbers = new Set(this.options.partitions ?? Array(partitionCount).keys());
    const items = [...numbers].map((partition) => ({ topic, partition, position: this.start }));
    const request = { items, isolationLevel: this.isolationLevel };
    const { results } = await this.brokers.ask<ListOffsetsResponse>("listOffsets", request, how, throwFirstError);
    for (const { offsets } of results) this.partitions.add(new Position(this.topic, offsets!.partition, offsets!.offset));
    this.topicId = topic!.topicId;
  }

  private openStream(): Stream | undefined {
    const { untilEnd = false, partitions } = this.options;
    const topic = { name: this.topic, topicId: this.topicId };
    const all = this.partitions.all;
    const wanted = all.filter(({ paused, ended }) => !paused && !ended);
    if (wanted.length === 0 || this.stopping.aborted) return undefined;
    const topics: object[] = wanted.map(({ partition, fetchOffset: offset, readSinceMs }) => {
      return { topic, partitions: [partition], start: { offset }, readSinceMs };
    });
    // An entry without partitions stands for all that the others do not name: those that are added later.
    if (!partitions && !untilEnd && wanted.length === all.length) topics.push({ topic });
    const { isolationLevel } = this;
    const request = encode(SUBSCRIBE.request, { topics, untilEnd, isolationLevel, receiveBytesMax: RECEIVE_BYTES_MAX });
    const cancel = new AbortController();
    return { cancel, inRack: this.brokers.nodes.inRack, events: this.brokers.stream(SUBSCRIBE, [request], cancel.signal) };
  }

  private closeStream(): void {
    this.stream?.cancel.abort();
    void this.stream?.events.return();
    this.stream = undefined;
  }

  private apply({ started, batches, ended, partitionError }: SubscribeResponse): void {
    if (partitionError) throw fromBroker(partitionError.error as BrokerError);
    for (const { partition, offset } of started?.partitions ?? []) this.positionOf(partition, offset);
    if (batches) this.positionOf(batches.partition, batches.startOffset).load(batches);
    if (ended) {
      this.positionOf(ended.partition, ended.nextOffset).ended = true;
      this.allEnded = this.partitions.all.every((position) => position.ended);
      if (this.allEnded) this.closeStream();
    }
  }

  private positionOf(partition: number, offset: bigint): Position {
    return this.partitions.find({ topic: this.topic, partition }) ?? this.partitions.add(new Position(this.topic, partition, offset));
  }
}

// Undefined: the broker's default, which is read committed.
function isolationLevelOf(name: unknown): IsolationLevel | undefined {
  if (name === undefined || name === "read_committed") return undefined;
  if (name === "read_uncommitted") return "ISOLATION_LEVEL_READ_UNCOMMITTED";
  throw invalid(`isolationLevel is ${show(name)}; it has to be "read_committed" or "read_uncommitted"`);
}

// A stream may fail between two polls, while nobody awaits it.
function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined);
  return promise;
}
