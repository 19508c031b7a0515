// The Node package as a user has it: packed, installed elsewhere, against three real nodes.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { flotilla, folder, install, read, start, startNodes, stopAll, tsc, until, unusedAddress } from "./nodes.mjs";

const { files, client: package_ } = install();
const { connect, FlotillaError } = package_;
const WORKER = fileURLToPath(new URL("worker.mjs", import.meta.url));

let nodes, addresses, client;
before(async () => {
  nodes = await startNodes(3);
  addresses = nodes.map((node) => node.address).join(",");
  client = connect(addresses);
  await until("the nodes are one cluster", () => client.admin.initCluster({ ifNeeded: true }).catch((error) => console.error(error.message)));
  await until("the cluster is healthy", async () => (await client.admin.getHealth()).nodesAlive === 3);
});
after(async () => {
  await client.close();
  await stopAll();
});

const makeTopic = async (topic, partitionCount = 3) => {
  await client.admin.createTopic({ topic, partitionCount });
  return topic;
};
const texts = (from, to) => Array.from({ length: to - from }, (_, i) => `${from + i}`);
/** Runs a program in the folder where the package is installed. */
function run(file, source) {
  writeFileSync(join(folder, file), source.replaceAll("ADDRESSES", addresses));
  const begun = performance.now();
  const { status, stdout, stderr } = spawnSync(process.execPath, [file], { cwd: folder, encoding: "utf8", timeout: 20_000 });
  return { status, stdout, stderr, ms: performance.now() - begun };
}

test("while partitions are added, a node and a worker die, 100 senders and a group lose and repeat nothing", async () => {
  const topic = await makeTopic("many", 6);
  const work = [WORKER, folder, addresses, "many", topic];
  const workers = [0, 1].map(() => start(process.execPath, work, { stdio: ["ignore", "pipe", "inherit"] }));
  const handled = new Set();
  for (const worker of workers) {
    worker.lines = 0;
    worker.stdout.on("data", (data) => {
      for (const line of String(data).split("\n").filter(Boolean)) handled.add(line), ++worker.lines;
    });
  }
  const producer = client.producer(topic);
  const places = new Map();
  const senders = Array.from({ length: 100 }, async (_, sender) => {
    for (const text of texts(100 * sender, 100 * sender + 100)) {
      const { partition, offset } = await producer.send({ key: text, value: text });
      places.set(`${partition}/${offset}`, text);
    }
  });
  await until("some is sent", () => places.size > 2000);
  await client.admin.addPartitions({ topic, partitionCount: 8 });
  await until("half is sent", () => places.size > 5000);
  await nodes[1].kill();
  await until("both workers work", () => workers.every((worker) => worker.lines > 0));
  workers[0].kill("SIGKILL");
  await sleep(500);
  nodes[1].start();
  await Promise.all(senders);
  assert.equal(places.size, 10_000);
  const { results } = await client.admin.listOffsets({
    items: texts(0, 8).map((partition) => ({ topic, partition: Number(partition), position: { point: "START_POINT_LATEST" } })),
  });
  assert.equal(results.reduce((sum, result) => sum + result.offsets.highWatermark, 0n), 10_000n);
  await until("everything is handled", () => handled.size === 10_000);
  // Where each sender was told, growing topic or not.
  assert.deepEqual(handled, new Set([...places].map(([place, text]) => `${text} ${place}`)));
  assert.ok([...places.keys()].some((place) => place.startsWith("7/")));
  workers[1].kill("SIGKILL");
});

test("a record is handled when the loop asks for the next one", async () => {
  const topic = await makeTopic("loops", 2);
  const producer = client.producer(topic);
  await producer.sendAll(texts(0, 20).map((value) => ({ key: "same", value })));
  const seen = async (handle) => {
    const values = [];
    try {
      for await (const record of client.consume(topic, { group: "loops" })) {
        values.push(Number(record.value));
        if (handle(values.length) === "leave") break;
      }
    } catch (error) {
      assert.equal(error.message, "the handler failed");
    }
    return values;
  };
  const fail = () => {
    throw new Error("the handler failed");
  };
  assert.deepEqual(await seen((count) => count === 6 && fail()), [0, 1, 2, 3, 4, 5]);
  assert.deepEqual(await seen((count) => (count === 4 ? "leave" : "")), [5, 6, 7, 8]);
  assert.deepEqual(await seen(() => "leave"), [8]);
  // close() lets the loop finish the record that it has.
  const consumer = client.consume(topic, { group: "loops" });
  for await (const record of consumer) if (String(record.value) === "10") void consumer.close();
  assert.deepEqual(await seen(() => "leave"), [11]);
  // Whoever is stopped while it waits leaves, too.
  const stop = new AbortController();
  setTimeout(() => stop.abort(), 300);
  for await (const record of client.consume(await makeTopic("empty"), { group: "idle", signal: stop.signal })) assert.fail(record);
  assert.equal((await client.admin.getGroup({ group: "idle" })).members.length, 0);
});

