// Chooses the node that calls go to. Any node serves any call.
//
// The bootstrap addresses are used in turn, the next one after each failure. When all of them have failed, the addresses that the cluster
// advertises and the single addresses of each DNS name are probed, and the first one that answers as the same cluster is the fallback. A
// client whose bootstrap addresses work therefore never connects to an advertised address, which may be unreachable or somebody else's.
// The exception is a client with a rack: it reads over a second connection, to a node in that rack that has answered as the same cluster.
//
// The failure detector probes a node at which calls wait. The node has failed if it is silent or isolated while another node, the witness,
// answers. So a paused client, or one whose own network is down, suspects no node.
import * as grpc from "@grpc/grpc-js";
import { lookup } from "node:dns/promises";
import { setMaxListeners } from "node:events";
import { connect } from "node:net";
import { FlotillaError } from "./errors";
import type { GetMetadataResponse, GetServerInfoResponse } from "./generated";
import { atMost, pause, warn } from "./waiting";

/** @internal */
export class Endpoint {
  /** The calls in flight. Each is told when the node has failed. */
  readonly calls = new Set<(error: FlotillaError) => void>();
  /** The last response to a call, and the last one to a call or a probe. */
  servedAt = -Infinity;
  heardAt = -Infinity;
  isolated = false;
  watched = false;

  constructor(
    readonly address: string,
    readonly channel: grpc.Client,
  ) {}
}

/** @internal */
export interface Transport {
  open(address: string): Endpoint;
  /** One attempt. Rejects with a FlotillaError. */
  call<T>(endpoint: Endpoint, name: string, request: object, timeoutMs: number, signal: AbortSignal): Promise<T>;
}

const REFRESH_EVERY_MS = 30_000;
const RACK_SEARCH_EVERY_MS = 5_000;
// Failures start at most one refresh and one search in this time.
const FAILURE_BACKOFF_MS = 1_000;
const PROBE_TIMEOUT_MS = 2_000;
// A retry waits so long for a running search, because the node that it would go to may be frozen.
const SEARCH_WAIT_MS = 500;
const PROBE_EVERY_MS = 400;
const SUSPECT_AFTER_MS = 300;
const SILENCE_MS = 1_000;
// A failed node is avoided until it answers again, and at least for an election: an isolated node does answer.
const AVOIDANCE_MS_MIN = 3_000;

/** @internal */
export const stateOf = (endpoint: Endpoint): grpc.connectivityState => endpoint.channel.getChannel().getConnectivityState(false);

/** @internal */
export class Nodes {
  /** Set for a short time after a connection has failed. Await it before taking `current`. */
  failover: Promise<void> | undefined;
  /** An isolated node is not left then: it may have the only replica. */
  readsUnreplicated = false;
  /** Where reads go. Await `searchRack` before taking it. Undefined: they go to `current`. */
  inRack: Endpoint | undefined;
  private readonly bootstrap: Endpoint[];
  private at: number;
  private fallback: Endpoint | undefined;
  private readonly failed = new Set<string>(); // addresses, since the last success
  private readonly avoidUntil = new Map<string, number>(); // by address
  private readonly spares = new Map<string, Endpoint>(); // kept for the next probe, so that a slow node causes no reconnects
  private clusterId = "";
  private advertised: string[] = [];
  private refreshAt = 0;
  private searchAt = 0;
  private returnAt = 0; // when to check whether a bootstrap address works again
  private searching: Promise<void> | undefined;
  private rackAddresses: string[] = [];
  private rackSearchAt = 0;
  private firstRackSearch: Promise<void> | undefined;
  private warnedOfRack = false;
  private readonly closing = new AbortController();

  constructor(
    addresses: readonly string[],
    readonly rack: string,
    private readonly transport: Transport,
  ) {
    this.bootstrap = addresses.map((address) => transport.open(address));
    setMaxListeners(0, this.closing.signal); // one for each probe
    // Clients begin with different ones.
    this.at = Math.floor(Math.random() * addresses.length);
  }

