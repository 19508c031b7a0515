// Calls and streams with their retries. Any node serves any call, so another one is asked after a transient error.
import * as grpc from "@grpc/grpc-js";
import { readFileSync } from "node:fs";
import { isIPv6 } from "node:net";
import { decode, encode, type Method, methodNamed, show, typeNamed } from "./codec";
import { type BrokerError, closedError, FlotillaError, fromBroker, invalid, isTransient, type Retry } from "./errors";
import type { LoginResponse } from "./generated";
import { credentialOf, Login } from "./identity";
import { Endpoint, Nodes, stateOf } from "./nodes";
import { backoffMs, pause } from "./waiting";

export interface ConnectOptions {
  /** The authority's certificate, and TLS with it: the path of a file, or PEM text. */
  ca?: string | Buffer;
  /** This client's certificate, where brokers ask for one. As `ca`. */
  cert?: string | Buffer;
  /** Its private key. As `ca`. */
  key?: string | Buffer;
  /** The name that brokers' certificates carry. Default: "flotilla.internal", as `flotilla cert` makes them. */
  tlsName?: string;
  /**
   * Sent with every call. Empty: none. Give at most one of `apiKey`, `tokenFile` and `tokenCallback`. Each needs `ca`. The default is the
   * variable FLOTILLA_API_KEY, or else FLOTILLA_TOKEN_FILE.
   */
  apiKey?: string;
  /** The path of a file with an identity provider's JWT. It is read for each login and renewal. Empty: none. */
  tokenFile?: string;
  /** Returns an identity provider's JWT. It is called for each login and renewal. */
  tokenCallback?: () => string | Promise<string>;
  /** How long a call may take with all its attempts, milliseconds. Default: 30,000. */
  timeoutMs?: number;
  /** This client's rack, as in node.rack. Consumers and readers fetch from a node in it. Default: FLOTILLA_RACK. Empty: none. */
  rack?: string;
}

/**
 * How to make a call.
 * @internal
 */
export interface Attempts {
  timeoutMs: number;
  /** Of one attempt. A node that does not answer in this time is left for the next one. */
  attemptMs?: number;
  /** The call is idempotent. */
  repeatable: boolean;
  /** The caller does its own retries. */
  once?: boolean;
  /** The timeouts end when the response begins: on a slow link a large one takes long. */
  largeResponse?: boolean;
  signal?: AbortSignal | undefined;
  /** Called for each attempt that will be retried. */
  onRetry?: (error: FlotillaError) => void;
}

const PORT = 9650;
// Brokers allow a ping each 10 seconds. A dead connection is closed after 14.
const PING_EVERY_MS = 10_000;
const PING_TIMEOUT_MS = 4_000;
// The kernel of a frozen node still accepts connections, and pings begin only after the handshake.
const CONNECT_TIMEOUT_MS = 5_000;
// Of one attempt, after which another node is tried.
const ATTEMPT_MS = 10_000;
const LOGIN_TIMEOUT_MS = 5_000;
// The reasons of errors that no node has sent.
const NO_ANSWER = new Set(["UNREACHABLE", "CONNECTION_LOST", "TIMED_OUT"]);
// These calls prefer a node in the client's rack.
const READS = new Set(["fetch", "subscribe"]);
/**
 * Records of up to 32 MiB, and their framing.
 * @internal
 */
export const RECEIVE_BYTES_MAX = 36 << 20;
const same = (bytes: Buffer): Buffer => bytes;

/** @internal */
export function parseAddresses(addresses: string | readonly string[]): string[] {
  const given = typeof addresses === "string" ? [addresses] : [...addresses];
  const list = given.flatMap((some) => String(some).split(/[\s,;]+/)).filter(Boolean);
  if (list.length === 0) throw invalid('no broker address is given; write connect("HOST:PORT,HOST:PORT")');
  return [...new Set(list.map(parseAddress))];
}