test("handlers that keep the process busy for longer than the session get each record once", async () => {
  const topic = await makeTopic("busy", 1);
  await client.producer(topic).sendAll(texts(0, 7).map((value) => ({ value })));
  const values = [];
  for await (const record of client.consume(topic, { group: "busy", sessionMs: 5000 })) {
    values.push(String(record.value));
    for (const end = Date.now() + 900; Date.now() < end; );
    if (record.offset === 6n) break;
  }
  assert.deepEqual(values, texts(0, 7));
  const { partitions, members } = await client.admin.getGroup({ group: "busy" });
  assert.deepEqual([partitions[0].offset, members.length], [6n, 0]);
});

test("64-bit fields keep every digit", async () => {
  const number = 2n ** 53n + 1n;
  const topic = await makeTopic("digits", 1);
  async function* requests() {
    const request = { topic, items: [{ batch: { records: { records: [{}] } } }] };
    for (const correlationId of [number, String(number), -number]) yield { correlationId, request };
  }
  const answers = [];
  for await (const answer of client.admin.produceStream(requests())) answers.push(answer.correlationId);
  assert.deepEqual(answers.sort(), [number, number, -number].sort());
  await assert.rejects(client.admin.getMetadata({ minVersion: 2 ** 53 }), /bigint/);
});

test("a record that cannot be written fails alone", async () => {
  const producer = client.producer(await makeTopic("large"));
  const large = Buffer.alloc(2 << 20);
  const results = await Promise.allSettled(texts(0, 100).map((key) => producer.send({ key, value: key === "50" ? large : key })));
  const failed = results.flatMap(({ reason }, i) => (reason ? [i, reason.reason] : []));
  assert.deepEqual(failed, [50, "RECORD_TOO_LARGE"]);
  const small = client.producer("large", { bufferBytes: 1 << 20 });
  const some = await Promise.allSettled(texts(0, 100).map(() => small.send({ value: Buffer.alloc(100_000) })));
  assert.equal(some.filter(({ reason }) => reason?.reason === "BUFFER_FULL").length, 90);
  assert.equal(await small.sendAll(texts(0, 100).map(() => ({ value: Buffer.alloc(100_000) }))), 100);
});

test("the partition of a record is the one that the protos' vectors say", () => {
  const { murmur2, hashOfItem } = createRequire(import.meta.url)(join(folder, "node_modules/flotilla-client/dist/placing.js"));
  const protos = read(fileURLToPath(new URL("../../../proto/flotilla/v1/records.proto", import.meta.url)));
  const keys = [...protos.matchAll(/^\/\/ +"(.*)".* (-?\d+) +\d+ +\d+ +(\d+)$/gm)];
  const items = [...protos.matchAll(/^\/\/ +(\d+) +(\d+) +\d+ +\d+ +(\d+)$/gm)];
  assert.deepEqual([keys.length, items.length], [8, 4]);
  for (const [, key, hash, of100] of keys) {
    const ours = murmur2(Buffer.from(key));
    assert.deepEqual([ours, ours % 100], [hash & 0x7fffffff, Number(of100)]);
  }
  for (const [, id, sequence, of100] of items) assert.equal(hashOfItem(BigInt(id), BigInt(sequence)) % 100, Number(of100));
});

test("mistakes are named", async () => {
  const producer = client.producer("nowhere");
  const reasons = { TOPIC_NOT_FOUND: () => producer.send({ value: "x" }), INVALID_ARGUMENT: () => producer.send({ key: "x" }) };
  for (const [reason, call] of Object.entries(reasons)) await assert.rejects(call, { name: "FlotillaError", reason, retry: "NEVER" });
  await assert.rejects(client.admin.createTopic({ topic: "x", partitions: 3 }), /no field partitions; it has topic, partitionCount/);
  for (const address of ["", "http://a:9650", "a:b", "a:0", "a:1:2"]) assert.throws(() => connect(address), FlotillaError);
  for (const address of ["a", " a:1, b:2 ;c", "::1", "[::1]:1", ["a", "b:1"]]) connect(address).close();
  assert.throws(() => connect("a", { ca: "/nowhere" }), /ca cannot be read/);
  await assert.rejects(connect(await unusedAddress(), { timeoutMs: 300 }).admin.getHealth(), { reason: "UNREACHABLE", retry: "SAFE" });
});

