// Client of Flotilla.
//
//   const client = connect("a:9650,b:9650");
//   await client.producer("orders").send({ key: "42", value: "paid" });
//   for await (const record of client.consume("orders", { group: "billing" })) await handle(record);
import { Brokers, type ConnectOptions } from "./brokers";
import { makeCalls } from "./calls";
import { type ConsumeOptions, Consumer } from "./consumer";
import type * as messages from "./generated";
import { type ElectOptions, type HeldLock, hold, type LockOptions } from "./lock";
import { Producer, type ProducerOptions } from "./producer";

export type { ConnectOptions } from "./brokers";
export type { CallOptions, Input } from "./calls";
export type { ConsumedRecord, ConsumeOptions, Consumer } from "./consumer";
export { FlotillaError, type Retry } from "./errors";
export type { ElectOptions, HeldLock, LockOptions } from "./lock";
export type { HeadersInput, Producer, ProducerOptions, RecordInput, RecordPlace } from "./producer";
export { inTrace } from "./tracing";
export type { Client, messages };

/** Connects when it is first used, and keeps no program from ending. Addresses: "a:9650,b:9650", or a list; one that is up is enough. */
export function connect(addresses: string | readonly string[], options: ConnectOptions = {}): Client {
  return new Client(new Brokers(addresses, options));
}

class Client {
  /** Every call of the brokers, by its name: `await client.admin.createTopic({ topic: "orders" })`. */
  readonly admin: messages.Calls;

  /** @internal */
  constructor(private readonly brokers: Brokers) {
    this.admin = makeCalls(brokers);
  }

  /** Make one for each topic, and use it from everywhere. */
  producer(topic: string, options?: ProducerOptions): Producer {
    return new Producer(this.brokers, topic, options);
  }

  /** Topics: names, or beginnings of names followed by "*". */
  consume(topics: string | readonly string[], options: ConsumeOptions): Consumer {
    return new Consumer(this.brokers, typeof topics === "string" ? [topics] : topics, options);
  }

  /** Waits for the lock with this path, such as "/billing/nightly", and holds it until `work` has ended. */
  lock<T>(name: string, work: (lock: HeldLock) => T | Promise<T>, options: LockOptions = {}): Promise<T> {
    const fields = { mode: options.shared ? "LOCK_MODE_SHARED" : undefined, permits: options.permits };
    return hold(this.brokers, { name, call: "lock", fields }, options, work);
  }

  /** As `lock`, and those who observe the election see `value`: the leader's address, for example. */
  elect<T>(name: string, value: string | Uint8Array, work: (lock: HeldLock) => T | Promise<T>, options: ElectOptions = {}): Promise<T> {
    return hold(this.brokers, { name, call: "campaign", fields: { value } }, options, work);
  }

  /** Waits until everything that was sent is answered, and all loops have left their groups. */
  close(): Promise<void> {
    return this.brokers.close();
  }
}