function parseAddress(address: string): string {
  if (isIPv6(address)) return `[${address}]:${PORT}`;
  if (/^[1-9]\d{0,4}$/.test(address)) {
    throw invalid(`'${address}' is not a valid broker address: the host is missing; write HOST:${address}`);
  }
  const parts = /^(\[[^\]/]+\]|[^:/[\]]+)(?::(\d{1,5}))?$/.exec(address);
  const port = Number(parts?.[2] ?? PORT);
  if (!parts || port < 1 || port > 65535) {
    throw invalid(`'${address}' is not a valid broker address; write HOST:PORT, without http:// or a path`);
  }
  return `${parts[1]}:${port}`;
}

function readPem(what: string, given: string | Buffer | undefined): Buffer | null {
  if (given === undefined) return null;
  if (given.includes("-----BEGIN ")) return Buffer.from(given);
  try {
    const content = readFileSync(given);
    if (content.includes("-----BEGIN ")) return content;
  } catch (error) {
    throw invalid(`${what} cannot be read: ${(error as Error).message}`);
  }
  throw invalid(`${what} is no PEM text: ${given}`);
}

function credentialsOf(options: ConnectOptions): grpc.ChannelCredentials {
  const [ca, cert, key] = [readPem("ca", options.ca), readPem("cert", options.cert), readPem("key", options.key)];
  if (!ca) {
    if (cert || key || options.tlsName) throw invalid("TLS needs ca, the certificate of the authority that signed those of the brokers");
    return grpc.credentials.createInsecure();
  }
  if (!cert !== !key) throw invalid(`${cert ? "cert" : "key"} is given without ${cert ? "key" : "cert"}; they belong together`);
  try {
    return grpc.credentials.createSsl(ca, key, cert);
  } catch (error) {
    throw invalid(`ca, cert and key cannot be used: ${(error as Error).message}`);
  }
}

function rackOf({ rack }: ConnectOptions): string {
  const name = rack ?? process.env["FLOTILLA_RACK"]?.trim() ?? "";
  if (typeof name === "string" && /^[\w.-]{0,249}$/.test(name)) return name;
  throw invalid(`${show(name)} is not a valid rack (rack or FLOTILLA_RACK); use at most 249 letters, digits, '.', '_', '-'`);
}

function metadataOf(bearer: string, rack: string): grpc.Metadata {
  const metadata = new grpc.Metadata();
  if (rack !== "") metadata.set("flotilla-rack", rack);
  if (bearer !== "") metadata.set("authorization", `Bearer ${bearer}`);
  return metadata;
}

function errorOf(failure: grpc.ServiceError, address: string): FlotillaError {
  const trailer = failure.metadata?.get("flotilla-error-bin")[0];
  if (Buffer.isBuffer(trailer)) return fromBroker(decode<BrokerError>(typeNamed("Error"), trailer));
  const make = (reason: string, retry: Retry, text: string): FlotillaError => new FlotillaError(reason, `${address}: ${text}`, { retry });
  const details = failure.details ?? failure.message;
  switch (failure.code) {
    case grpc.status.UNAVAILABLE:
      // gRPC has one code for both; that nothing was sent is known only where there was no connection to send it on.
      return /^No connection established|^Name resolution failed/.test(details)
        ? make("UNREACHABLE", "SAFE", `cannot connect (${details})`)
        : make("CONNECTION_LOST", "IF_IDEMPOTENT", `the connection broke (${details})`);
    case grpc.status.DEADLINE_EXCEEDED:
      return timedOut(address);
    case grpc.status.UNIMPLEMENTED:
      return make("UNSUPPORTED", "NEVER", `no such call there; is this the client port of a broker? ${details}`);
    case grpc.status.INVALID_ARGUMENT:
    case grpc.status.UNAUTHENTICATED:
    case grpc.status.PERMISSION_DENIED:
      return make(grpc.status[failure.code], "NEVER", details);
    default:
      return make(grpc.status[failure.code] ?? "UNKNOWN", "IF_IDEMPOTENT", details);
  }
}

/** Background work that is shut down cleanly when the client is closed. */
export interface Work {
  close(): Promise<void>;
}

