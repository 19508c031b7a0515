// What the conformance script cannot see of the Node package: its own codec, calls from timers, and how it ends.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, before, test } from "node:test";
import { install, startNodes, stopAll, until, unusedAddress } from "./nodes.mjs";
import { Relay } from "./relay.mjs";

const { connect, RejectError } = install().client;

let node, client;
async function startCluster(advertise) {
  const [started] = await startNodes(1, "", advertise);
  const admin = connect(started.address);
  await until("the node is a cluster", () => admin.admin.initCluster({ ifNeeded: true }).catch(() => undefined));
  await admin.close();
  return started;
}
before(async () => {
  node = await startCluster();
  client = connect(node.address);
});
after(async () => {
  await client.close();
  await stopAll();
});

const texts = (count) => Array.from({ length: count }, (_, i) => `${i}`);
const valuesOf = (records) => records.map(({ value }) => String(value));
async function fill(topic, count, partitions = 1) {
  await client.createTopic(topic, { partitions });
  await client.producer(topic).sendAll(texts(count).map((value, i) => ({ value, partition: i % partitions })));
  return topic;
}
async function readAll(topic) {
  const records = [];
  for await (const batch of client.read(topic, { untilEnd: true }).batches()) records.push(...batch);
  return records;
}
const nextBatch = (source) => until("a batch comes", async () => [await source.poll(200)].find((batch) => batch.length > 0));
const describe = (group) => client.admin.getGroup({ group });
const committed = async (group) => (await describe(group)).partitions.map(({ offset }) => offset);

for (const compression of ["lz4", "zstd"]) {
  test(`the broker decompresses what ${compression} has compressed`, async () => {
    await client.createTopic(compression, { partitions: 1 });
    // Around the limits of the format: a length in the token, in one more byte, in several, and the end of a block.
    const sizes = [0, 1, 12, 13, 14, 15, 16, 19, 20, 269, 270, 274, 525, 65_520, 65_527, 65_528, 65_529, 65_536, 200_000];
    const values = sizes.flatMap((size) => [Buffer.alloc(size, "a"), Buffer.concat([randomBytes(size), Buffer.alloc(2000, "abc")])]);
    values.push(randomBytes(100_000));
    const producer = client.producer(compression, { compression });
    for (const value of values) await producer.send({ value });
    assert.deepEqual((await readAll(compression)).map(({ value }) => value), values);
    const codec = `CODEC_${compression.toUpperCase()}`;
    const request = { partitions: [{ topic: compression, start: { lastRecords: 3 } }], acceptedCodecs: [codec] };
    const [repeated, , random] = (await client.admin.fetch(request)).partitions[0].batches;
    assert.ok(repeated.codec === codec && repeated.compressedRecords.length < 2000 && random.codec !== codec);
  });
}

test("a consumed record is relayed by its key, not to the partition that it came from", async () => {
  await client.createTopic("narrow", { partitions: 1 });
  const record = (await readAll(await fill("wide", 3, 3))).find(({ partition }) => partition === 2);
  const producer = client.producer("narrow");
  assert.deepEqual(await producer.send({ ...record, value: "changed" }), { partition: 0, offset: 0n });
  await assert.rejects(producer.send({ value: "x", partition: 2 }), { reason: "PARTITION_NOT_FOUND" });
  await assert.rejects(producer.send({ value: "x", partition: -1 }), { reason: "INVALID_ARGUMENT" });
  await client.admin.addPartitions({ topic: "narrow", partitionCount: 3 });
  assert.deepEqual(await producer.send({ value: "x", partition: 2 }), { partition: 2, offset: 0n });
});