  get current(): Endpoint {
    // Only the connection that was probed is known to lead to this cluster.
    if (this.fallback && stateOf(this.fallback) !== grpc.connectivityState.READY) this.use(this.bootstrap[this.at]!);
    return this.fallback ?? this.bootstrap[this.at]!;
  }

  /** Starts a search for a node in the client's rack if one is due. Waits only for the first search. */
  async searchRack(): Promise<void> {
    if (this.inRack && stateOf(this.inRack) !== grpc.connectivityState.READY) this.leaveRack();
    if (this.rack && !this.inRack && !this.closing.signal.aborted && performance.now() >= this.rackSearchAt) {
      this.rackSearchAt = Infinity;
      const search = this.findInRack().finally(() => (this.rackSearchAt = performance.now() + RACK_SEARCH_EVERY_MS));
      this.firstRackSearch ??= atMost(search, PROBE_TIMEOUT_MS);
    }
    await this.firstRackSearch;
  }

  succeeded(endpoint: Endpoint): void {
    if (this.failed.size > 0 && endpoint !== this.inRack) this.failed.clear();
    const now = (endpoint.servedAt = endpoint.heardAt = performance.now());
    if (now > (this.avoidUntil.get(endpoint.address) ?? Infinity)) this.avoidUntil.delete(endpoint.address);
    if (now >= this.refreshAt) void this.refresh(endpoint);
    if (this.fallback && now >= this.returnAt) {
      this.returnAt = now + REFRESH_EVERY_MS;
      this.search(async () => this.bootstrap.map(({ address }) => ({ address, trusted: true })));
    }
  }

  /** After a transient error. `answered`: the error is the node's own, so the connection works. */
  fail(endpoint: Endpoint, answered: boolean): void {
    const now = performance.now();
    if (endpoint === this.inRack) return this.leaveRack();
    if (answered && now >= this.refreshAt) void this.refresh(endpoint);
    this.refreshAt = Math.min(this.refreshAt, now + FAILURE_BACKOFF_MS);
    if (endpoint !== (this.fallback ?? this.bootstrap[this.at])) return;
    this.failed.add(endpoint.address);
    if (!this.fallback) {
      const turns = this.bootstrap.map((_, i) => (this.at + 1 + i) % this.bootstrap.length);
      this.at = turns.find((at) => !this.avoidUntil.has(this.bootstrap[at]!.address)) ?? turns[0]!;
      if (!this.bootstrap.every(({ address }) => this.failed.has(address) || this.avoidUntil.has(address))) return;
    }
    const isExcluded = (address: string): boolean => this.failed.has(address) || now < (this.avoidUntil.get(address) ?? 0);
    if (now >= this.searchAt) this.search(() => this.candidates(isExcluded));
    if (!answered && this.searching) this.failover ??= atMost(this.searching, SEARCH_WAIT_MS).then(() => (this.failover = undefined));
  }

  /** Watches the node for as long as `onFailure` is among its calls. */
  watch(endpoint: Endpoint, onFailure: (error: FlotillaError) => void): void {
    endpoint.calls.add(onFailure);
    if (endpoint.watched) return;
    endpoint.watched = true;
    const tick = async (): Promise<void> => {
      endpoint.watched = endpoint.calls.size > 0 && !this.closing.signal.aborted;
      if (!endpoint.watched) return;
      await this.withProbes((signal) => this.check(endpoint, signal)).catch(() => undefined); // there is no witness
      timer.refresh();
    };
    const timer = setTimeout(tick, PROBE_EVERY_MS).unref();
  }

  close(): void {
    this.closing.abort();
    this.leaveRack();
    this.fallback?.channel.close();
    for (const { channel } of [...this.bootstrap, ...this.spares.values()]) channel.close();
  }