/** @internal */
export class Brokers {
  readonly timeoutMs: number;
  /** The retry policy of an idempotent call that needs none of its own. */
  readonly attempts: Attempts;
  /** Closed in this order: a handler may still send, and records may be written under a lock. */
  readonly work = { consumers: new Set<Work>(), producers: new Set<Work>(), locks: new Set<Work>() };
  readonly nodes: Nodes;
  private readonly apiKey: string = "";
  private readonly login: Login | undefined;
  private closing: Promise<void> | undefined;
  private closed = false;

  constructor(addresses: string | readonly string[], options: ConnectOptions) {
    this.timeoutMs = options.timeoutMs ?? 30_000;
    this.attempts = { timeoutMs: this.timeoutMs, attemptMs: ATTEMPT_MS, repeatable: true };
    const bootstrap = parseAddresses(addresses);
    const rack = rackOf(options);
    const credentials = credentialsOf(options);
    const credential = credentialOf(options);
    if (typeof credential === "string") this.apiKey = credential;
    else this.login = new Login(credential, (request) => this.logIn(request));
    const tlsName = options.tlsName ?? "flotilla.internal";
    const channelOptions = {
      "grpc.keepalive_time_ms": PING_EVERY_MS,
      "grpc.keepalive_timeout_ms": PING_TIMEOUT_MS,
      "grpc.max_receive_message_length": RECEIVE_BYTES_MAX,
      // A broker that is back, perhaps at another address, is used at once.
      "grpc.initial_reconnect_backoff_ms": 100,
      "grpc.max_reconnect_backoff_ms": 1000,
      "grpc.dns_min_time_between_resolutions_ms": 1000,
      "grpc.service_config_disable_resolution": 1,
      "grpc.enable_http_proxy": 0,
      "grpc.use_local_subchannel_pool": 1,
      ...(options.ca === undefined ? {} : { "grpc.ssl_target_name_override": tlsName, "grpc.default_authority": tlsName }),
    };
    this.nodes = new Nodes(bootstrap, rack, {
      open: (address) => new Endpoint(address, new grpc.Client(`dns:${address}`, credentials, channelOptions)),
      call: (endpoint, name, request, timeoutMs, signal) => this.probe(endpoint, name, request, timeoutMs, signal),
    });
  }

  close(): Promise<void> {
    return (this.closing ??= this.closeInOrder());
  }

  throwIfClosing(): void {
    if (this.closing) throw closedError();
  }

  /** `call` for a request that is safe to repeat, with plain objects. `check` may throw as `read` does there. */
  ask<T>(name: string, request: object, how: Omit<Attempts, "repeatable">, check?: (answer: T) => void): Promise<T> {
    const method = methodNamed(name);
    return this.call(method, encode(method.request, request), { ...how, repeatable: true }, (bytes) => {
      const answer = decode<T>(method.response, bytes);
      check?.(answer);
      return answer;
    });
  }

  /**
   * Retries until there is a response, the timeout expires, or the error is permanent. `read` may throw a FlotillaError that it finds in a
   * response: that counts as a failed attempt.
   */
  async call<T>(method: Method, request: Buffer, how: Attempts, read: (answer: Buffer) => T): Promise<T> {
    const until = performance.now() + how.timeoutMs;
    const attemptMs = (): number => Math.min(until - performance.now(), how.attemptMs ?? Infinity);
    let said: FlotillaError | undefined; // before the last attempt
    for (let failures = 0; ; ++failures) {
      let bearer = this.apiKey;
      let endpoint: Endpoint | undefined; // undefined: the call was not sent
      try {
        if (this.login) bearer = await this.login.token(attemptMs(), how.signal);
        if (READS.has(method.name)) await this.nodes.searchRack();
        if (this.nodes.failover) await this.nodes.failover;
        if (this.closed) throw closedError();
        endpoint = this.endpointFor(method);
        const answer = read(await this.attempt(endpoint, method, request, bearer, attemptMs(), how));
        this.nodes.succeeded(endpoint);
        return answer;
      } catch (failure) {
        if (!(failure instanceof FlotillaError)) throw failure;
        const error = endpoint && this.login ? this.login.failed(bearer, failure, "SAFE") : failure;
        const again = isTransient(error) && (error.retry === "SAFE" || how.repeatable) && !how.once;
        const pauseMs = backoffMs(error, failures);
        if (endpoint && !how.signal?.aborted) this.failed(endpoint, error);
        if (!again || this.closed || how.signal?.aborted || performance.now() + pauseMs >= until) {
          const last = this.withWhatWasSaid(error, said);
          Error.captureStackTrace(last); // of the caller, not of gRPC's callback
          throw last;
        }
        if (error.reason !== "TIMED_OUT") said = error;
        how.onRetry?.(error);
        await pause(pauseMs, how.signal);
      }
    }
  }

