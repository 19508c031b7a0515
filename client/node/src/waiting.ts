// Waiting with a timeout, backoff, and logging of long waits.
import { setTimeout as sleep } from "node:timers/promises";
import { type FlotillaError, isTransient } from "./errors";

const LOG_AFTER_MS = 3_000;

/** Writes to the process's warnings, which Node prints on the standard error. */
export function warn(message: string): void {
  process.emitWarning(message, "FlotillaWarning");
}

/** The promise's result, or undefined after the timeout. */
export async function atMost<T>(promise: Promise<T>, timeoutMs: number): Promise<T | undefined> {
  if (timeoutMs >= 2 ** 31) return promise;
  let timer: NodeJS.Timeout | undefined;
  try {
    return await Promise.race([promise, new Promise<undefined>((resolve) => (timer = setTimeout(resolve, timeoutMs, undefined)))]);
  } finally {
    clearTimeout(timer);
  }
}

/** Sleeps, and returns early when the signal is aborted. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return sleep(ms, undefined, signal ? { signal } : {}).catch(() => undefined);
}

/** Jitter, so that the clients of a failed broker do not all retry at once. */
export function backoffMs(error: FlotillaError, failures: number): number {
  return Math.max(error.retryAfterMs, Math.min(1000, 25 * 2 ** failures) * (0.5 + Math.random() / 2));
}

/** Logs one warning for each wait that lasts. */
export class WaitLog {
  private timer: NodeJS.Timeout | undefined;
  private what = "";

  constructor(private readonly who: string) {}

  waitingFor(what: string): void {
    this.what = what;
    this.timer ??= setTimeout(() => warn(`${this.who}: waiting for ${this.what}`), LOG_AFTER_MS).unref();
  }

  end(): void {
    clearTimeout(this.timer);
    this.timer = undefined;
  }
}

/** Retries across polls: each poll keeps its own timeout, and the error is thrown once the cluster has been unavailable for too long. */
export class Outage {
  private readonly log: WaitLog;
  private since = 0;
  private failures = 0;
  private retryAt = 0;

  constructor(who: string) {
    this.log = new WaitLog(who);
  }

  /** Waits out the backoff for at most `waitMs`. False: the next attempt is not due yet. */
  async due(waitMs: number, signal: AbortSignal): Promise<boolean> {
    const leftMs = this.retryAt - performance.now();
    if (leftMs > 0) await pause(Math.min(leftMs, waitMs), signal);
    return leftMs <= waitMs && !signal.aborted;
  }

  /** Throws the error unless it is transient and the outage is shorter than `timeoutMs`. */
  failed(error: unknown, timeoutMs: number): void {
    const now = performance.now();
    if (this.failures === 0) this.since = now;
    if (!isTransient(error) || now - this.since >= timeoutMs) {
      this.end();
      throw error;
    }
    this.log.waitingFor(`the cluster: ${error.message}`);
    this.retryAt = now + backoffMs(error, this.failures++);
  }

  end(): void {
    this.failures = 0;
    this.log.end();
  }
}
