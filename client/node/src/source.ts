// What consumers and readers share: the loops, poll, seek and pause, and how they end.
import { setMaxListeners } from "node:events";
import type { Brokers } from "./brokers";
import { show } from "./codec";
import { FlotillaError, invalid, textOf } from "./errors";
import { type ConsumedRecord, offsetOf, type TopicPartition } from "./records";
import { atMost, warn } from "./waiting";

export interface SourceOptions {
  /** The most records in a batch. In a group at most this many are redelivered when the program is killed. Default: 500. */
  maxRecords?: number;
  /** How long to retry while the cluster is unavailable, milliseconds. Then the loop fails. Default: 120,000. */
  patienceMs?: number;
  /** How long `close` waits for a running handler, milliseconds. Default: 5,000. */
  closeTimeoutMs?: number;
  /** Ends the loop, once it has handled the record that it has. */
  signal?: AbortSignal;
}

/** @internal */
export const maxRecordsOf = (options: SourceOptions): number => options.maxRecords || 500;

/** @internal */
export const outageTimeoutOf = (options: SourceOptions): number => options.patienceMs ?? 120_000;

/**
 * Where a loop gets its records: a member of a group, or a subscription.
 * @internal
 */
export interface Feed {
  /** No record will follow. */
  readonly atEnd: boolean;
  /** The next buffered record. Undefined: call `fill`. */
  take(): ConsumedRecord | undefined;
  /** All records that were taken are processed. */
  processed(): Promise<void> | void;
  /** Fetches once, and waits at most `waitMs` for records. */
  fill(waitMs: number): Promise<void>;
  seek(partition: TopicPartition, offset: bigint): Promise<void>;
  setPaused(partitions: readonly TopicPartition[], paused: boolean): Promise<void>;
  assignment(): Promise<TopicPartition[]>;
  /** `forced`: a handler is still running. */
  leave(forced: boolean): Promise<void>;
}

interface Use {
  by: "loop" | "poll" | undefined;
  idle: Promise<void>;
  release(): void;
  leaving?: Promise<void>;
}

export abstract class RecordSource implements AsyncIterable<ConsumedRecord> {
  /** @internal */
  protected readonly stopping = new AbortController();
  private readonly feeds = new Map<Feed, Use>();
  private closed = false;

  /** @internal */
  constructor(
    private readonly client: Brokers,
    private readonly settings: SourceOptions,
  ) {
    setMaxListeners(0, this.stopping.signal); // one for each loop
    const { maxRecords = 1, signal } = settings;
    if (!Number.isInteger(maxRecords) || maxRecords < 0) throw invalid(`maxRecords is ${show(maxRecords)}; it has to be 1 or more`);
    // A loop leaves the group and throws its own errors; an error of the callbacks of `poll` can only be thrown here.
    const end = (): void => void this.closeWithin(Infinity).catch((error) => warn(textOf(error)));
    signal?.addEventListener("abort", end, { once: true });
    if (signal?.aborted) end();
  }

  /** Whether `stop` or `close` was called, or the signal has fired: `while (!consumer.stopped) await handle(await consumer.poll())`. */
  get stopped(): boolean {
    return this.stopping.signal.aborted;
  }

  /** A record is processed when the loop asks for the next one. Leaving the loop, by `break` or an error too, leaves the group. */
  [Symbol.asyncIterator](): AsyncGenerator<ConsumedRecord, void, undefined> {
    return this.loop((feed) => feed.take());
  }

  /** The same loop over batches of 1 to `maxRecords` records. */
  batches(): AsyncGenerator<ConsumedRecord[], void, undefined> {
    return this.loop((feed) => this.takeBatch(feed));
  }

  /**
   * Up to `maxRecords` records as soon as there are any; none after the timeout, which a call in flight may overrun. The batch is processed
   * when `poll` is called again. Call `close` at the end, which does not commit the last batch.
   */
  async poll(timeoutMs = 1000): Promise<ConsumedRecord[]> {
    if (typeof timeoutMs !== "number" || !(timeoutMs >= 0)) throw invalid(`the timeout is ${show(timeoutMs)}; it has to be milliseconds`);
    if (this.stopped) throw new FlotillaError("CLOSED", "poll was called after stop or close");
    const feed = this.onlyFeed();
    const use = this.acquire(feed, "poll");
    try {
      await feed.processed();
      const until = performance.now() + timeoutMs;
      for (let filled = false; !this.stopped; filled = true) {
        const batch = this.takeBatch(feed);
        const leftMs = Math.max(0, until - performance.now());
        if (batch || feed.atEnd || (filled && leftMs === 0)) return batch ?? [];
        await feed.fill(leftMs);
      }
      return [];
    } finally {
      use.release();
    }
  }