test("a record that is refused among batches in flight fails alone, and its partition keeps its order", async () => {
  await client.createTopic("gaps", { partitions: 2 });
  const producer = client.producer("gaps", { batchBytes: 200 });
  await producer.send({ value: "x".repeat(50), partition: 1 });
  const future = Date.now() + 86_400_000;
  const sends = texts(200).map((value) => producer.send({ value, partition: 0, timestampMs: value === "70" ? future : null }));
  const failed = (await Promise.allSettled(sends)).flatMap(({ reason }, i) => (reason ? [i, reason.reason] : []));
  assert.deepEqual(failed, [70, "TIMESTAMP_OUT_OF_RANGE"]);
  const stored = (await readAll("gaps")).filter(({ partition }) => partition === 0);
  assert.deepEqual(valuesOf(stored), texts(200).filter((value) => value !== "70"));
});

test("a record that timed out in flight may have been written, one in the queue was not, and the producer goes on", async (t) => {
  const hidden = await startCluster(await unusedAddress());
  const relay = await Relay.open(t, hidden.address);
  const far = connect(relay.address);
  await far.createTopic("late", { partitions: 1 });
  const producer = far.producer("late", { deliveryTimeoutMs: 3000, batchBytes: 1, compression: "lz4" });
  await until("the first record is written", () => producer.send({ value: "first" }).catch(() => undefined));
  relay.frozen = true;
  const errors = await Promise.all(texts(20).map((value) => producer.send({ value }).then(assert.fail, (error) => error)));
  assert.deepEqual([errors[0].reason, errors[0].retry, errors[19].retry], ["TIMED_OUT", "IF_IDEMPOTENT", "SAFE"]);
  assert.equal(producer.unacknowledged, 0);
  relay.disconnect();
  relay.frozen = false;
  await until("the next record is written", () => producer.send({ value: "next" }).catch((error) => assert.notEqual(error.retry, "NEVER")));
  await far.close();
  await hidden.kill();
});

test("a compare-and-set whose response was lost succeeds", async (t) => {
  await client.createTopic("cas", { compacted: true });
  const relay = await Relay.open(t, node.address);
  const far = connect(relay.address);
  const table = far.compacted("cas");
  const first = await table.put("k", "1", { ifAbsent: true });
  relay.deaf = true;
  const second = table.put("k", "2", { ifOffset: first.offset });
  await until("it is written", async () => String((await client.compacted("cas").get("k")).value) === "2");
  relay.disconnect();
  relay.deaf = false;
  assert.equal((await second).offset, first.offset + 1n);
  for (const condition of [first.offset, { offset: 1n }, { ifOffset: null }]) {
    await assert.rejects(table.put("k", "3", condition), { reason: "INVALID_ARGUMENT" });
  }
  await far.close();
});

test("an advertised address is left alone while the bootstrap address works, and is never used for another cluster", async (t) => {
  const advertised = await Relay.open(t, node.address);
  const other = await startCluster(advertised.address);
  const bootstrap = await Relay.open(t, other.address);
  const far = connect(bootstrap.address);
  await far.createTopic("ours");
  const { clusterId } = await far.admin.getMetadata({ nodesOnly: true });
  assert.equal(advertised.connections, 0);
  bootstrap.close();
  let answered = false;
  const info = far.admin.getServerInfo({}, { timeoutMs: 120_000 }).finally(() => (answered = true));
  await until("the other cluster was probed twice", () => answered || advertised.connections >= 4);
  advertised.target = other.address;
  assert.equal((await info).clusterId, clusterId);
  await far.close();
  await other.kill();
});

test("a stream is opened at the next address when a node is dead or frozen", async (t) => {
  const [dead, frozen] = [await Relay.open(t, node.address), await Relay.open(t, node.address)];
  dead.close();
  frozen.frozen = true;
  const topic = await fill("streams", 1);
  t.mock.method(Math, "random", () => 0); // begins at the first address
  const far = connect([dead.address, frozen.address, node.address]);
  const events = [];
  for await (const event of far.admin.subscribe({ topics: [{ topic }], untilEnd: true })) events.push(event);
  assert.ok(frozen.connections > 0 && events.some(({ batches }) => batches));
  await far.close();
});

