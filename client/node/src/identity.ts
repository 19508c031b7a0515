// The bearer of each call: an API key, or a token that Login exchanges for an identity provider's JWT.
import { readFile } from "node:fs/promises";
import type { ConnectOptions } from "./brokers";
import { closedError, FlotillaError, invalid, type Retry, textOf } from "./errors";
import type { LoginResponse } from "./generated";
import { atMost, warn } from "./waiting";

const LOGIN_INTERVAL_MS_MIN = 250;
const RENEWAL_RETRY_MS = 1_000;
const TIMER_MS_MAX = 2 ** 31 - 1;

type ReadJwt = () => Promise<string>;

/**
 * The API key, which is empty without a credential, or the source of the JWT. From the options, or else from the environment.
 * @internal
 */
export function credentialOf(options: ConnectOptions): string | ReadJwt {
  const { tokenCallback } = options;
  let [key, path, variable] = [options.apiKey?.trim(), options.tokenFile, ""];
  if ((key ?? path ?? tokenCallback ?? undefined) === undefined) {
    key = process.env["FLOTILLA_API_KEY"]?.trim();
    variable = key ? "FLOTILLA_API_KEY" : "FLOTILLA_TOKEN_FILE";
    path = key ? undefined : process.env[variable];
  }
  const given = [key, path, tokenCallback].filter(Boolean).length;
  if (given === 0) return "";
  if (given > 1) throw invalid("give only one of apiKey, tokenFile and tokenCallback");
  if (options.ca === undefined) {
    const what = key ? "an API key (apiKey or FLOTILLA_API_KEY)" : "a token (tokenFile, tokenCallback or FLOTILLA_TOKEN_FILE)";
    throw invalid(`${what} is not sent without TLS; give ca`);
  }
  if (key && !/^[!-~]+$/.test(key)) throw invalid("the API key has a space or a character that is not ASCII; copy it again");
  // Errors name the path.
  if (path && /^\s*eyJ[\w-]+\.[\w-]+\./.test(path)) {
    throw invalid("tokenFile or FLOTILLA_TOKEN_FILE is a JWT; give the path of a file that contains it");
  }
  if (tokenCallback && typeof tokenCallback !== "function") throw invalid("tokenCallback is not a function; write () => jwt");
  if (variable && options.cert !== undefined) {
    const option = key ? "the key as apiKey" : "the path as tokenFile";
    warn(`${variable} takes precedence over the certificate; unset it, or pass ${option} if that is intended`);
  }
  return key || (() => (tokenCallback ? jwtOfCallback(tokenCallback) : jwtOfFile(path!)));
}

const unauthenticated = (message: string): FlotillaError => new FlotillaError("UNAUTHENTICATED", message);

async function jwtOfFile(path: string): Promise<string> {
  const text = await readFile(path, "utf8").catch((error: Error) => {
    throw unauthenticated(`the token file ${path} cannot be read: ${error.message}`);
  });
  return jwtIn(text, `the token file ${path}`);
}

async function jwtOfCallback(callback: () => unknown): Promise<string> {
  let text;
  try {
    text = await callback();
  } catch (error) {
    throw unauthenticated(`the token callback failed: ${textOf(error, String)}`);
  }
  if (typeof text !== "string") throw unauthenticated(`the token callback returned ${typeof text}; return the JWT as a string`);
  return jwtIn(text, "the result of the token callback");
}

function jwtIn(text: string, source: string): string {
  const jwt = text.trim(); // also drops a BOM
  if (jwt.includes("\0")) throw unauthenticated(`${source} is in UTF-16; save it as UTF-8`);
  if (jwt === "") throw unauthenticated(`${source} is empty`);
  if (/^[!-~]+$/.test(jwt)) return jwt;
  throw unauthenticated(`${source} has a space, a line break or a character that is not ASCII; it must be only the JWT`);
}

const causeOf = (error: FlotillaError): string => error.message.replace(`${error.reason}: `, "");

function withRetry(error: FlotillaError, retry: Retry): FlotillaError {
  return new FlotillaError(error.reason, causeOf(error), { retry, metadata: error.metadata, retryAfterMs: error.retryAfterMs });
}