  /** The next record of the partition is the one at this offset. A committed offset never moves back. PARTITION_NOT_FOUND: not assigned. */
  async seek(partition: TopicPartition, offset: bigint | number): Promise<void> {
    await this.onlyFeed().seek(partition, offsetOf(offset, "the offset"));
  }

  /** No record of these partitions is returned until `resume`, and none is skipped. A rebalance that takes one away ends its pause. */
  async pause(partitions: TopicPartition | readonly TopicPartition[]): Promise<void> {
    await this.onlyFeed().setPaused([partitions].flat(), true);
  }

  async resume(partitions: TopicPartition | readonly TopicPartition[]): Promise<void> {
    await this.onlyFeed().setPaused([partitions].flat(), false);
  }

  /** The partitions that are read at present. */
  async assignment(): Promise<TopicPartition[]> {
    return this.onlyFeed().assignment();
  }

  /** Ends the loops, each once it has handled the record that it has. A consumer stays in its group until `close`, so it can commit. */
  stop(): void {
    this.stopping.abort();
  }

  /**
   * Ends all loops, each once it has handled the record that it has, and resolves when they have left the group. One that takes longer
   * than `closeTimeoutMs` leaves without that record, which comes again. So a handler calls `close` without `await`.
   */
  close(): Promise<void> {
    return this.closeWithin(this.settings.closeTimeoutMs ?? 5_000);
  }

  /** @internal */
  protected abstract newFeed(others: number): Feed;

  /** @internal */
  protected onlyFeed(): Feed {
    if (this.feeds.size > 1) throw invalid("several loops use this consumer, each as a member of its own; make a consumer for each");
    const [feed] = this.feeds.keys();
    return feed ?? this.addFeed();
  }

  /**
   * True from the moment that the feed begins to leave.
   * @internal
   */
  protected hasLeft(feed: Feed): boolean {
    const use = this.feeds.get(feed);
    return use === undefined || use.leaving !== undefined;
  }

  private async *loop<T>(next: (feed: Feed) => T | undefined): AsyncGenerator<T, void, undefined> {
    if (this.stopped) return;
    const feed = [...this.feeds].find(([, use]) => !use.by && !use.leaving)?.[0] ?? this.addFeed();
    const use = this.acquire(feed, "loop");
    let stays = false;
    try {
      while (!this.stopped && !feed.atEnd) {
        const processing = feed.processed();
        if (processing) await processing;
        const item = this.stopped ? undefined : next(feed);
        if (item !== undefined) yield item;
        else if (!this.stopped) await feed.fill(Infinity);
      }
      await feed.processed();
      stays = this.stopped && !this.closed;
    } finally {
      use.release();
      if (!stays) await this.leave(feed, use, false);
    }
  }

  private takeBatch(feed: Feed): ConsumedRecord[] | undefined {
    const batch = [];
    for (let record; batch.length < maxRecordsOf(this.settings) && (record = feed.take()); ) batch.push(record);
    return batch.length > 0 ? batch : undefined;
  }

  private addFeed(): Feed {
    if (this.closed) throw new FlotillaError("CLOSED", "the consumer or reader was closed");
    this.client.throwIfClosing();
    const feed = this.newFeed(this.feeds.size);
    this.feeds.set(feed, { by: undefined, idle: Promise.resolve(), release: () => undefined });
    this.client.work.consumers.add(this);
    return feed;
  }

  private acquire(feed: Feed, by: "loop" | "poll"): Use {
    const use = this.feeds.get(feed)!;
    if (use.by) throw invalid(`poll was called while a ${use.by} is running; use one at a time`);
    use.by = by;
    use.idle = new Promise((resolve) => {
      use.release = () => {
        use.by = undefined;
        resolve();
      };
    });
    return use;
  }

  private leave(feed: Feed, use: Use, forced: boolean): Promise<void> {
    return (use.leaving ??= feed.leave(forced).finally(() => {
      this.feeds.delete(feed);
      if (this.feeds.size === 0) this.client.work.consumers.delete(this);
    }));
  }

  private async closeWithin(timeoutMs: number): Promise<void> {
    this.closed = true;
    this.stop();
    await Promise.all(
      [...this.feeds].map(async ([feed, use]) => {
        await atMost(use.idle, timeoutMs);
        await this.leave(feed, use, use.by !== undefined);
      }),
    );
  }
}
