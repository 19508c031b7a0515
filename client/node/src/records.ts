// Records as programs get them, and the fetched records of a partition that wait to be returned.
import type { Input } from "./calls";
import { int64Of, show } from "./codec";
import { FlotillaError, invalid } from "./errors";
import type { FetchedPartition, Record as WireRecord, StartPosition } from "./generated";

/** A record, and where it is from. */
export interface ConsumedRecord {
  topic: string;
  partition: number;
  offset: bigint;
  /** null: none. */
  key: Buffer | null;
  /** null: a tombstone. */
  value: Buffer | null;
  /** `valueIsNull` is present only for a null value, which Kafka's clients distinguish from an empty one. */
  headers: { key: string; value: Buffer; valueIsNull?: true }[];
  /** When it happened, if the producer said so, milliseconds since 1970. */
  timestampMs: bigint | null;
  /** When it was appended. */
  appendTimestampMs: bigint;
  /**
   * How often a worker died while this record was delivered and not committed. Loops that failed do not count. Always 0 for a reader, and
   * for a consumer that uses manual commits, callbacks, `seek`, `pause` or `assignment`.
   */
  lostDeliveries: number;
}

/** Names a partition. A consumed record will do. */
export interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

/** @internal */
export const nameOf = ({ topic, partition }: TopicPartition): string => `${topic}/${partition}`;

/** @internal */
export function consumed(record: WireRecord, from: TopicPartition, offset: bigint, appendTimestampMs: bigint, lost = 0): ConsumedRecord {
  return {
    topic: from.topic,
    partition: from.partition,
    offset,
    key: record.key ?? null,
    value: record.value ?? null,
    headers: record.headers.map(({ key, value, valueIsNull }) => (valueIsNull ? { key, value, valueIsNull } : { key, value })),
    timestampMs: record.timestampMs ?? null,
    appendTimestampMs,
    lostDeliveries: lost,
  };
}

/** @internal */
export function startOf(start: unknown, allowed = '"earliest", "latest" or a Date'): Input<StartPosition> {
  if (start instanceof Date) return { timestampMs: start.getTime() };
  if (start === "latest") return { point: "START_POINT_LATEST" };
  if (start === undefined || start === "earliest") return { point: "START_POINT_EARLIEST" };
  throw invalid(`start is ${show(start)}; it has to be ${allowed}`);
}

/** @internal */
export function offsetOf(offset: unknown, what: string): bigint {
  const exact = BigInt(int64Of(offset, what));
  if (exact < 0n) throw invalid(`${what} is ${exact}; it has to be 0 or more`);
  return exact;
}

/** @internal */
export class PartitionBuffer implements TopicPartition {
  paused = false;
  /** As FetchPartition.read_since_ms. */
  readSinceMs = 0n;
  private records: ConsumedRecord[] = [];
  private taken = 0;

  constructor(
    readonly topic: string,
    readonly partition: number,
    /** The offset after the buffered records. */
    public fetchOffset: bigint,
  ) {}

  get empty(): boolean {
    return this.taken === this.records.length;
  }

  get ready(): boolean {
    return !this.paused && !this.empty;
  }

  /** Only while it is empty. */
  load(fetched: FetchedPartition): void {
    this.records = [];
    this.taken = 0;
    for (const batch of fetched.batches) {
      let offset = batch.baseOffset;
      for (const record of batch.records?.records ?? []) {
        if (offset >= fetched.startOffset) this.records.push(consumed(record, this, offset, batch.appendTimestampMs));
        ++offset;
      }
    }
    this.fetchOffset = fetched.nextOffset;
    this.readSinceMs = fetched.readSinceMs;
  }

  /** Only while it is ready. */
  take(): ConsumedRecord {
    const record = this.records[this.taken++]!;
    if (this.empty) this.drop();
    return record;
  }

  seek(offset: bigint): void {
    this.drop();
    this.fetchOffset = offset;
    this.readSinceMs = 0n;
  }

  private drop(): void {
    this.records = [];
    this.taken = 0;
  }
}

/**
 * The partitions of a member or a reader.
 * @internal
 */
export class Assignment<T extends PartitionBuffer> {
  private readonly byName = new Map<string, T>();
  private reading: T | undefined;

  get all(): T[] {
    return [...this.byName.values()];
  }

  add(partition: T): T {
    this.byName.set(nameOf(partition), partition);
    return partition;
  }

  remove(partition: T): void {
    this.byName.delete(nameOf(partition));
    this.reading = undefined;
  }

  find(which: TopicPartition): T | undefined {
    return this.byName.get(nameOf(which));
  }

  /** PARTITION_NOT_FOUND: it is not assigned. */
  get(which: TopicPartition): T {
    if (typeof which?.topic !== "string") throw invalid(`the partition is ${show(which)}; write { topic, partition }`);
    const found = this.find(which);
    if (found) return found;
    const metadata = { topic: which.topic, partition: String(which.partition) };
    const text = `${nameOf(which)} is not assigned; assignment() lists the partitions that are`;
    throw new FlotillaError("PARTITION_NOT_FOUND", text, { metadata });
  }

  /** One with a record to return. */
  ready(): T | undefined {
    if (!this.reading?.ready) this.reading = this.all.find((partition) => partition.ready);
    return this.reading;
  }
}

/** @internal */
export const namesOf = (list: readonly TopicPartition[]): TopicPartition[] => list.map(({ topic, partition }) => ({ topic, partition }));