  /**
   * A stream to one broker. Whoever wants to go on after an error opens another one. A signal that is aborted with a FlotillaError says
   * that the broker has failed.
   */
  async *stream(method: Method, requests: Iterable<Buffer> | AsyncIterable<Buffer>, signal?: AbortSignal): AsyncGenerator<Buffer, void> {
    const bearer = this.login ? await this.login.token(this.timeoutMs, signal) : this.apiKey;
    if (READS.has(method.name)) await this.nodes.searchRack();
    if (this.nodes.failover) await this.nodes.failover;
    if (this.closed) throw closedError();
    const endpoint = this.endpointFor(method);
    const call = endpoint.channel.makeBidiStreamRequest(method.path, same, same, metadataOf(bearer, this.nodes.rack));
    const cancel = (): void => call.cancel();
    let stalled: FlotillaError | undefined;
    const giveUp = (error: FlotillaError): void => {
      stalled = error;
      cancel();
    };
    const connecting = watchConnect(endpoint, giveUp);
    this.nodes.watch(endpoint, giveUp);
    signal?.addEventListener("abort", cancel);
    if (signal?.aborted) cancel();
    call.on("error", () => undefined); // also after the last message that anybody waits for
    void (async () => {
      for await (const request of requests) {
        if (call.destroyed) return;
        if (!call.write(request)) await new Promise((resolve) => call.once("drain", resolve).once("close", resolve));
      }
      call.end();
    })().catch((error) => call.destroy(error));
    try {
      for await (const answer of call) {
        this.nodes.succeeded(endpoint);
        yield answer as Buffer;
      }
    } catch (failure) {
      if (typeof (failure as grpc.ServiceError).code !== "number") throw failure;
      const error = stalled ?? errorOf(failure as grpc.ServiceError, endpoint.address);
      const cause: unknown = signal?.aborted ? signal.reason : error;
      if (cause instanceof FlotillaError) this.failed(endpoint, cause);
      throw this.login?.failed(bearer, error, "IF_IDEMPOTENT") ?? error;
    } finally {
      clearTimeout(connecting);
      endpoint.calls.delete(giveUp);
      signal?.removeEventListener("abort", cancel);
      call.cancel();
    }
  }

  private async closeInOrder(): Promise<void> {
    const outcomes = [];
    for (const stage of Object.values(this.work)) outcomes.push(...(await Promise.allSettled([...stage].map((one) => one.close()))));
    // What was sent while the locks were released.
    await Promise.all([...this.work.producers].map((producer) => producer.close()));
    this.closed = true;
    this.login?.close();
    this.nodes.close();
    for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  }

  private endpointFor(method: Method): Endpoint {
    return (READS.has(method.name) ? this.nodes.inRack : undefined) ?? this.nodes.current;
  }

  private failed(endpoint: Endpoint, error: FlotillaError): void {
    if (error.retry !== "NEVER") this.nodes.fail(endpoint, !NO_ANSWER.has(error.reason));
  }

