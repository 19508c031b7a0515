// One member id in a group: its calls, its heartbeats and its log.
import { randomUUID } from "node:crypto";
import type { Attempts, Brokers } from "./brokers";
import type { ConsumeOptions } from "./consume_options";
import { type FlotillaError, isTransient } from "./errors";
import type { PollNotice } from "./generated";
import { startOf } from "./records";
import { outageTimeoutOf } from "./source";
import { WaitLog, warn } from "./waiting";

// How long a node may take to begin its answer, beyond the wait that the request asks for.
const ANSWER_TIMEOUT_MS = 5_000;
/** @internal */
export const LEAVE_TIMEOUT_MS = 5_000;

/**
 * How a call is made. "poll": one attempt that `stop` cancels; the next poll retries. "retry": until it is answered.
 * @internal
 */
export type Mode = "poll" | "retry";

/** @internal */
export class Membership {
  /** The coordinator may know this member. */
  joined = false;
  /** The session has expired: the buffered records are another member's. */
  expired = false;
  private readonly id = randomUUID();
  private readonly sessionMs: number;
  private readonly beats: NodeJS.Timeout;
  private readonly leaving = new AbortController();
  private leaveBy: number | undefined;
  private answers = 0; // to Poll and JoinGroup
  private heardAt = 0; // when the last call that renewed the session was sent
  private beatFailedAt = 0;
  private handlingSince: number | undefined;
  private beating: Promise<void> | undefined;
  private readonly told = new Set<string>();
  private readonly waitLog: WaitLog;

  constructor(
    readonly brokers: Brokers,
    private readonly topics: readonly string[],
    readonly options: ConsumeOptions,
    readonly stopping: AbortSignal,
  ) {
    this.sessionMs = options.sessionMs ?? 30_000;
    this.waitLog = new WaitLog(`group ${options.group}`);
    // Also while a poll is in flight: on a slow link its response can take longer than the session timeout.
    this.beats = setInterval(() => void this.beatAfter(this.sessionMs / 6), this.sessionMs / 3).unref();
  }

  /** How long the cluster may be unavailable. A member that has never reached it probably has a wrong address. */
  get outageTimeoutMs(): number {
    return this.answers === 0 ? this.brokers.timeoutMs : outageTimeoutOf(this.options);
  }

  /** Poll or JoinGroup. */
  async join<T extends { notices: PollNotice[] }>(name: "poll" | "joinGroup", fields: Request, mode: Mode): Promise<T> {
    const { instance, start } = this.options;
    const { rack } = this.brokers.nodes;
    const request = { ...this.who(), topics: this.topics, sessionMs: this.sessionMs, instance, rack, start: startOf(start), ...fields };
    const sentAt = performance.now();
    this.joined = true;
    try {
      const answer = await this.call<T>(name, request, mode);
      ++this.answers;
      this.heardAt = sentAt;
      this.expired = false;
      if (this.leaveBy === undefined) this.report(answer.notices);
      return answer;
    } catch (error) {
      const refused = !isTransient(error) || error.retry === "SAFE";
      if (this.answers === 0 && refused) this.joined = false;
      throw error;
    }
  }

  call<T>(name: string, request: Request, mode: Mode): Promise<T> {
    const attemptMs = (request.maxWaitMs ?? 0) + ANSWER_TIMEOUT_MS;
    let how: Omit<Attempts, "repeatable"> = { timeoutMs: this.outageTimeoutMs, attemptMs };
    if (this.leaveBy !== undefined) how = { timeoutMs: this.leaveBy - performance.now(), attemptMs: 2_000 };
    else if (mode === "poll") how = { timeoutMs: attemptMs, once: true, largeResponse: true, signal: this.stopping };
    return this.brokers.ask<T>(name, request, how);
  }

  who(): object {
    return { group: this.options.group, member: this.id };
  }

  /** The program has control from now on (true), or has given it back (false). A handler that hangs ends the heartbeats. */
  setHandling(handling: boolean): void {
    this.handlingSince = handling ? performance.now() : undefined;
  }

  /** Before the next buffered record. No timer runs while handlers keep the process busy, so a heartbeat may be overdue. */
  checkIn(): Promise<void> | undefined {
    const silentMs = this.handlingSince! - Math.max(this.heardAt, this.beatFailedAt);
    return silentMs > this.sessionMs / 3 ? this.beatAfter(0) : undefined;
  }

  notice(notice: PollNotice): void {
    if (this.options.onNotice) return this.options.onNotice(notice);
    if (notice.kind === "POLL_NOTICE_KIND_NOTHING_ASSIGNED" || this.told.has(notice.message)) return;
    this.told.add(notice.message);
    warn(`group ${this.options.group}: ${notice.topic ? `${notice.topic}/${notice.partition}: ` : ""}${notice.message}`);
  }

  /**
   * From now on all calls share a timeout of a few seconds. Uncommitted records are redelivered, at the latest after the session timeout.
   */
  hurry(): void {
    this.leaveBy = performance.now() + LEAVE_TIMEOUT_MS;
    this.waitLog.end();
  }

  /** A static member stays in the group until its session expires or its successor comes. */
  async leave(done?: Buffer): Promise<void> {
    clearInterval(this.beats);
    this.leaving.abort();
    if (this.joined && !this.options.instance) await this.call("leaveGroup", { ...this.who(), done }, "retry").catch(() => undefined);
  }

  private report(notices: PollNotice[]): void {
    const unassigned = notices.find(({ kind }) => kind === "POLL_NOTICE_KIND_NOTHING_ASSIGNED");
    if (unassigned) this.waitLog.waitingFor(`partitions: ${unassigned.message}`);
    else this.waitLog.end();
    for (const notice of notices) this.notice(notice);
  }

  private beatAfter(silentMs: number): Promise<void> | undefined {
    const now = performance.now();
    const hangs = now - (this.handlingSince ?? now) > (this.options.handlerTimeoutMs ?? 300_000);
    if (!this.joined || this.expired || hangs || this.leaving.signal.aborted || now - this.heardAt < silentMs) return undefined;
    return (this.beating ??= this.beat().finally(() => (this.beating = undefined)));
  }

  private async beat(): Promise<void> {
    const { answers } = this;
    const sentAt = performance.now();
    try {
      const how = { timeoutMs: this.sessionMs / 3, attemptMs: ANSWER_TIMEOUT_MS, signal: this.leaving.signal };
      await this.brokers.ask("heartbeat", this.who(), how);
      this.heardAt = Math.max(this.heardAt, sentAt);
    } catch (error) {
      const { reason } = error as FlotillaError;
      this.beatFailedAt = performance.now();
      // A poll that was answered meanwhile has begun a new session.
      if (answers === this.answers && (reason === "CONSUMER_GROUP_NOT_FOUND" || reason === "MEMBER_REPLACED")) this.expired = true;
    }
  }
}

interface Request {
  maxWaitMs?: number;
  [field: string]: unknown;
}
