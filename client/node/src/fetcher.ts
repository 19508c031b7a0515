// A self-fetching member: JoinGroup says which partitions it has, Fetch reads them, and CommitOffsets commits.
import { RECEIVE_BYTES_MAX } from "./brokers";
import { type BrokerError, FlotillaError, fromBroker, GeneratorError, isTransient } from "./errors";
import type { AssignedPartition, FetchedPartition, FetchResponse, GetMetadataResponse, JoinGroupResponse, PollNotice } from "./generated";
import type { Membership, Mode } from "./membership";
import { Assignment, type ConsumedRecord, nameOf, namesOf, PartitionBuffer, type TopicPartition } from "./records";
import { maxRecordsOf } from "./source";
import { pause } from "./waiting";

const JOIN_EVERY_MS = 1_000;
const FETCH_WAIT_MS = 500;
// After an error of a partition, and while all partitions are paused.
const IDLE_MS = 100;
const PARTITIONS_MAX = 1_000; // in one request

/**
 * The offsets after the last returned and the last processed record of a partition.
 * @internal
 */
export interface Progress extends TopicPartition {
  returned: bigint;
  processed: bigint;
}

/**
 * Carries the error of a program's callback past the retries, which must not take it for the cluster's.
 * @internal
 */
export class CallbackError extends Error {}

class Held extends PartitionBuffer implements Progress {
  readonly topicId: string;
  readonly epoch: bigint;
  revoked: boolean;
  returned: bigint;
  processed: bigint;
  committed: bigint;

  constructor({ topic, partition, epoch, offset, revoked }: AssignedPartition) {
    super(topic!.name, partition, offset);
    this.topicId = topic!.topicId;
    this.epoch = epoch;
    this.revoked = revoked;
    this.returned = this.processed = this.committed = offset;
  }

  get ref(): { topic: { topicId: string }; partition: number; epoch: bigint } {
    return { topic: { topicId: this.topicId }, partition: this.partition, epoch: this.epoch };
  }

  // Records that a program seeks back to are to be handled again, so they are not committed before that.
  override seek(offset: bigint): void {
    super.seek(offset);
    if (offset < this.returned) this.returned = offset;
    if (offset < this.processed) this.processed = offset;
  }
}

/** @internal */
export class Fetcher {
  readonly partitions = new Assignment<Held>();
  private readonly autoCommit: boolean;
  private readonly unprocessed = new Set<Held>(); // with records that were returned and are not processed
  private batchLeft = 0;
  private joinAt = 0;
  private joined = false;
  private joining: Promise<void> | undefined;
  private fetches = 0;
  private lost: Held[] = []; // `onLost` is still to be called
  private fenced: TopicPartition | undefined; // was lost with uncommitted records

  constructor(private readonly membership: Membership) {
    this.autoCommit = membership.options.autoCommit ?? true;
  }

  /** Continues a member that has used Poll so far. */
  async takeOver(progress: () => Progress[]): Promise<void> {
    const request = { held: await this.refsOf(progress()), maxWaitMs: 0 };
    const answer = await this.membership.join<JoinGroupResponse>("joinGroup", request, "retry");
    for (const row of answer.partitions) this.partitions.add(new Held(row));
    this.joined = true;
    for (const { returned, processed, ...which } of progress()) {
      const held = this.partitions.find(which);
      if (!held) this.fenced = which;
      if (!held || returned <= held.committed) continue;
      held.fetchOffset = held.returned = returned;
      if (processed > held.processed) held.processed = processed;
      this.unprocessed.add(held);
    }
  }

  /** Joins the group for a seek, a pause or a question about the assignment that comes before the first poll. */
  async ensureJoined(): Promise<void> {
    if (!this.joined) await this.joining?.catch(() => undefined); // whoever began it gets its error
    try {
      if (!this.joined) await this.joinOnce(0, "retry");
    } catch (error) {
      throw error instanceof CallbackError ? error.cause : error;
    }
  }

  take(): ConsumedRecord | undefined {
    const held = this.batchLeft > 0 ? this.partitions.ready() : undefined;
    if (!held) return undefined;
    --this.batchLeft;
    const record = held.take();
    held.returned = record.offset + 1n;
    this.unprocessed.add(held);
    return record;
  }

  processed(): void {
    if (this.unprocessed.size === 0) return;
    for (const held of this.unprocessed) held.processed = held.returned;
    this.unprocessed.clear();
    if (this.autoCommit) this.fenced = undefined;
  }