test("the first commit keeps a partition that a rebalance is about to take", async () => {
  const topic = await fill("switch", 20, 2);
  const [first, second] = [0, 1].map(() => client.consume(topic, { group: topic }));
  const handled = [0n, 0n];
  for (const { partition } of await nextBatch(first)) ++handled[partition];
  assert.deepEqual(await second.poll(0), []);
  await first.commit();
  assert.deepEqual([await committed(topic), handled], [[10n, 10n], [10n, 10n]]);
  await Promise.all([first.close(), second.close()]);
});

test("a commit in onRevoked does not commit the batch whose handler has failed", async () => {
  const topic = await fill("revoked", 10);
  const consumer = client.consume(topic, { group: topic, autoCommit: false, maxRecords: 4, onRevoked: () => consumer.commit() });
  await assert.rejects(async () => {
    for await (const batch of consumer.batches()) if (batch[0].offset === 4n) throw new Error("the handler has failed");
  }, /the handler has failed/);
  assert.deepEqual(await committed(topic), [4n]);
});

test("a callback's error ends the poll, even one that looks transient", async () => {
  const topic = await fill("callback", 1);
  const unreachable = connect(await unusedAddress(), { timeoutMs: 1 });
  const consumer = client.consume(topic, { group: topic, onAssigned: () => unreachable.admin.getHealth() });
  await assert.rejects(nextBatch(consumer), { name: "FlotillaError" });
  await consumer.close();
});

test("a generator function is refused as a handler, and nothing counts as processed", async () => {
  const topic = await fill("generators", 1);
  const refused = { reason: "INVALID_ARGUMENT", message: /returns a generator/ };
  const signal = AbortSignal.timeout(30_000);
  for (const handler of [function* () {}, async function* () {}]) {
    await assert.rejects(client.work({ queue: topic, topics: topic, signal }, handler), refused);
    await assert.rejects(client.process({ group: topic, topics: topic, signal }, handler), refused);
    await assert.rejects(client.transact(handler), refused);
    await assert.rejects(client.lock(topic, handler), refused);
    const consumer = client.consume(topic, { group: topic, onAssigned: handler });
    await assert.rejects(nextBatch(consumer), refused);
    await consumer.close();
  }
  const { doneTotal, failedTotal, inFlight } = (await client.admin.getQueue({ queue: topic })).counts;
  assert.deepEqual([doneTotal, failedTotal, inFlight, ...(await committed(topic))], [0n, 0n, 0n, 0n]);
});

test("a handler may throw any value", async (t) => {
  t.mock.method(process, "emitWarning", () => undefined);
  const values = [undefined, null, Symbol("a"), Object.create(null), Object.assign(new RejectError(), { message: 7 })];
  const topic = await fill("thrown", values.length);
  const stopping = new AbortController();
  const options = { queue: topic, topics: topic, deliveriesMax: 1, signal: stopping.signal };
  await client.work(options, ({ offset }) => {
    if (Number(offset) === values.length - 1) stopping.abort();
    throw values[offset];
  });
  assert.equal((await client.admin.getQueue({ queue: topic })).counts.failedTotal, BigInt(values.length));
});

test("an unknown option causes one warning, and a config value may be a number", async (t) => {
  const emitWarning = t.mock.method(process, "emitWarning", () => undefined);
  assert.equal(await client.createTopic("typos", { partitions: 1, config: { retention_ms: 86_400_000 } }), true);
  for (const autocommit of [false, true]) await client.consume("typos", { group: "typos", maxRecords: 1, autocommit }).close();
  const warnings = emitWarning.mock.calls.map(({ arguments: [text] }) => String(text)).filter((text) => text.includes("unknown option"));
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /^consume ignores the unknown option autocommit; .*autoCommit/);
});

