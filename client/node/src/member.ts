// A member of a group. It uses Poll, the only call that counts lost deliveries, until the program needs to know its partitions. From then
// on it is a self-fetching member with the same member id. The records of Poll pass through the coordinator, so a member with a rack is
// self-fetching from the start, unless it is transactional.
//
// The records of a Poll are committed as a whole, by the token that the next Poll carries.
import { type Brokers, RECEIVE_BYTES_MAX } from "./brokers";
import type { ConsumeOptions } from "./consume_options";
import { CallbackError, Fetcher, type Progress } from "./fetcher";
import type { PollResponse } from "./generated";
import { LEAVE_TIMEOUT_MS, Membership, type Mode } from "./membership";
import { consumed, type ConsumedRecord, nameOf, namesOf, type TopicPartition } from "./records";
import { type Feed, maxRecordsOf } from "./source";
import { atMost, Outage } from "./waiting";

const POLL_WAIT_MS = 5_000;

/** @internal */
export class Member implements Feed {
  readonly atEnd = false;
  private readonly membership: Membership;
  private readonly outage: Outage;
  private fetcher: Fetcher | undefined;
  private switching: Promise<Fetcher> | undefined;
  private polling: Promise<void> | undefined;
  private done: Buffer = Buffer.alloc(0); // the token of the last response that was processed as a whole
  private token: Buffer = this.done; // of the current response
  private records: ConsumedRecord[] = [];
  private returnedCount = 0;
  private processedCount = 0;
  private responseLost = false; // the coordinator may count records as delivered that never arrived

  constructor(
    brokers: Brokers,
    topics: readonly string[],
    private readonly options: ConsumeOptions,
    private readonly stopping: AbortSignal,
    private readonly transactional?: true, // only TransactionService.Commit commits offsets
  ) {
    this.membership = new Membership(brokers, topics, options, stopping);
    this.outage = new Outage(`group ${options.group}`);
    const { autoCommit = true, onAssigned, onRevoked, onLost } = options;
    const selfFetching = !autoCommit || onAssigned || onRevoked || onLost || brokers.nodes.rack;
    if (!transactional && selfFetching) this.fetcher = new Fetcher(this.membership);
  }

  take(): ConsumedRecord | undefined {
    if (this.membership.expired) return undefined;
    if (this.fetcher) return this.fetcher.take();
    return this.switching || this.returnedCount === this.records.length ? undefined : this.records[this.returnedCount++];
  }

  processed(): Promise<void> | undefined {
    if (this.fetcher) {
      this.fetcher.processed();
    } else {
      this.processedCount = this.returnedCount;
      if (this.processedCount === this.records.length) this.done = this.token;
    }
    const buffered = this.fetcher ? this.fetcher.partitions.ready() : this.returnedCount < this.records.length;
    this.membership.setHandling(true);
    return buffered && !this.stopping.aborted ? this.membership.checkIn() : undefined;
  }

  async fill(waitMs: number): Promise<void> {
    this.membership.setHandling(false);
    try {
      if (!(await this.outage.due(waitMs, this.stopping))) return;
      // Whoever began the switch gets its error.
      if (this.switching) return await this.switching.then(ignore, ignore);
      await (this.fetcher ? this.fetcher.fill(waitMs) : (this.polling = this.poll(waitMs)));
      this.outage.end();
    } catch (error) {
      if (error instanceof CallbackError) throw error.cause;
      if (!this.stopping.aborted) this.outage.failed(error, this.membership.outageTimeoutMs);
    } finally {
      this.membership.setHandling(true);
    }
  }

  async commit(): Promise<void> {
    if (!this.fetcher && !this.membership.joined) return;
    await (this.fetcher ?? (await this.selfFetching())).commit();
  }

  /** The fields of a CommitRequest for the offsets of the current response. */
  commitFields(): object {
    return { ...this.membership.who(), done: this.token };
  }

  async seek(partition: TopicPartition, offset: bigint): Promise<void> {
    (await this.assigned()).get(partition).seek(offset);
  }

  async setPaused(which: readonly TopicPartition[], paused: boolean): Promise<void> {
    const partitions = await this.assigned();
    for (const partition of which.map((one) => partitions.get(one))) partition.paused = paused;
  }

  async assignment(): Promise<TopicPartition[]> {
    return namesOf((await this.assigned()).all);
  }

  async leave(forced: boolean): Promise<void> {
    const { membership } = this;
    this.outage.end();
    membership.hurry();
    try {
      // A token stands for a whole response, so only a self-fetching member can commit a part of one.
      const partly = this.processedCount > 0 && this.processedCount < this.records.length && !membership.expired;
      if (!this.fetcher && (partly || this.switching)) await atMost(this.selfFetching().catch(ignore), LEAVE_TIMEOUT_MS);
      if (this.fetcher) await this.fetcher.leave(forced);
      else if (membership.joined) await this.returnRecords().catch(ignore);
    } finally {
      await membership.leave(this.done);
    }
  }

  private async poll(waitMs: number): Promise<void> {
    // The first Poll does not wait, so that a member without partitions learns of it at once.
    const maxWaitMs = this.token.length === 0 ? 0 : Math.ceil(Math.min(waitMs, POLL_WAIT_MS));
    const request = { done: this.done, maxWaitMs, maxRecords: maxRecordsOf(this.options), receiveBytesMax: RECEIVE_BYTES_MAX };
    this.responseLost = true;
    const { token, records } = await this.callPoll(request, "poll");
    this.responseLost = false;
    this.token = token;
    if (records.length === 0) this.done = token;
    this.records = records.map((record) => consumed(record, record, record.offset, record.appendTimestampMs, record.lostDeliveries));
    this.returnedCount = this.processedCount = 0;
  }

  // Commits `done`, and takes back the delivery of what was not processed: those records were not lost with a worker that died.
  private async returnRecords(): Promise<void> {
    const delivered = this.responseLost || this.processedCount < this.records.length;
    if (!this.options.instance && (!delivered || this.membership.expired)) return;
    this.done = (await this.callPoll({ done: this.done, paused: true, maxWaitMs: 0 }, "retry")).token;
  }

  private callPoll(fields: object, mode: Mode): Promise<PollResponse> {
    return this.membership.join<PollResponse>("poll", { ...fields, transactional: this.transactional }, mode);
  }

  private async assigned(): Promise<Fetcher["partitions"]> {
    const fetcher = this.fetcher ?? (await this.selfFetching());
    await fetcher.ensureJoined();
    return fetcher.partitions;
  }

  private selfFetching(): Promise<Fetcher> {
    return (this.switching ??= this.switchToFetcher().finally(() => (this.switching = undefined)));
  }

  private async switchToFetcher(): Promise<Fetcher> {
    await this.polling?.catch(ignore);
    const fetcher = new Fetcher(this.membership);
    await fetcher.takeOver(() => this.progress());
    this.records = [];
    this.returnedCount = this.processedCount = 0;
    return (this.fetcher = fetcher);
  }

  private progress(): Progress[] {
    const found = new Map<string, Progress>();
    this.records.slice(0, this.returnedCount).forEach(({ topic, partition, offset }, i) => {
      const name = nameOf({ topic, partition });
      const processed = i < this.processedCount ? offset + 1n : (found.get(name)?.processed ?? 0n);
      found.set(name, { topic, partition, returned: offset + 1n, processed });
    });
    return [...found.values()];
  }
}

const ignore = (): void => undefined;