test("programs end by themselves, with everything sent or a word about what is not", async () => {
  const topic = await makeTopic("ends", 1);
  const connected = run("connected.mjs", `import { connect } from "flotilla-client";
    const client = connect("ADDRESSES"); await client.admin.getHealth(); client.producer("ends"); client.consume("ends", { group: "g" });`);
  assert.deepEqual([connected.status, connected.stderr, connected.ms < 5000], [0, "", true]);
  const sent = run("sent.cjs", `const { connect } = require("flotilla-client");
    const producer = connect("ADDRESSES").producer("ends"); for (let i = 0; i < 1000; ++i) producer.send({ value: String(i) });`);
  assert.deepEqual([sent.status, sent.stderr], [0, ""]);
  assert.equal((await client.producer(topic).send({ value: "next" })).offset, 1000n);
  const lost = run("lost.cjs", `const { connect } = require("flotilla-client");
    const producer = connect("ADDRESSES").producer("ends"); for (let i = 0; i < 7; ++i) producer.send({ value: "x" }); process.exit(0);`);
  assert.deepEqual([lost.status, /7 records for ends/.test(lost.stderr)], [1, true]);
});

test("the package has types, and nothing that runs while it is installed", () => {
  assert.ok(files.includes("dist/index.d.ts") && files.includes("LICENSE") && !files.some((file) => file.startsWith("src/")));
  const { scripts } = JSON.parse(read(join(folder, "node_modules/flotilla-client/package.json")));
  assert.deepEqual(Object.keys(scripts), ["build", "prepack"]);
  const source = `import { connect, type ConsumedRecord, type messages } from "flotilla-client";
    const client = connect(["a:9650"], { timeoutMs: 1 });
    export const place: Promise<{ offset: bigint }> = client.producer("t").send({ key: "k", value: Buffer.from("v"), headers: { a: "b" } });
    export async function work(handle: (record: ConsumedRecord) => void) {
      for await (const record of client.consume(["t"], { group: "g" })) handle(record);
      const { topic }: messages.GetTopicResponse = await client.admin.getTopic({ topic: "t" });
      const count: number | undefined = topic?.partitionCount;
      // @ts-expect-error
      await client.admin.createTopic({ topic: "t", partitions: count });
      // @ts-expect-error
      await client.producer("t").send({ key: "k" });
    }`;
  for (const file of ["typed.mts", "typed.cts"]) writeFileSync(join(folder, file), source);
  tsc("--noEmit", "--strict", "--target", "es2022", "--lib", "es2022", "--module", "nodenext", "typed.mts", "typed.cts");
});

test("TLS by files and by text, with the name that all nodes' certificates carry", async () => {
  const path = (file) => join(folder, "certs", file);
  flotilla("cert", "init", path(""));
  flotilla("cert", "node", "n1", "--dir", path(""), "--address", "127.0.0.1");
  flotilla("cert", "client", "app", "--dir", path(""));
  const [node] = await startNodes(1, `tls: { mode: required, ca: ${path("ca.crt")}, cert: ${path("n1.crt")}, key: ${path("n1.key")} }`);
  const ours = { ca: path("ca.crt"), cert: read(path("app.crt")), key: path("app.key") };
  const secure = connect(node.address, ours);
  await until("the node answers", () => secure.admin.getServerInfo().then(() => true, () => false));
  await assert.rejects(connect(node.address, { ca: ours.ca, timeoutMs: 500 }).admin.getServerInfo(), FlotillaError);
  await assert.rejects(connect(node.address, { timeoutMs: 500 }).admin.getServerInfo(), FlotillaError);
  assert.throws(() => connect(node.address, { ca: ours.ca, cert: ours.cert }), /without key/);
  await secure.close();
});

test("a null header value differs from an empty one, also when the record is sent on", async () => {
  await client.createTopic("nulls", { compacted: true });
  const producer = client.producer("nulls");
  await producer.send({ key: "first", value: "v", headers: { null: null, empty: "" } });
  await producer.send({ ...(await client.compacted("nulls").get("first")), key: "second" });
  const { headers } = await client.compacted("nulls").get("second");
  assert.deepEqual(headers, [{ key: "null", value: Buffer.alloc(0), valueIsNull: true }, { key: "empty", value: Buffer.alloc(0) }]);
});