test("a stopped consumer commits until it is closed", async () => {
  const topic = await fill("stopped", 10);
  const consumer = client.consume(topic, { group: topic, autoCommit: false });
  for await (const { offset } of consumer) if (offset === 2n) consumer.stop();
  await consumer.commit();
  assert.deepEqual([await committed(topic), (await describe(topic)).members.length], [[3n], 1]);
  await consumer.close();
  assert.equal((await describe(topic)).members.length, 0);
  await assert.rejects(consumer.poll(), { reason: "CLOSED" });
});

for (const kind of ["consumer", "reader"]) {
  test(`a ${kind} is paused, moved and resumed from outside while its loop waits`, async () => {
    const topic = await fill(`outside-${kind}`, 3);
    const source = kind === "reader" ? client.read(topic) : client.consume(topic, { group: topic, sessionMs: 5000 });
    const values = [];
    const loop = (async () => {
      for await (const { value } of source) values.push(String(value));
    })();
    await until("all is read", () => values.length === 3);
    await source.pause({ topic, partition: 0 });
    await client.producer(topic).send({ value: "3" });
    await source.seek({ topic, partition: 0 }, 1);
    assert.equal(values.length, 3);
    await source.resume({ topic, partition: 0 });
    await until("it is read again", () => values.length >= 6);
    await source.close();
    await loop;
    assert.deepEqual(values, ["0", "1", "2", "1", "2", "3"]);
  });
}

test("a reader goes on after a loop that was left, and reads partitions that are added", async () => {
  const topic = await fill("reader", 3);
  const reader = client.read(topic);
  for await (const { offset } of reader) if (offset === 1n) break;
  assert.deepEqual(valuesOf(await nextBatch(reader)), ["2"]);
  await client.admin.addPartitions({ topic, partitionCount: 2 });
  await client.producer(topic).send({ value: "added", partition: 1 });
  assert.deepEqual(valuesOf(await nextBatch(reader)), ["added"]);
  await reader.seek({ topic, partition: 0 }, 99);
  await assert.rejects(nextBatch(reader), { reason: "OFFSET_OUT_OF_RANGE" });
  await reader.close();
});

test("a self-fetching member goes on after records that were trimmed away", async () => {
  const topic = await fill("trimmed", 10);
  await client.admin.commitOffsets({ group: topic, offsets: [{ topic, offset: 1 }] });
  await client.admin.trimPartition({ partition: { topic }, beforeOffset: 8 });
  const notices = [];
  const consumer = client.consume(topic, { group: topic, autoCommit: false, onNotice: (notice) => notices.push(notice) });
  assert.deepEqual(valuesOf(await nextBatch(consumer)), ["8", "9"]);
  assert.deepEqual(notices.map(({ kind, nextOffset }) => [kind, nextOffset]), [["POLL_NOTICE_KIND_TRIMMED", 8n]]);
  await consumer.close();
});

test("a poll keeps its timeout during an outage, until the outage is too long", async () => {
  const far = connect(await unusedAddress(), { timeoutMs: 1000 });
  for (const source of [far.consume("t", { group: "g" }), far.read("t")]) {
    assert.deepEqual(await source.poll(0), []);
    await assert.rejects(source.poll(60_000), { reason: "UNREACHABLE" });
  }
  await far.close();
});

test("closing the client ends the loop, lets its handler send, and releases the lock around them", async () => {
  const topic = await fill("closing", 2);
  const far = connect(node.address);
  let closed;
  await far.lock("/closing/lock", async (lock) => {
    const producer = far.producer(topic, { fence: lock });
    for await (const record of far.consume(topic, { group: topic, closeTimeoutMs: 30_000 })) {
      closed = far.close();
      await producer.ready();
      await producer.send(record);
    }
  });
  await closed;
  assert.deepEqual([valuesOf(await readAll(topic)), await committed(topic)], [["0", "1", "0"], [1n]]);
  assert.deepEqual((await client.admin.describeLock({ name: "/closing/lock" })).lock.holders, []);
});