  private async refresh(endpoint: Endpoint): Promise<void> {
    this.refreshAt = performance.now() + REFRESH_EVERY_MS;
    try {
      const { signal } = this.closing;
      const answer = await this.transport.call<GetMetadataResponse>(endpoint, "getMetadata", { nodesOnly: true }, PROBE_TIMEOUT_MS, signal);
      this.clusterId = answer.clusterId;
      this.advertised = answer.nodes.map((node) => node.clientAddress).filter(Boolean);
      this.rackAddresses = answer.nodes.filter((node) => node.rack === this.rack).map((node) => node.clientAddress);
      if (this.rack && answer.nodes.length > 0 && this.rackAddresses.length === 0 && !this.warnedOfRack) {
        this.warnedOfRack = true;
        warn(`no node is in rack ${this.rack}, so reads go to any node; compare it with node.rack, also its case`);
      }
    } catch (error) {
      // A client that knows no node cannot fail over, so it asks again after the next response.
      const backoffMs = this.advertised.length > 0 ? FAILURE_BACKOFF_MS : 0;
      if ((error as { retry?: string }).retry !== "NEVER") this.refreshAt = performance.now() + backoffMs;
    }
  }

  // The order is random, so that clients spread over the nodes. Those that have failed come last.
  private async findInRack(): Promise<void> {
    await this.refresh(this.current);
    const ranked = this.rackAddresses.map((address) => ({ address, rank: Math.random() + Number(this.avoidUntil.has(address)) }));
    for (const { address } of ranked.sort((a, b) => a.rank - b.rank)) {
      this.inRack = await this.withProbes((signal) => this.probe({ address, trusted: false }, signal, true)).catch(() => undefined);
      if (this.inRack) return void this.spares.delete(address);
    }
  }

  // Calls in flight go on.
  private leaveRack(): void {
    this.inRack?.channel.close();
    this.inRack = undefined;
  }

  private async check(endpoint: Endpoint, signal: AbortSignal): Promise<void> {
    const { address } = endpoint;
    const probedAt = performance.now();
    const note = (isolated: boolean): unknown => Object.assign(endpoint, { isolated, heardAt: performance.now() });
    // Waits for a sign of life. An isolated node that still serves calls may have the only replica of their partition.
    const isSuspect = async (until: number): Promise<boolean> => {
      while (endpoint.heardAt < probedAt && performance.now() < until && !signal.aborted) await pause(20);
      return endpoint.isolated && !this.readsUnreplicated ? endpoint.servedAt < probedAt - PROBE_EVERY_MS : endpoint.heardAt < probedAt;
    };
    this.askInfo(endpoint, signal).then((info) => note(info.isolated === true), () => undefined);
    if (!(await isSuspect(probedAt + SUSPECT_AFTER_MS))) return;
    // On a slow link the first probe queues behind records.
    this.probe({ address, trusted: true }, signal).then((spare) => note(spare.isolated), () => undefined);
    const suspectedAt = performance.now();
    const others = await this.candidates((other) => other === address);
    const witness = await Promise.any(others.map((other) => this.probe(other, signal, endpoint.isolated)));
    // On a congested link all answers are late, so the node gets twice the time that the witness took.
    if (!(await isSuspect(suspectedAt + Math.max(SILENCE_MS - SUSPECT_AFTER_MS, 2 * (performance.now() - suspectedAt))))) return;
    this.avoidUntil.set(address, performance.now() + AVOIDANCE_MS_MIN);
    if (this.current.address === address) this.use(witness);
    if (this.inRack?.address === address) this.leaveRack();
    const text = `${address}: the node does not answer, or is isolated`;
    for (const onFailure of endpoint.calls) onFailure(new FlotillaError("CONNECTION_LOST", text, { retry: "IF_IDEMPOTENT" }));
  }

  private async candidates(isExcluded: (address: string) => boolean): Promise<Candidate[]> {
    const given = this.bootstrap.map(({ address }) => address);
    const trusted = new Set([...given, ...(await Promise.all(given.map(addressesOf))).flat()]);
    const all = [...new Set([...trusted, ...this.advertised])].map((address) => ({ address, trusted: trusted.has(address) }));
    return all.filter(({ address }) => !isExcluded(address));
  }

