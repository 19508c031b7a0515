// The jobs that a worker holds: taking them, extending their leases, and settling them.
import type { Brokers } from "./brokers";
import type { Input } from "./calls";
import { isTransient } from "./errors";
import type { Job, Outcome, OutcomeResult, SettleResponse, TakeRequest, TakeResponse } from "./generated";
import { jobNameOf } from "./jobs";
import { atMost, backoffMs, Outage, pause, warn } from "./waiting";

// A Take is never cancelled, because the jobs of a lost response wait for their leases to expire. So a stop takes up to this long.
const TAKE_WAIT_MS = 1_000;
// After this, a call is tried at another node: a frozen one must not make leases expire.
const ATTEMPT_MS = 5_000;

interface NamedOutcome {
  job: string;
  outcome: Partial<Outcome>;
}

// What one loop sleeps on.
class Alarm {
  ring = (): void => undefined;

  wait(): Promise<void> {
    return new Promise((resolve) => (this.ring = resolve));
  }
}

/**
 * One loop takes jobs. A background loop extends the leases, and sends the outcomes that no Take is about to carry.
 * @internal
 */
export class Leases {
  private readonly stopping = new AbortController();
  private readonly held = new Set<Job>();
  private readonly unsent: NamedOutcome[] = [];
  private readonly taker = new Alarm();
  private readonly settler = new Alarm();
  private readonly outage: Outage;
  private readonly settled: Promise<void>;
  private notices: string[] = [];
  private extendAt = 0;
  // A suspect waits no longer for the running jobs, so that a long job does not idle the other slots.
  private drainUntil = 0;
  private connected = false;
  private taking = false;
  private hasSuspect = false;
  private closed = false;
  private failure: { error: unknown } | undefined;

  /** `request`: what all Takes have in common. */
  constructor(
    private readonly brokers: Brokers,
    private readonly request: Input<TakeRequest> & { queue: string; leaseMs: number },
    private readonly slots: number,
  ) {
    this.outage = new Outage(`queue ${request.queue}`);
    this.settled = this.settleUntilClosed().catch((error) => this.fail(error));
  }

  get stopped(): boolean {
    return this.stopping.signal.aborted;
  }

  stop(): void {
    this.stopping.abort();
    this.changed();
  }

  /** Stops. `close` throws the first failure. */
  fail(error: unknown): void {
    this.failure ??= { error };
    this.stop();
  }

  /** Waits for a free slot, and makes one attempt. Returns jobs that may start now; each must be finished. */
  async take(): Promise<Job[]> {
    while (!this.stopped && !this.mayTake) await this.taker.wait();
    if (this.stopped) return [];
    this.taking = true;
    const jobs = await this.callTake().catch((error) => {
      this.fail(error);
      return [];
    });
    if (this.held.size === 0) this.extendAt = performance.now() + this.request.leaseMs / 3;
    for (const job of jobs) this.held.add(job);
    this.taking = false;
    this.hasSuspect = jobs.some((job) => job.suspect);
    this.changed();
    if (!this.hasSuspect && jobs.length > 0) this.drainUntil = performance.now() + this.request.leaseMs / 3;
    while (!this.stopped && this.hasSuspect && this.held.size > jobs.length && performance.now() < this.drainUntil) {
      await atMost(this.taker.wait(), this.drainUntil - performance.now());
    }
    if (!this.stopped) return jobs;
    for (const job of jobs) this.finish(job, { kind: "OUTCOME_KIND_RELEASE" });
    return [];
  }

  /** No outcome: a transaction has settled the job. */
  finish(job: Job, outcome: Partial<Outcome> | undefined): void {
    this.held.delete(job);
    if (job.suspect) this.hasSuspect = false;
    if (outcome) this.unsent.push({ job: jobNameOf(job), outcome: { ...outcome, receipt: job.receipt } });
    this.changed();
  }

  /** Waits until all jobs are finished and, within the client's timeout, settled. Throws what has stopped the worker. */
  async close(): Promise<void> {
    this.closed = true;
    this.stop();
    this.outage.end();
    await this.settled;
    if (this.failure) throw this.failure.error;
  }

  private get mayTake(): boolean {
    return !this.stopped && !this.taking && !this.hasSuspect && this.held.size < this.slots;
  }

  private changed(): void {
    this.taker.ring();
    this.settler.ring();
  }

  private async callTake(): Promise<Job[]> {
    const sent = this.unsent.splice(0);
    const fields = { maxJobs: this.slots - this.held.size, maxWaitMs: TAKE_WAIT_MS, outcomes: sent.map(({ outcome }) => outcome) };
    const how = { timeoutMs: TAKE_WAIT_MS + ATTEMPT_MS, once: true, largeResponse: true };
    let response: TakeResponse;
    try {
      response = await this.brokers.ask<TakeResponse>("take", { ...this.request, ...fields, existingOnly: this.connected }, how);
    } catch (error) {
      this.unsent.push(...sent);
      this.changed();
      this.outage.failed(error, this.connected ? Infinity : this.brokers.timeoutMs);
      await this.outage.due(Infinity, this.stopping.signal);
      return [];
    }
    this.connected = true;
    this.outage.end();
    this.report(sent, response.results);
    const logged = this.notices;
    this.notices = response.notices.map(({ message }) => message);
    for (const message of this.notices) if (!logged.includes(message)) warn(`queue ${this.request.queue}: ${message}`);
    return response.jobs;
  }

  private async settleUntilClosed(): Promise<void> {
    for (let failures = 0; !this.closed || this.held.size > 0; ) {
      const began = performance.now();
      const leftMs = this.held.size > 0 ? this.extendAt - began : Infinity;
      if (leftMs > 0 && (this.unsent.length === 0 || this.mayTake)) {
        await atMost(this.settler.wait(), leftMs);
        continue;
      }
      const sent = this.unsent.splice(0);
      try {
        await this.settle(sent, leftMs > 0 ? [] : [...this.held], { timeoutMs: ATTEMPT_MS, once: true });
        failures = 0;
      } catch (error) {
        if (isTransient(error)) {
          this.unsent.push(...sent);
          await pause(backoffMs(error, failures++));
          continue;
        }
        this.fail(error);
      }
      if (leftMs <= 0) this.extendAt = began + this.request.leaseMs / 3;
    }
    if (this.unsent.length > 0) await this.settle(this.unsent, [], { timeoutMs: this.brokers.timeoutMs, attemptMs: ATTEMPT_MS });
  }

  private async settle(sent: NamedOutcome[], extended: Job[], how: Parameters<Brokers["ask"]>[2]): Promise<void> {
    const { queue, leaseMs } = this.request;
    const extensions = extended.map(({ receipt }) => ({ receipt, kind: "OUTCOME_KIND_EXTEND", leaseMs }));
    const outcomes = [...sent.map(({ outcome }) => outcome), ...extensions];
    this.report(sent, (await this.brokers.ask<SettleResponse>("settle", { queue, outcomes }, how)).results);
  }

  // A stale extension is not logged: the job may have finished meanwhile, and otherwise its outcome is logged.
  private report(sent: NamedOutcome[], results: OutcomeResult[]): void {
    for (const { job } of sent.filter((_, i) => results[i] === "OUTCOME_RESULT_STALE")) {
      warn(`queue ${this.request.queue}: the outcome of job ${job} is stale; the job may run again`);
    }
  }
}
