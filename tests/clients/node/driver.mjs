// The driver for Node. ../README.md has its commands.
import { randomBytes } from "node:crypto";
import { createInterface } from "node:readline";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { context } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { connect, inTrace } from "flotilla-client";

const [command, addresses, topic, ...rest] = process.argv.slice(2);
const { FLOTILLA_CA: ca, FLOTILLA_CERT: cert, FLOTILLA_KEY: key, DRIVER_API_KEY: apiKey } = process.env;
const client = connect(addresses, { ca, cert, key, apiKey });

const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const say = (line) => process.stdout.write(`${line}\n`);
const outcome = (promise) => promise.then(() => "written", (error) => error.reason);
const together = (count, work) => Promise.all(Array.from({ length: count }, (_, task) => work(task)));

async function writeUnder(lock) {
  lock.lost.addEventListener("abort", () => say("lost"));
  const producer = client.producer(topic, { fence: lock });
  await producer.ready();
  say(lock.token);
  for await (const value of input) say(await outcome(producer.send({ value })));
}

const commands = {
  async produce() {
    const producer = client.producer(topic, { batchBytes: 500 });
    const half = async (name, task, first) => {
      for (let i = first; i < first + 10; ++i) {
        const written = producer.send({ key: String(task), value: `${name}/${task}/${i}` });
        if (i % 5 === 4) await written;
      }
    };
    for await (const name of input) {
      await together(100, (task) => half(name, task, 0));
      say("half");
      await input.next();
      await together(100, (task) => half(name, task, 10));
      say("done");
    }
  },

  async consume(last) {
    for await (const { value } of client.consume(topic, { group: topic, sessionMs: 5000 })) {
      await new Promise((resolve) => process.stdout.write(`${value}\n`, resolve));
      if (String(value) === last) break;
      if (String(value) === "slow") await sleep(8000);
    }
  },

  async send(...sizes) {
    const producer = client.producer(topic);
    (await Promise.all(sizes.map((size) => outcome(producer.send({ value: Buffer.alloc(Number(size)) }))))).forEach(say);
  },

  async create() {
    say(await outcome(client.admin.createTopic({ topic, replicationFactor: 1 })));
  },

  async pour(count, size) {
    const producer = client.producer(topic);
    await producer.send({ value: "first" });
    say("ready");
    await input.next();
    for (let i = 0; i < Number(count); ++i) {
      producer.send({ value: Buffer.alloc(Number(size)) });
      await nextTurn(); // a refusal ends the program here
      say("taken");
    }
  },

  async relay() {
    context.setGlobalContextManager(new AsyncLocalStorageContextManager());
    const producer = client.producer(`${topic}.out`);
    for await (const record of client.consume(topic, { group: topic })) {
      if (String(record.value) === "last") break;
      await inTrace(record, ({ value }) => producer.send({ value }));
    }
  },

  lock: (waitMs) => client.lock(`${topic}/lock`, writeUnder, { ttlMs: 5000, waitMs: waitMs && Number(waitMs) }),

  elect: () => client.elect(`/${topic}/lock`, "here", writeUnder, { ttlMs: 5000, owner: "driver" }),

  async bench(seconds, tasks) {
    const producer = client.producer(topic);
    await producer.ready();
    const value = randomBytes(1024);
    const end = performance.now() + 1000 * seconds;
    await together(Number(tasks), async () => {
      for (let begin; (begin = performance.now()) < end; ) {
        await together(100, () => producer.send({ value }));
        say(Math.round((performance.now() - begin) * 1000));
      }
    });
  },
};
await commands[command](...rest);