  /** Between two batches: commits, follows a rebalance, and fetches unless records are buffered. */
  async fill(waitMs: number): Promise<void> {
    this.batchLeft = 0;
    if (this.autoCommit) await this.commitUpTo("processed", "poll");
    const idle = this.partitions.all.length === 0 && this.lost.length === 0;
    if (idle || this.membership.expired || performance.now() >= this.joinAt) {
      await this.joinOnce(idle ? Math.min(waitMs, JOIN_EVERY_MS) : 0, "poll");
    }
    if (this.partitions.all.length > 0 && !this.partitions.ready()) await this.fetch(Math.min(waitMs, FETCH_WAIT_MS));
    this.batchLeft = maxRecordsOf(this.membership.options);
  }

  async commit(): Promise<void> {
    await this.commitUpTo("returned", "retry");
    const { fenced } = this;
    if (!fenced) return;
    this.fenced = undefined;
    const text = `${nameOf(fenced)} was lost, because the session expired or its offset was reset; its uncommitted records are redelivered`;
    throw new FlotillaError("FENCED", text, { metadata: { topic: fenced.topic, partition: String(fenced.partition) } });
  }

  async leave(forced: boolean): Promise<void> {
    // A `commit` in `onRevoked` must not commit the record or batch whose handler has failed.
    for (const held of this.partitions.all) held.returned = held.processed;
    if (this.membership.expired) for (const held of this.partitions.all) this.lose(held);
    if (this.autoCommit) await this.commitUpTo("processed", "retry").catch(() => undefined);
    if (forced) return;
    try {
      await this.notify("onLost", this.lost.splice(0));
      await this.notify("onRevoked", this.partitions.all);
    } catch (error) {
      throw (error as CallbackError).cause;
    } finally {
      if (this.membership.options.onRevoked) this.membership.hurry(); // the callback's time does not count
    }
  }

  // A partition that a rebalance wants elsewhere stays with the member only if JoinGroup names it, by topic id. The epoch is not checked.
  private async refsOf(partitions: TopicPartition[]): Promise<object[]> {
    const topics = [...new Set(partitions.map(({ topic }) => topic))];
    if (topics.length === 0) return [];
    const answer = await this.membership.call<GetMetadataResponse>("getMetadata", { topics }, "retry").catch(() => undefined);
    const ids = new Map(answer?.topics.map(({ topic }) => [topic!.topic!.name, topic!.topic!.topicId]));
    const known = partitions.filter(({ topic }) => ids.has(topic));
    return known.map(({ topic, partition }) => ({ topic: { topicId: ids.get(topic) }, partition, epoch: 1 }));
  }

  // At most one JoinGroup is in flight.
  private joinOnce(waitMs: number, mode: Mode): Promise<void> {
    return (this.joining ??= this.join(waitMs, mode).finally(() => (this.joining = undefined)));
  }

  private async join(waitMs: number, mode: Mode): Promise<void> {
    const request = { held: this.partitions.all.map(({ ref }) => ref), maxWaitMs: this.joinAt === 0 ? 0 : Math.ceil(waitMs) };
    const { partitions: rows } = await this.membership.join<JoinGroupResponse>("joinGroup", request, mode);
    const byName = new Map(rows.map((row) => [nameOf({ topic: row.topic!.name, partition: row.partition }), row]));
    for (const held of this.partitions.all) {
      const row = byName.get(nameOf(held));
      if (row?.epoch === held.epoch && row.topic!.topicId === held.topicId) held.revoked = row.revoked;
      else this.lose(held);
    }
    await this.notify("onLost", this.lost.splice(0));
    const revoked = this.partitions.all.filter((held) => held.revoked);
    try {
      await this.notify("onRevoked", revoked);
    } finally {
      for (const held of revoked) this.partitions.remove(held);
    }
    const fresh = rows.filter((row) => !row.revoked).map((row) => new Held(row));
    const assigned = fresh.filter((held) => !this.partitions.find(held)).map((held) => this.partitions.add(held));
    this.joinAt = performance.now() + JOIN_EVERY_MS;
    this.joined = true;
    await this.notify("onAssigned", assigned);
    // The next JoinGroup releases them.
    if (rows.some((row) => row.revoked)) await this.join(0, mode);
  }

  private lose(held: Held): void {
    if (this.partitions.find(held) !== held) return;
    this.partitions.remove(held);
    this.lost.push(held);
    if (held.returned > held.committed) this.fenced = held;
    this.joinAt = 0;
  }

  private async notify(name: "onAssigned" | "onRevoked" | "onLost", partitions: Held[]): Promise<void> {
    if (partitions.length === 0) return;
    this.membership.setHandling(true);
    try {
      GeneratorError.check(name, await this.membership.options[name]?.(namesOf(partitions)));
    } catch (cause) {
      throw new CallbackError(name, { cause });
    } finally {
      this.membership.setHandling(false);
    }
  }

