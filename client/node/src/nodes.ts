// Chooses the node that calls go to. Any node serves any call.
//
// The bootstrap addresses are used in turn, the next one after each failure. When all of them have failed, the addresses that the cluster
// advertises and the single addresses of each DNS name are probed, and the first one that answers as the same cluster is the fallback. A
// client whose bootstrap addresses work therefore never connects to an advertised address, which may be unreachable or somebody else's.
import * as grpc from "@grpc/grpc-js";
import { lookup } from "node:dns/promises";
import { setMaxListeners } from "node:events";
import { connect } from "node:net";
import type { GetMetadataResponse, GetServerInfoResponse } from "./generated";
import { atMost } from "./waiting";

/** @internal */
export interface Endpoint {
  readonly address: string;
  readonly channel: grpc.Client;
}

/** @internal */
export interface Transport {
  open(address: string): Endpoint;
  /** One attempt. Rejects with a FlotillaError. */
  call<T>(endpoint: Endpoint, name: string, request: object, timeoutMs: number, signal: AbortSignal): Promise<T>;
}

const REFRESH_EVERY_MS = 30_000;
// Failures start at most one refresh and one search in this time.
const FAILURE_BACKOFF_MS = 1_000;
const PROBE_TIMEOUT_MS = 2_000;
// A retry waits so long for a running search, because the node that it would go to may be frozen.
const SEARCH_WAIT_MS = 500;

/** @internal */
export const stateOf = (endpoint: Endpoint): grpc.connectivityState => endpoint.channel.getChannel().getConnectivityState(false);

/** @internal */
export class Nodes {
  /** Set for a short time after a connection has failed. Await it before taking `current`. */
  failover: Promise<void> | undefined;
  private readonly bootstrap: Endpoint[];
  private at: number;
  private fallback: Endpoint | undefined;
  private readonly failed = new Set<string>(); // addresses, since the last success
  private clusterId = "";
  private advertised: string[] = [];
  private refreshAt = 0;
  private searchAt = 0;
  private returnAt = 0; // when to check whether a bootstrap address works again
  private searching: Promise<void> | undefined;
  private readonly closing = new AbortController();

  constructor(
    addresses: readonly string[],
    private readonly transport: Transport,
  ) {
    this.bootstrap = addresses.map((address) => transport.open(address));
    // Clients begin with different ones.
    this.at = Math.floor(Math.random() * addresses.length);
  }

  get current(): Endpoint {
    // Only the connection that was probed is known to lead to this cluster.
    if (this.fallback && stateOf(this.fallback) !== grpc.connectivityState.READY) this.use(this.bootstrap[this.at]!);
    return this.fallback ?? this.bootstrap[this.at]!;
  }

  succeeded(endpoint: Endpoint): void {
    if (this.failed.size > 0) this.failed.clear();
    const now = performance.now();
    if (now >= this.refreshAt) void this.refresh(endpoint);
    if (this.fallback && now >= this.returnAt) {
      this.returnAt = now + REFRESH_EVERY_MS;
      this.search(async () => this.bootstrap.map(({ address }) => ({ address, trusted: true })));
    }
  }

  /** After a transient error. `answered`: the error is the node's own, so the connection works. */
  fail(endpoint: Endpoint, answered: boolean): void {
    const now = performance.now();
    if (answered && now >= this.refreshAt) void this.refresh(endpoint);
    this.refreshAt = Math.min(this.refreshAt, now + FAILURE_BACKOFF_MS);
    if (endpoint !== (this.fallback ?? this.bootstrap[this.at])) return;
    this.failed.add(endpoint.address);
    if (!this.fallback) {
      this.at = (this.at + 1) % this.bootstrap.length;
      if (!this.bootstrap.every(({ address }) => this.failed.has(address))) return;
    }
    if (now >= this.searchAt) this.search(() => this.candidates());
    if (!answered && this.searching) this.failover ??= atMost(this.searching, SEARCH_WAIT_MS).then(() => (this.failover = undefined));
  }

  close(): void {
    this.closing.abort();
    this.fallback?.channel.close();
    for (const { channel } of this.bootstrap) channel.close();
  }

  private async refresh(endpoint: Endpoint): Promise<void> {
    this.refreshAt = performance.now() + REFRESH_EVERY_MS;
    try {
      const { signal } = this.closing;
      const answer = await this.transport.call<GetMetadataResponse>(endpoint, "getMetadata", { nodesOnly: true }, PROBE_TIMEOUT_MS, signal);
      this.clusterId = answer.clusterId;
      this.advertised = answer.nodes.map((node) => node.clientAddress).filter(Boolean);
    } catch (error) {
      if ((error as { retry?: string }).retry !== "NEVER") this.refreshAt = performance.now() + FAILURE_BACKOFF_MS;
    }
  }

  private async candidates(): Promise<Candidate[]> {
    const given = this.bootstrap.map(({ address }) => address);
    const trusted = new Set([...given, ...(await Promise.all(given.map(addressesOf))).flat()]);
    const all = [...new Set([...trusted, ...this.advertised])].map((address) => ({ address, trusted: trusted.has(address) }));
    return all.filter(({ address }) => !this.failed.has(address));
  }

  // Switches to the candidate that answers first.
  private search(candidates: () => Promise<Candidate[]>): void {
    if (this.searching || this.closing.signal.aborted) return;
    this.searchAt = performance.now() + FAILURE_BACKOFF_MS;
    const over = new AbortController();
    setMaxListeners(0, over.signal); // one for each probe
    const end = (): void => over.abort();
    this.closing.signal.addEventListener("abort", end);
    this.searching = candidates()
      .then((list) => Promise.any(list.map((candidate) => this.probe(candidate, over))))
      .catch(() => this.forgetFailedFallbacks())
      .finally(() => {
        this.closing.signal.removeEventListener("abort", end);
        this.searching = undefined;
      });
  }

  // Nothing else answers, so the addresses that have failed get another turn.
  private forgetFailedFallbacks(): void {
    if (this.fallback) return this.failed.clear();
    for (const address of this.failed) if (!this.bootstrap.some((given) => given.address === address)) this.failed.delete(address);
  }

  private async probe({ address, trusted }: Candidate, over: AbortController): Promise<void> {
    await accepts(address, over.signal);
    const given = this.bootstrap.find((endpoint) => endpoint.address === address);
    const endpoint = given ?? this.transport.open(address);
    try {
      const info = await this.transport.call<GetServerInfoResponse>(endpoint, "getServerInfo", {}, PROBE_TIMEOUT_MS, over.signal);
      over.signal.throwIfAborted();
      if (!trusted && info.clusterId !== this.clusterId) throw new Error(`${address} belongs to another cluster`);
    } catch (error) {
      if (!given) endpoint.channel.close();
      throw error;
    }
    over.abort();
    this.use(endpoint);
  }

  // Calls in flight on the old fallback go on.
  private use(endpoint: Endpoint): void {
    this.fallback?.channel.close();
    const at = this.bootstrap.indexOf(endpoint);
    if (at >= 0) this.at = at;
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
