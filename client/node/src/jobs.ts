// The jobs of a work queue: what a handler receives and throws, and the header that delays a job.
import { inspect } from "node:util";
import { show } from "./codec";
import { invalid, textOf } from "./errors";
import type { Job as LeasedJob, Outcome } from "./generated";
import { consumed, type ConsumedRecord, nameOf } from "./records";
import type { Transaction } from "./transaction";

const DELAY_MS_MAX = 30 * 24 * 3_600_000;
// A dead letter keeps no more of an error.
const ERROR_BYTES_MAX = 1024;

/** A record that a work queue has leased to this worker. */
export interface Job extends ConsumedRecord {
  /** From 1. */
  delivery: number;
  /** From 1 to the queue's `deliveriesMax`. */
  attempt: number;
  /** An earlier lease expired, so this may be a poison record. No other job starts while it runs. */
  suspect: boolean;
  /** The job was a dead letter. */
  redriven: boolean;
  /** Its records are committed together with the job, when the handler has ended without an error. */
  transaction: Transaction;
}

/** Thrown by a handler: the job can never succeed, and becomes a dead letter at once. */
export class RejectError extends Error {
  override name = "RejectError";
}

/** Thrown by a handler: the attempt has failed, and the next one is after this delay, at most 30 days. */
export class RetryAfterError extends Error {
  override name = "RetryAfterError";
  readonly delayMs: number;

  constructor(delayMs: number, message = "the handler asked for a retry") {
    super(message);
    if (typeof delayMs !== "number" || Number.isNaN(delayMs)) throw invalid(`the delay is ${show(delayMs)}; it has to be milliseconds`);
    this.delayMs = Math.round(Math.min(Math.max(delayMs, 0), DELAY_MS_MAX));
  }
}

/** The header with which queues deliver a record no earlier than this: `producer.send({ value, headers: notBefore(noon) })`. */
export function notBefore(time: Date): { "flotilla-not-before": string } {
  if (!(time instanceof Date) || Number.isNaN(time.getTime())) throw invalid(`the time is ${show(time)}; it has to be a valid Date`);
  return { "flotilla-not-before": String(Math.max(0, time.getTime())) };
}

/** As `notBefore`, counted from now. */
export function delay(ms: number): { "flotilla-not-before": string } {
  if (!Number.isFinite(ms)) throw invalid(`the delay is ${show(ms)}; it has to be milliseconds`);
  return notBefore(new Date(Date.now() + Math.ceil(ms)));
}

/** @internal */
export function jobOf(leased: LeasedJob, transaction: Transaction): Job {
  const { delivery, attempt, suspect, redriven } = leased;
  return { ...consumed(leased, leased, leased.offset, leased.appendTimestampMs), delivery, attempt, suspect, redriven, transaction };
}

/** @internal */
export const jobNameOf = (leased: LeasedJob): string => `${nameOf(leased)}@${leased.offset}`;

/**
 * Of a failed attempt, without the receipt.
 * @internal
 */
export function outcomeOf(thrown: unknown): Partial<Outcome> {
  // Through bytes, so that no half of a surrogate pair remains.
  const error = Buffer.from(textOf(thrown, messageOf)).toString("utf8", 0, ERROR_BYTES_MAX);
  if (thrown instanceof RejectError) return { kind: "OUTCOME_KIND_REJECT", error };
  const kind = "OUTCOME_KIND_RETRY";
  return thrown instanceof RetryAfterError ? { kind, delayMs: BigInt(thrown.delayMs), error } : { kind, error };
}

function messageOf(thrown: unknown): string {
  if (thrown instanceof RejectError || thrown instanceof RetryAfterError) return String(thrown.message);
  return thrown instanceof Error || typeof thrown === "string" ? String(thrown) : inspect(thrown);
}
