// driver.mjs BOOTSTRAP TOPIC: the commands of ../client_matrix_test.py, with KafkaJS.
import { EventEmitter, on } from "node:events";
import process from "node:process";
import { createInterface } from "node:readline";

import kafkajs from "kafkajs";

const [bootstrap, topic] = process.argv.slice(2);
const logCreator = () => (entry) => process.stderr.write(`${JSON.stringify(entry.log)}\n`);
const kafka = new kafkajs.Kafka({ brokers: bootstrap.split(","), logCreator });

async function startProducer(options) {
  const createPartitioner = kafkajs.Partitioners.DefaultPartitioner;
  const producer = kafka.producer({ idempotent: true, createPartitioner, ...options });
  await producer.connect();
  return producer;
}

async function startConsumer() {
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 500 });
  const emitter = new EventEmitter();
  const offsets = on(emitter, "offset");
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => emitter.emit("offset", message.offset) });
  return offsets;
}

let producer, transactional, offsets;
for await (const line of createInterface({ input: process.stdin })) {
  const [command, value] = line.split(" ");
  if (command === "produce") {
    producer ??= await startProducer();
    await producer.send({ topic, messages: [{ partition: 0, value }] });
    process.stdout.write("acknowledged\n");
  } else if (command === "commit" || command === "abort") {
    transactional ??= await startProducer({ transactionalId: topic });
    const transaction = await transactional.transaction();
    await transaction.send({ topic, messages: [{ partition: 0, value }] });
    await transaction[command]();
    process.stdout.write("acknowledged\n");
  } else {
    offsets ??= await startConsumer();
    process.stdout.write(`${(await offsets.next()).value}\n`);
  }
}
