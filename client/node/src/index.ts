// Client of Flotilla.
//
//   const client = connect("a:9650,b:9650");
//   await client.producer("orders").send({ key: "42", value: "paid" });
//   for await (const record of client.consume("orders", { group: "billing" })) await handle(record);
// Since TypeScript 6, a program loads the types of Node.js only where they are named.
/// <reference types="node" preserve="true" />
import { Brokers, type ConnectOptions } from "./brokers";
import { makeCalls } from "./calls";
import { CompactedTopic } from "./compacted";
import type { ConsumeOptions } from "./consume_options";
import { Consumer } from "./consumer";
import { FlotillaError, invalid } from "./errors";
import type * as messages from "./generated";
import { type ElectOptions, type HeldLock, hold, type LockOptions } from "./lock";
import { type TopicOptions, warnOfUnknownOptions } from "./options";
import { type ProcessBody, type ProcessOptions, Processor } from "./processor";
import { Producer, type ProducerOptions } from "./producer";
import { Reader, type ReadOptions } from "./reader";
import { AtomicWriter, Transaction, type TransactOptions } from "./transaction";
import { type JobHandler, work, type WorkOptions } from "./worker";

export type { HeadersInput, RecordInput } from "./batches";
export type { ConnectOptions } from "./brokers";
export type { CallOptions, Input } from "./calls";
export type { CompactedTopic, DeleteOptions, KeyReadOptions, PutOptions } from "./compacted";
export type { ConsumeOptions, RebalanceCallback } from "./consume_options";
export type { Consumer } from "./consumer";
export { FlotillaError, type Retry } from "./errors";
export { delay, type Job, notBefore, RejectError, RetryAfterError } from "./jobs";
export type { ElectOptions, HeldLock, LockOptions } from "./lock";
export type { ProcessBody, ProcessOptions } from "./processor";
export type { Producer, ProducerOptions, RecordPlace } from "./producer";
export type { Reader, ReadOptions } from "./reader";
export type { ConsumedRecord, TopicPartition } from "./records";
export { inTrace } from "./tracing";
export type { JobHandler, WorkOptions } from "./worker";
export type { Client, messages, TopicOptions, Transaction, TransactOptions };

/** Connects when it is first used, and keeps no program from ending. Addresses: "a:9650,b:9650", or a list; one that is up is enough. */
export function connect(addresses: string | readonly string[], options: ConnectOptions = {}): Client {
  warnOfUnknownOptions("connect", options);
  return new Client(new Brokers(addresses, options));
}

class Client {
  /** Every call of the brokers, by its name: `await client.admin.createTopic({ topic: "orders" })`. */
  readonly admin: messages.Calls;
  private readonly atomicWriter: AtomicWriter;

  /** @internal */
  constructor(private readonly brokers: Brokers) {
    this.admin = makeCalls(brokers);
    this.atomicWriter = new AtomicWriter(brokers);
  }

  /** Make one for each topic, and use it from everywhere. */
  producer(topic: string, options?: ProducerOptions): Producer {
    warnOfUnknownOptions("producer", options);
    return new Producer(this.brokers, topic, options);
  }

  /** Topics: names, or prefixes followed by "*". */
  consume(topics: string | readonly string[], options: ConsumeOptions): Consumer {
    warnOfUnknownOptions("consume", options);
    return new Consumer(this.brokers, typeof topics === "string" ? [topics] : topics, options);
  }

  /**
   * Exactly-once processing as a member of a group, until `signal` fires or the client is closed. The records that the body sends and the
   * batch's offsets are committed in one transaction. A batch that was not committed is redelivered, so the body may run more than once for
   * a record. Rejects with an error of the body, or a permanent error of a commit; nothing of that batch is committed.
   */
  async process(options: ProcessOptions, body: ProcessBody): Promise<void> {
    warnOfUnknownOptions("process", options);
    await new Processor(this.brokers, options).run(body);
  }

  /**
   * A worker of a work queue. A job is done when the handler has ended, and is retried when the handler throws or its transaction fails.
   * See also RejectError and RetryAfterError. When `signal` fires or the client is closed, the running handlers finish, jobs that have not
   * started are released, and all are settled. An error that a retry cannot fix stops the worker in the same way, and rejects. Once the
   * worker has reached the cluster it waits out any outage.
   */
  async work(options: WorkOptions, handler: JobHandler): Promise<void> {
    warnOfUnknownOptions("work", options);
    await work(this.brokers, options, handler);
  }

  /**
   * An atomic write: commits all records that the body sends, or none. An error of the body commits nothing. After an error whose `retry`
   * is IF_IDEMPOTENT the outcome is unknown.
   */
  async transact(body: (transaction: Transaction) => unknown, options: TransactOptions = {}): Promise<void> {
    warnOfUnknownOptions("transact", options);
    if (options.transactionalId === "") throw invalid("transactionalId is empty; give a name, or omit it for a generated one");
    await this.atomicWriter.commit(await Transaction.collectWrites(body), options.transactionalId);
  }

  /** Reads without a group: from an end, an offset or a time, and for ever or to the end. */
  read(topic: string, options: ReadOptions = {}): Reader {
    warnOfUnknownOptions("read", options);
    return new Reader(this.brokers, topic, options);
  }

  /** Reads and writes a compacted topic by key. */
  compacted(topic: string): CompactedTopic {
    return new CompactedTopic(this.brokers, topic);
  }

  /** True: it was created. False: it exists already; its settings are not compared. */
  async createTopic(topic: string, options: TopicOptions = {}): Promise<boolean> {
    warnOfUnknownOptions("createTopic", options);
    const { partitions, replicationFactor, compacted, config } = options;
    const given = Object.entries(config ?? {}).map(([name, value]) => [name, /^(number|bigint)$/.test(typeof value) ? `${value}` : value]);
    const entries = { ...(compacted && { cleanup: "compact" }), ...Object.fromEntries(given) };
    try {
      await this.admin.createTopic({ topic, partitionCount: partitions, replicationFactor, config: entries });
      return true;
    } catch (error) {
      if (error instanceof FlotillaError && error.reason === "TOPIC_EXISTS") return false;
      throw error;
    }
  }

  /** Waits for the lock with this path, such as "/billing/nightly", and holds it until `work` has ended. */
  lock<T>(name: string, work: (lock: HeldLock) => T | Promise<T>, options: LockOptions = {}): Promise<T> {
    warnOfUnknownOptions("lock", options);
    const fields = { mode: options.shared ? "LOCK_MODE_SHARED" : undefined, permits: options.permits };
    return hold(this.brokers, { name, call: "lock", fields }, options, work);
  }

  /** As `lock`, and those who observe the election see `value`: the leader's address, for example. */
  elect<T>(name: string, value: string | Uint8Array, work: (lock: HeldLock) => T | Promise<T>, options: ElectOptions = {}): Promise<T> {
    warnOfUnknownOptions("elect", options);
    return hold(this.brokers, { name, call: "campaign", fields: { value } }, options, work);
  }

  /**
   * Closes the consumers, readers and workers, whose running handlers can still send; then flushes the producers; then ends the locks. A
   * handler calls it without `await`, because it waits for that handler.
   */
  close(): Promise<void> {
    return this.brokers.close();
  }
}
