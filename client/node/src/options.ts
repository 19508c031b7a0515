// Unknown options. JavaScript does not catch a misspelled one, and `autocommit: false` would leave auto-commit on.
import type { ConnectOptions } from "./brokers";
import type { ConsumeOptions } from "./consume_options";
import type { ElectOptions, LockOptions } from "./lock";
import type { ProcessOptions } from "./processor";
import type { ProducerOptions } from "./producer";
import type { ReadOptions } from "./reader";
import type { SourceOptions } from "./source";
import type { TransactOptions } from "./transaction";
import { warn } from "./waiting";
import type { WorkOptions } from "./worker";

export interface TopicOptions {
  /** Default: the cluster's. */
  partitions?: number;
  /** 1, 3 or 5. Default: the cluster's. */
  replicationFactor?: number;
  /** Keeps the newest record of each key: sets `cleanup` to `compact`, unless `config` has that entry. */
  compacted?: boolean;
  /** Config entries, such as `{ retention_ms: 86_400_000 }`. */
  config?: { readonly [name: string]: string | number | bigint };
}

// The compiler checks that each list is complete.
type Names<T> = Record<keyof T, true>;

const SOURCE: Names<SourceOptions> = { maxRecords: true, patienceMs: true, closeTimeoutMs: true, signal: true };
const MEMBER = { group: true, start: true, instance: true, sessionMs: true, handlerTimeoutMs: true, onNotice: true, ...SOURCE } as const;
const ELECT: Names<ElectOptions> = { ttlMs: true, waitMs: true, owner: true, signal: true };

const KNOWN = {
  connect: {
    ca: true,
    cert: true,
    key: true,
    tlsName: true,
    apiKey: true,
    tokenFile: true,
    tokenCallback: true,
    timeoutMs: true,
    rack: true,
  } satisfies Names<ConnectOptions>,
  producer: {
    lingerMs: true,
    batchBytes: true,
    bufferBytes: true,
    deliveryTimeoutMs: true,
    compression: true,
    fence: true,
  } satisfies Names<ProducerOptions>,
  consume: { ...MEMBER, autoCommit: true, onAssigned: true, onRevoked: true, onLost: true } satisfies Names<ConsumeOptions>,
  process: { topics: true, ...MEMBER } satisfies Names<ProcessOptions>,
  work: {
    queue: true,
    topics: true,
    parallel: true,
    leaseMs: true,
    start: true,
    order: true,
    deliveriesMax: true,
    retryDelayMs: true,
    retryDelayMsMax: true,
    deadLetterTopic: true,
    closeTimeoutMs: true,
    signal: true,
  } satisfies Names<WorkOptions>,
  transact: { transactionalId: true } satisfies Names<TransactOptions>,
  read: { start: true, partitions: true, untilEnd: true, isolationLevel: true, ...SOURCE } satisfies Names<ReadOptions>,
  createTopic: { partitions: true, replicationFactor: true, compacted: true, config: true } satisfies Names<TopicOptions>,
  lock: { shared: true, permits: true, ...ELECT } satisfies Names<LockOptions>,
  elect: ELECT,
};

const reported = new Set<string>();

/**
 * Warns once for each name. It is no error, because a program may pass an object with other fields of its own.
 * @internal
 */
export function warnOfUnknownOptions(call: keyof typeof KNOWN, options: unknown): void {
  if (typeof options !== "object" || options === null) return;
  for (const name of Object.keys(options)) {
    if (Object.hasOwn(KNOWN[call], name) || reported.has(`${call} ${name}`)) continue;
    reported.add(`${call} ${name}`);
    warn(`${call} ignores the unknown option ${name}; its options are ${Object.keys(KNOWN[call]).join(", ")}`);
  }
}
