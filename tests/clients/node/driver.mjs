// The driver for Node. ../README.md has its commands.
import { randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { context } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { connect, delay, inTrace, RejectError, RetryAfterError } from "flotilla-client";

const [command, addresses, topic, ...rest] = process.argv.slice(2);
const { FLOTILLA_CA: ca, FLOTILLA_CERT: cert, FLOTILLA_KEY: key, DRIVER_API_KEY: apiKey } = process.env;
const { DRIVER_TOKEN_FILE: tokenFile, DRIVER_TOKEN_CALLBACK: callbackFile, DRIVER_RACK: rack } = process.env;
const tokenCallback = callbackFile && (() => readFile(callbackFile, "utf8"));
const client = connect(addresses, { ca, cert, key, apiKey, tokenFile, tokenCallback, rack });

const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const say = (line) => process.stdout.write(`${line}\n`);
const reasonOf = (error) => error.reason ?? Promise.reject(error);
const outcome = (promise) => promise.then(() => "written", reasonOf);
const BODY_FAILED = { reason: "failed" };
const together = (count, work) => Promise.all(Array.from({ length: count }, (_, task) => work(task)));

async function writeUnder(lock) {
  lock.lost.addEventListener("abort", () => say("lost"));
  const producer = client.producer(topic, { fence: lock });
  await producer.ready();
  say(lock.token);
  for await (const value of input) say(await outcome(producer.send({ value })));
}

const sayRecord = ({ partition, offset, value }) => say(`${partition} ${offset} ${value}`);
const partitionOf = (number) => ({ topic, partition: Number(number) });

function startOf(text) {
  const [kind, number] = text.split(":");
  return kind === "offset" ? BigInt(number) : kind === "time" ? new Date(Number(number)) : kind;
}

/** Answers each line of the input with the action that its first word names. */
async function obey(actions) {
  for await (const line of input) {
    const [action, ...words] = line.split(" ");
    say(await actions[action](...words).then(() => "ok", reasonOf));
  }
}

async function steer(source) {
  await obey({
    poll: async () => (await source.poll(500)).forEach(sayRecord),
    commit: () => source.commit(),
    seek: (partition, offset) => source.seek(partitionOf(partition), BigInt(offset)),
    pause: (partition) => source.pause([partitionOf(partition)]),
    resume: (partition) => source.resume([partitionOf(partition)]),
  });
  await source.close();
}

const gates = new Map();

/** The input line `go NAME` opens it. */
function gate(name) {
  if (!gates.has(name)) {
    const made = {};
    made.opened = new Promise((resolve) => (made.open = resolve));
    gates.set(name, made);
  }
  return gates.get(name);
}

async function runSteps(job) {
  say(`${job.value} ${job.delivery}`);
  const [name, ...steps] = String(job.value).split(":");
  for (const step of steps) {
    if (step === "hold") await gate(name).opened;
    if (step === "send") job.transaction.send(`${topic}.out`, { value: name });
    if (step === "misname") job.transaction.send("a b", { value: name });
    if (step === "fail") throw new Error("out of paper");
    if (step === "unprintable") throw Object.defineProperty(new Error(), "message", { get: () => job.missing.text });
    if (step === "reject") throw new RejectError("no such address");
    if (step === "later") throw new RetryAfterError(3_600_000);
  }
}

async function steerWorker(stopping) {
  for await (const line of input) {
    if (line === "stop") stopping.abort();
    else if (line === "close") void client.close();
    else gate(line.split(" ")[1]).open();
  }
  stopping.abort();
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

  async call() {
    for await (const line of input) {
      const [, name, request] = /^\S+\/(\w+) \S* (.*)$/.exec(line);
      say(await outcome(client.admin[name[0].toLowerCase() + name.slice(1)](JSON.parse(request))));
    }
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

  async write(codec) {
    const producer = client.producer(topic, { compression: codec === "any" ? "lz4" : codec });
    const results = [];
    for await (const line of input) {
      const [key, value, partition] = line.split(" ");
      const sent = producer.send({ key: key === "-" ? null : key, value, partition: partition && Number(partition) });
      results.push(sent.then((place) => `${place.partition} ${place.offset}`, reasonOf));
    }
    (await Promise.all(results)).forEach(say);
    await producer.close();
  },

  // Each `send` reports its own error, so the outcome of closing is the first of those.
  async flood(count, timeoutMs) {
    const producer = client.producer(topic, { deliveryTimeoutMs: Number(timeoutMs) });
    await producer.send({ value: "first" });
    say("ready");
    await input.next();
    const sent = outcome(together(Number(count), () => producer.send({ value: Buffer.alloc(100) })));
    await producer.close();
    say(await sent);
  },

  async retry(fail, last) {
    const failure = new Error("the handler has failed");
    for (let failed = false; ; failed = true) {
      try {
        for await (const { value } of client.consume(topic, { group: topic })) {
          say(value);
          if (String(value) === fail && !failed) throw failure;
          if (String(value) === last) return;
        }
      } catch (error) {
        if (error !== failure) throw error;
      }
    }
  },

  async serve() {
    const producer = client.producer(`${topic}.out`);
    const closed = input.next().then(() => client.close());
    for await (const { value } of client.consume(topic, { group: topic })) {
      await sleep(200);
      await producer.send({ value });
      say(value);
    }
    await closed;
  },

  async batches(last) {
    const consumer = client.consume(topic, { group: topic, sessionMs: 5000, autoCommit: false, maxRecords: 10 });
    for await (const batch of consumer.batches()) {
      const values = batch.map(({ value }) => String(value));
      say(values.join(" "));
      if (values.includes(last)) break;
      await consumer.commit();
    }
  },

  async read(start, partition) {
    const partitions = partition === undefined ? undefined : [Number(partition)];
    for await (const record of client.read(topic, { start: startOf(start), partitions, untilEnd: true })) sayRecord(record);
  },

  member(mode, instance) {
    const report = (what) => (partitions) => say([what, ...partitions.map(({ partition }) => partition).sort((a, b) => a - b)].join(" "));
    const manual = { autoCommit: false, onAssigned: report("assigned"), onRevoked: report("revoked"), onLost: report("lost") };
    return steer(client.consume(topic, { group: topic, sessionMs: 5000, maxRecords: 10, instance, ...(mode === "manual" && manual) }));
  },

  reader: (start) => steer(client.read(topic, { start: startOf(start), maxRecords: 10 })),

  async keys() {
    say((await client.createTopic(topic, { partitions: 3, compacted: true })) ? "created" : "exists");
    const table = client.compacted(topic);
    const conditionOf = (word) => (word === "absent" ? { ifAbsent: true } : { ifOffset: word && BigInt(word) });
    await obey({
      async get(key) {
        const record = await table.get(key);
        if (record) say(`${record.offset} ${record.value}`);
      },
      put: async (key, value, condition) => say((await table.put(key, value, conditionOf(condition))).offset),
      delete: async (key, condition) => say((await table.delete(key, conditionOf(condition))).offset),
      async scan(prefix) {
        for await (const record of table.scan(prefix)) say(`${record.key} ${record.value}`);
      },
    });
  },

  async process(failing) {
    async function copy(batch, transaction) {
      for (const { value } of batch) {
        transaction.send(`${topic}.out`, { value });
        say(value);
        if (String(value) === "wait") await input.next();
        if (String(value) === failing) throw BODY_FAILED;
      }
    }
    say(await outcome(client.process({ group: topic, topics: [topic], sessionMs: 5000, maxRecords: 10 }, copy)));
  },

  async transact() {
    for await (const line of input) {
      const [name, ...sizes] = line.split(" ");
      const send = (transaction) => {
        for (const size of sizes) {
          if (size === "fail") throw BODY_FAILED;
          try {
            transaction.send(topic, { key: "key", value: Buffer.alloc(Number(size)) });
            transaction.send(`${topic}.out`, { value: Buffer.alloc(Number(size)), partition: 1 });
          } catch {
            return; // an error of send has to fail the commit even if the body catches it
          }
        }
      };
      say(await outcome(client.transact(send, name === "-" ? {} : { transactionalId: name })));
    }
  },

  async work(parallel, leaseMs, order) {
    const stopping = new AbortController();
    void steerWorker(stopping);
    const options = { parallel: Number(parallel), leaseMs: Number(leaseMs), order, deliveriesMax: 3, retryDelayMs: 50 };
    say(await client.work({ queue: topic, topics: topic, signal: stopping.signal, ...options }, runSteps).then(() => "stopped", reasonOf));
  },

  async delay(value, delayMs) {
    say(await outcome(client.producer(topic).send({ value, headers: delay(Number(delayMs)) })));
  },

  async uncommitted() {
    for await (const record of client.read(topic, { untilEnd: true, isolationLevel: "read_uncommitted" })) sayRecord(record);
  },

  async stale(key) {
    const table = client.compacted(topic);
    sayRecord(await table.get(key, { staleOk: true }));
    for await (const record of table.scan(key, { staleOk: true })) sayRecord(record);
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
process.stdin.destroy();