/**
 * Logs in when a call has no valid token, and at half of a token's lifetime.
 * @internal
 */
export class Login {
  /** The last token. It may have expired. */
  current = "";
  /** The JWT of the last attempt. */
  jwt = "";
  private expiresAt = 0;
  private notBefore = 0;
  private timer: NodeJS.Timeout | undefined;
  private inFlight = false;
  private warned = false;
  private closed = false;
  private readonly waiters = new Set<(outcome: string | FlotillaError) => void>();

  /** `send` makes one attempt. */
  constructor(
    private readonly readJwt: ReadJwt,
    private readonly send: (request: { providerToken: string; renew: string }) => Promise<LoginResponse>,
  ) {}

  close(): void {
    this.closed = true;
    clearTimeout(this.timer);
    this.wake(closedError());
  }

  /** For a call. Without a valid token this waits for one attempt, and rejects with its error. */
  async token(timeoutMs: number, signal?: AbortSignal): Promise<string> {
    if (this.closed) throw closedError();
    if (performance.now() < this.expiresAt) return this.current;
    if (!this.inFlight && this.waiters.size === 0) this.schedule(0).ref();
    const { promise: ended, resolve: waiter } = Promise.withResolvers<string | FlotillaError>();
    this.waiters.add(waiter);
    const cancel = (): void => waiter(new FlotillaError("CANCELLED", "the call was cancelled during the login", { retry: "SAFE" }));
    signal?.addEventListener("abort", cancel);
    if (signal?.aborted) cancel();
    const outcome = await atMost(ended, timeoutMs);
    signal?.removeEventListener("abort", cancel);
    this.waiters.delete(waiter);
    if (typeof outcome === "string") return outcome;
    if (outcome === undefined) throw new FlotillaError("TIMED_OUT", "the login has not completed in time", { retry: "SAFE" });
    throw withRetry(outcome, outcome.retry === "NEVER" ? "NEVER" : "SAFE"); // the call itself was not sent
  }

  /** The error of a call that carried `token`. A rejected token is dropped, and the error gets the advice `retry`. */
  failed(token: string, error: FlotillaError, retry: Retry): FlotillaError {
    if (error.reason !== "UNAUTHENTICATED") return error;
    if (token === this.current) this.expiresAt = 0;
    return withRetry(error, retry);
  }

  private schedule(at: number): NodeJS.Timeout {
    clearTimeout(this.timer);
    const delayMs = Math.max(0, Math.max(at, this.notBefore) - performance.now());
    return (this.timer = setTimeout(() => void this.attempt(), Math.min(delayMs, TIMER_MS_MAX)).unref());
  }

  private async attempt(): Promise<void> {
    this.inFlight = true;
    try {
      this.jwt = await this.readJwt();
      const sentAt = performance.now();
      const { token, lifetimeMs } = await this.send({ providerToken: this.jwt, renew: sentAt < this.expiresAt ? this.current : "" });
      this.current = token;
      this.expiresAt = sentAt + Number(lifetimeMs);
      this.warned = false;
      this.endAttempt(token, sentAt + Number(lifetimeMs) / 2);
    } catch (failure) {
      const error = failure instanceof FlotillaError ? failure : new FlotillaError("INTERNAL", textOf(failure, String));
      const renewing = performance.now() < this.expiresAt && !this.closed;
      if (renewing && error.retry === "NEVER" && !this.warned) {
        this.warned = true;
        warn(`the token could not be renewed: ${causeOf(error)}`);
      }
      this.endAttempt(error, renewing ? performance.now() + RENEWAL_RETRY_MS : undefined);
    }
  }

  private endAttempt(outcome: string | FlotillaError, nextAt: number | undefined): void {
    this.inFlight = false;
    this.notBefore = performance.now() + Math.max(LOGIN_INTERVAL_MS_MIN, typeof outcome === "string" ? 0 : outcome.retryAfterMs);
    if (nextAt !== undefined && !this.closed) this.schedule(nextAt);
    this.wake(outcome);
  }

  private wake(outcome: string | FlotillaError): void {
    for (const waiter of this.waiters) waiter(outcome);
    this.waiters.clear();
  }
}