  // CommitOffsets is all or nothing, so it is repeated without each partition that turns out to be lost.
  private async commitUpTo(which: "returned" | "processed", mode: Mode): Promise<void> {
    let due = this.partitions.all.filter((held) => held[which] > held.committed).map((held) => ({ held, offset: held[which] }));
    while (due.length > 0) {
      const some = due.slice(0, PARTITIONS_MAX);
      try {
        const offsets = some.map(({ held, offset }) => ({ ...held.ref, offset }));
        await this.membership.call("commitOffsets", { ...this.membership.who(), offsets }, mode);
        for (const { held, offset } of some) if (offset > held.committed) held.committed = offset;
        due = due.slice(some.length);
      } catch (error) {
        const gone = lostBy(error, some.map(({ held }) => held));
        for (const held of gone) this.lose(held);
        due = due.filter(({ held }) => !gone.includes(held));
      }
    }
  }

  private async fetch(waitMs: number): Promise<void> {
    const { stopping } = this.membership;
    const unpaused = this.partitions.all.filter((held) => !held.paused);
    if (unpaused.length === 0) return pause(Math.min(waitMs, IDLE_MS), stopping);
    // The first partitions fill the response, so they take turns.
    const first = this.fetches++ % unpaused.length;
    const asked = [...unpaused.slice(first), ...unpaused.slice(0, first)].slice(0, PARTITIONS_MAX);
    const partitions = asked.map(({ topicId, partition, fetchOffset: offset, readSinceMs }) => {
      return { topic: { topicId }, partition, start: { offset }, readSinceMs };
    });
    const request = { partitions, maxWaitMs: Math.ceil(waitMs), receiveBytesMax: RECEIVE_BYTES_MAX };
    const answer = await this.membership.call<FetchResponse>("fetch", request, "poll");
    answer.partitions.forEach((fetched, i) => {
      const held = asked[i]!;
      if (held.fetchOffset !== partitions[i]!.start.offset) return; // a seek came meanwhile
      if (fetched.error) return this.recover(held, fetched);
      held.load(fetched);
      // Offsets whose records were compacted away count as processed, or the lag would never be 0.
      if (held.empty && held.returned === fetched.startOffset) held.returned = held.processed = held.fetchOffset;
    });
    if (!this.partitions.ready() && answer.partitions.some(({ error }) => error)) await pause(Math.min(waitMs, IDLE_MS), stopping);
  }

  // Recovers as the coordinator does for a polling member.
  private recover(held: Held, fetched: FetchedPartition): void {
    const error = fromBroker(fetched.error as BrokerError);
    const { topic, partition, fetchOffset: offset } = held;
    const goOn = (nextOffset: bigint, kind: PollNotice["kind"], message: string): void => {
      held.seek(nextOffset);
      this.membership.notice({ kind, topic, partition, offset, nextOffset, message, heldUntilMs: 0n });
    };
    if (error.reason === "OFFSET_OUT_OF_RANGE" && offset < fetched.logStartOffset) {
      const text = `the records from offset ${offset} were deleted; continuing at the log start offset ${fetched.logStartOffset}`;
      goOn(fetched.logStartOffset, "POLL_NOTICE_KIND_TRIMMED", text);
    } else if (error.reason === "OFFSET_OUT_OF_RANGE") {
      const text = `offset ${offset} is beyond the end of the log; continuing at the high watermark ${fetched.highWatermark}`;
      goOn(fetched.highWatermark, "POLL_NOTICE_KIND_LOG_CUT", text);
    } else if (error.reason === "READ_TOO_LONG") {
      goOn(offset, "POLL_NOTICE_KIND_READ_TOO_LONG", "tombstones were removed before the group read them (tombstone_retention_ms)");
    } else if (error.reason !== "TOPIC_NOT_FOUND" && !isTransient(error)) {
      throw error;
    }
  }
}

// The partitions that a failed commit shows to be lost. Throws the error if it is about something else.
function lostBy(error: unknown, committed: Held[]): Held[] {
  if (!(error instanceof FlotillaError) || !["FENCED", "TOPIC_NOT_FOUND", "CONSUMER_GROUP_NOT_FOUND"].includes(error.reason)) throw error;
  const { topic, topic_id: topicId = topic, partition } = error.metadata;
  const ofTopic = committed.filter((held) => held.topic === topic || held.topicId === topicId);
  const named = ofTopic.filter((held) => partition === undefined || String(held.partition) === partition);
  return named.length > 0 ? named : committed;
}