  // One attempt.
  private async logIn(request: object): Promise<LoginResponse> {
    if (this.nodes.failover) await this.nodes.failover;
    if (this.closed) throw closedError();
    const endpoint = this.nodes.current;
    try {
      return await this.askNode<LoginResponse>(endpoint, "login", request, "", LOGIN_TIMEOUT_MS);
    } catch (error) {
      if (error instanceof FlotillaError) this.failed(endpoint, error);
      throw error;
    }
  }

  // The token may have expired, and then only the nodes that are probed can issue a new one.
  private async probe<T>(endpoint: Endpoint, name: string, request: object, timeoutMs: number, signal: AbortSignal): Promise<T> {
    try {
      return await this.askNode<T>(endpoint, name, request, this.login?.current ?? this.apiKey, timeoutMs, signal);
    } catch (error) {
      if (!this.login?.jwt || (error as FlotillaError).reason !== "UNAUTHENTICATED") throw error;
      const { token } = await this.askNode<LoginResponse>(endpoint, "login", { providerToken: this.login.jwt }, "", timeoutMs, signal);
      return this.askNode<T>(endpoint, name, request, token, timeoutMs, signal);
    }
  }

  private async askNode<T>(at: Endpoint, name: string, request: object, bearer: string, timeoutMs: number, signal?: AbortSignal) {
    const method = methodNamed(name);
    return decode<T>(method.response, await this.attempt(at, method, encode(method.request, request), bearer, timeoutMs, { signal }));
  }

  private attempt(
    endpoint: Endpoint,
    method: Method,
    request: Buffer,
    bearer: string,
    timeoutMs: number,
    how: Partial<Attempts>,
  ): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      const { signal, largeResponse } = how;
      const options = largeResponse ? {} : { deadline: Date.now() + Math.max(1, timeoutMs) };
      const metadata = metadataOf(bearer, this.nodes.rack);
      const call = endpoint.channel.makeUnaryRequest(method.path, same, same, request, metadata, options, (failure, answer) => {
        signal?.removeEventListener("abort", cancel);
        clearTimeout(connecting);
        clearTimeout(silent);
        endpoint.calls.delete(onFailure);
        if (failure) reject(errorOf(failure, endpoint.address));
        else resolve(answer!);
      });
      const cancel = (): void => call.cancel();
      const giveUp = (error: FlotillaError): void => {
        reject(error);
        cancel();
      };
      const connecting = watchConnect(endpoint, giveUp);
      const onFailure = (error: FlotillaError): unknown => (how.repeatable ? giveUp(error) : undefined);
      if (how.repeatable !== undefined) this.nodes.watch(endpoint, onFailure); // else this is a probe or a login
      const silent = largeResponse ? setTimeout(() => giveUp(timedOut(endpoint.address)), timeoutMs) : undefined;
      if (silent) call.on("metadata", () => clearTimeout(silent));
      signal?.addEventListener("abort", cancel);
      if (signal?.aborted) cancel();
    });
  }

  // The last attempt only hit the deadline, so the previous error is more informative.
  private withWhatWasSaid(error: FlotillaError, said: FlotillaError | undefined): FlotillaError {
    if (said === undefined || error.reason !== "TIMED_OUT") return error;
    const text = `no answer in time; the last error was ${said.message}`;
    return new FlotillaError(error.reason, text, { retry: error.retry, hint: said.hint });
  }
}

// Gives up a call that is still waiting for its connection after the timeout. Nothing was sent then.
function watchConnect(endpoint: Endpoint, giveUp: (error: FlotillaError) => void): NodeJS.Timeout | undefined {
  if (stateOf(endpoint) === grpc.connectivityState.READY) return undefined;
  return setTimeout(() => {
    if (stateOf(endpoint) !== grpc.connectivityState.CONNECTING) return;
    giveUp(new FlotillaError("UNREACHABLE", `${endpoint.address}: cannot connect within ${CONNECT_TIMEOUT_MS} ms`, { retry: "SAFE" }));
  }, CONNECT_TIMEOUT_MS);
}

/** @internal */
export function timedOut(what: string): FlotillaError {
  return new FlotillaError("TIMED_OUT", `${what}: no answer in time`, { retry: "IF_IDEMPOTENT" });
}