  // Switches to the candidate that answers first.
  private search(candidates: () => Promise<Candidate[]>): void {
    if (this.searching || this.closing.signal.aborted) return;
    this.searchAt = performance.now() + FAILURE_BACKOFF_MS;
    this.searching = candidates()
      .then((list) => this.withProbes((signal) => Promise.any(list.map((candidate) => this.probe(candidate, signal)))))
      .then((endpoint) => this.use(endpoint))
      .catch(() => this.forgetFailedFallbacks())
      .finally(() => (this.searching = undefined));
  }

  // The probes that `work` has left in flight are cancelled, so that they do not keep the process alive.
  private async withProbes<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    this.closing.signal.throwIfAborted();
    const over = new AbortController();
    setMaxListeners(0, over.signal); // one for each probe
    const end = (): void => over.abort();
    this.closing.signal.addEventListener("abort", end);
    try {
      return await work(over.signal);
    } finally {
      this.closing.signal.removeEventListener("abort", end);
      end();
    }
  }

  // Nothing else answers, so the addresses that have failed get another turn.
  private forgetFailedFallbacks(): void {
    if (this.fallback) return this.failed.clear();
    for (const address of this.failed) if (!this.bootstrap.some((given) => given.address === address)) this.failed.delete(address);
  }

  // Over a connection that carries no calls.
  private async probe({ address, trusted }: Candidate, signal: AbortSignal, skipIsolated = false): Promise<Endpoint> {
    if (!this.spares.has(address)) await accepts(address, signal);
    signal.throwIfAborted();
    const spare = this.spares.get(address) ?? this.transport.open(address);
    this.spares.set(address, spare);
    try {
      const info = await this.askInfo(spare, signal);
      if (!trusted && info.clusterId !== this.clusterId) throw new Error(`${address} belongs to another cluster`);
      spare.isolated = info.isolated === true;
    } catch (error) {
      if (!signal.aborted && this.spares.get(address) === spare && this.spares.delete(address)) spare.channel.close();
      throw error;
    }
    if (skipIsolated && spare.isolated) throw new Error(`${address} is isolated`);
    return spare;
  }

  // A refusal is an answer too.
  private askInfo(endpoint: Endpoint, signal: AbortSignal): Promise<Partial<GetServerInfoResponse>> {
    return this.transport.call<GetServerInfoResponse>(endpoint, "getServerInfo", {}, PROBE_TIMEOUT_MS, signal).catch((error) => {
      if (error.retry !== "NEVER") throw error;
      return {};
    });
  }

  // Calls in flight on the old fallback go on.
  private use(endpoint: Endpoint): void {
    if (endpoint !== this.fallback) this.fallback?.channel.close();
    const at = this.bootstrap.findIndex(({ address }) => address === endpoint.address);
    if (at >= 0) this.at = at;
    else this.spares.delete(endpoint.address);
    this.fallback = at >= 0 ? undefined : endpoint;
    this.returnAt = performance.now() + REFRESH_EVERY_MS;
  }
}

interface Candidate {
  address: string;
  /** The user has named it, so it needs no check of the cluster id. */
  trusted: boolean;
}

function hostAndPort(address: string): { host: string; port: number } {
  const colon = address.lastIndexOf(":");
  return { host: address.slice(0, colon).replace(/^\[|\]$/g, ""), port: Number(address.slice(colon + 1)) };
}

// The single addresses of a name that has several.
async function addressesOf(address: string): Promise<string[]> {
  const { host, port } = hostAndPort(address);
  const found = await lookup(host, { all: true }).catch(() => []);
  return found.length < 2 ? [] : found.map((one) => (one.family === 6 ? `[${one.address}]:${port}` : `${one.address}:${port}`));
}

// gRPC cannot cancel a TCP connect, and one that is never answered would keep the process alive for minutes. So a plain socket goes first.
function accepts(address: string, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const socket = connect({ ...hostAndPort(address), timeout: PROBE_TIMEOUT_MS });
    const end = (): void => void socket.destroy();
    signal.addEventListener("abort", end);
    socket.on("connect", () => resolve()).on("connect", end).on("timeout", end).on("error", reject);
    socket.on("close", () => reject(new Error(`${address} accepts no connection`)));
  });
}
