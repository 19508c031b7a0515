// A worker of a work queue: it runs a handler for each job.
import { type Brokers, RECEIVE_BYTES_MAX } from "./brokers";
import { show } from "./codec";
import { FlotillaError, GeneratorError, invalid, textOf } from "./errors";
import type { Job as LeasedJob, Outcome } from "./generated";
import { type Job, jobNameOf, jobOf, outcomeOf, RejectError, RetryAfterError } from "./jobs";
import { Leases } from "./leases";
import { startOf } from "./records";
import { inTrace } from "./tracing";
import { commit, Transaction } from "./transaction";
import { atMost, warn } from "./waiting";

export interface WorkOptions {
  queue: string;
  /** Names, or prefixes followed by "*". */
  topics: string | readonly string[];
  /** How many handlers run at a time, 1 to 1,000. Default: 1. */
  parallel?: number;
  /**
   * How long after a worker's death its jobs are redelivered, 100 to 43,200,000 milliseconds. Leases are extended in the background, unless
   * a handler blocks the event loop. Default: 30,000.
   */
  leaseMs?: number;
  /** Where the queue starts in topics that are new to it. Default: "earliest". */
  start?: "earliest" | "latest" | Date;
  /** "key": one job of a key at a time, in the order of the log. An existing queue must have this order. */
  order?: "key" | "none";
  /** If this worker creates the queue: a job becomes a dead letter when this many attempts have failed. Default: 5. */
  deliveriesMax?: number;
  /** If this worker creates the queue: the delay before the first retry, which then doubles. Default: 1,000. */
  retryDelayMs?: number;
  /** If this worker creates the queue: the retry delay stops doubling at this. Default: 300,000. */
  retryDelayMsMax?: number;
  /** If this worker creates the queue: its dead-letter topic. Default: the queue's name followed by ".dead". */
  deadLetterTopic?: string;
  /** How long `client.close` waits for running handlers, milliseconds. Default: 30,000. */
  closeTimeoutMs?: number;
  /** Stops the worker. */
  signal?: AbortSignal;
}

/** Is awaited. The job is done when it has ended without an error. */
export type JobHandler = (job: Job) => unknown;

// The outcomes and extensions of all slots fit one call.
const PARALLEL_MAX = 1_000;
const ORDERS = { key: "QUEUE_ORDER_KEY", none: "QUEUE_ORDER_NONE" } as const;
const MISCONFIGURED_REASONS = [
  "TOPIC_NOT_FOUND",
  "PARTITION_NOT_FOUND",
  "TRANSACTIONS_DISABLED",
  "TOPIC_READ_ONLY",
  "TOPIC_IS_COPY",
  "PERMISSION_DENIED",
  "UNAUTHENTICATED",
];

/** @internal */
export async function work(brokers: Brokers, options: WorkOptions, handler: JobHandler): Promise<void> {
  const leases = leasesFor(brokers, options, handler);
  const stop = (): void => leases.stop();
  options.signal?.addEventListener("abort", stop);
  if (options.signal?.aborted) stop();
  const running = dispatch(leases, (leased) => serve(brokers, options.queue, handler, leased));
  const closable = {
    async close(): Promise<void> {
      stop();
      await atMost(Promise.allSettled([running]), options.closeTimeoutMs ?? 30_000);
    },
  };
  brokers.work.consumers.add(closable);
  try {
    await running;
  } finally {
    brokers.work.consumers.delete(closable);
    options.signal?.removeEventListener("abort", stop);
  }
}

function leasesFor(brokers: Brokers, options: WorkOptions, handler: JobHandler): Leases {
  const topics = [options?.topics].flat();
  if (typeof options?.queue !== "string" || topics.some((topic) => typeof topic !== "string") || typeof handler !== "function") {
    throw invalid('no queue, no topics or no handler; write client.work({ queue: "mailer", topics: ["mails"] }, handler)');
  }
  const { queue, parallel = 1, leaseMs = 30_000, order, deliveriesMax, retryDelayMs, retryDelayMsMax, deadLetterTopic } = options;
  checkRange("parallel", parallel, 1, PARALLEL_MAX);
  checkRange("leaseMs", leaseMs, 100, 43_200_000);
  if (order !== undefined && !Object.hasOwn(ORDERS, order)) throw invalid(`order is ${show(order)}; it has to be "key" or "none"`);
  brokers.throwIfClosing();
  const settings = { order: order && ORDERS[order], deliveriesMax, retryDelayMs, retryDelayMsMax, deadLetterTopic };
  const start = startOf(options.start);
  const request = { queue, topics, leaseMs, start, settings, receiveBytesMax: RECEIVE_BYTES_MAX, concurrent: parallel > 1 };
  return new Leases(brokers, request, parallel);
}

function checkRange(name: string, value: number, min: number, max: number): void {
  if (!Number.isInteger(value) || value < min || value > max) throw invalid(`${name} is ${show(value)}; it has to be ${min} to ${max}`);
}

async function dispatch(leases: Leases, run: (leased: LeasedJob) => Promise<Partial<Outcome> | undefined>): Promise<void> {
  const stopAndRelease = (error: unknown): Partial<Outcome> => {
    leases.fail(error);
    return { kind: "OUTCOME_KIND_RELEASE" };
  };
  while (!leases.stopped) {
    for (const leased of await leases.take()) void run(leased).catch(stopAndRelease).then((outcome) => leases.finish(leased, outcome));
  }
  await leases.close();
}

// No outcome: the job's transaction has taken its place. Throws only an error that is not the job's fault.
async function serve(brokers: Brokers, queue: string, handler: JobHandler, leased: LeasedJob): Promise<Partial<Outcome> | undefined> {
  let committing = false;
  try {
    const writes = await Transaction.collectWrites((transaction) => {
      const job = jobOf(leased, transaction);
      return inTrace(job, () => handler(job));
    });
    if (writes.length === 0) return { kind: "OUTCOME_KIND_DONE" };
    committing = true;
    const { committed } = await commit(brokers, { queue, receipts: [leased.receipt] }, writes);
    if (!committed) warn(`queue ${queue}: job ${jobNameOf(leased)} is stale, and its transaction was not committed`);
    return undefined;
  } catch (error) {
    if (error instanceof GeneratorError || (committing && isMisconfigured(error))) throw error;
    if (!(error instanceof RejectError || error instanceof RetryAfterError)) {
      warn(`queue ${queue}: attempt ${leased.attempt} of job ${jobNameOf(leased)} failed: ${textOf(error)}`);
    }
    return outcomeOf(error);
  }
}

// Whether a commit has failed because of its topic or the worker's credentials, so that the next job would fail too.
function isMisconfigured(error: unknown): boolean {
  if (!(error instanceof FlotillaError)) return false;
  return MISCONFIGURED_REASONS.includes(error.reason) || ["topic", "topic.name"].includes(error.metadata.field);
}
