"""The driver for Python's asyncio. ../README.md has its commands."""

import asyncio
import signal
import sys
import time

import flotilla
from driver import CODECS, OPTIONS, condition, member_options, record_in, say, show, start_at, steering
from driver import copy_batch, outcome_of_body, send_sizes, steer_worker, steps_of, worker_options
from flotilla.v1 import admin_pb2


async def hear():
    return (await asyncio.to_thread(sys.stdin.readline)).strip()


async def tell(outcome):
    try:
        await outcome
        say("written")
    except flotilla.Error as error:
        say(error.reason)


async def produce(client, topic):
    async with client.producer(topic, batch_bytes=500, buffer_bytes=1 << 20) as producer:  # senders wait for buffer space

        async def half(name, task, first):
            for i in range(first, first + 10):
                delivery = await producer.send(f"{name}/{task}/{i}", key=str(task))
                if i % 5 == 4:
                    await delivery

        while name := await hear():
            await asyncio.gather(*(half(name, task, 0) for task in range(100)))
            say("half")
            await hear()
            await asyncio.gather(*(half(name, task, 10) for task in range(100)))
            say("done")


async def consume(client, topic, last=None):
    async for record in client.consume(topic, group=topic, session=5):
        say(record.value.decode())
        if record.value.decode() == last:
            break
        if record.value == b"slow":
            time.sleep(8)  # holds up the event loop


async def send(client, topic, *sizes):
    async with client.producer(topic) as producer:
        for delivery in [await producer.send(bytes(int(size))) for size in sizes]:
            await tell(delivery)


async def create(client, topic):
    await tell(client.admin.CreateTopic(admin_pb2.CreateTopicRequest(topic={"name": topic}, replication_factor=1)))


async def pour(client, topic, count, size):
    async with client.producer(topic) as producer:
        await producer.deliver("first")
        say("ready")
        await hear()
        for _ in range(int(count)):
            await producer.send(bytes(int(size)))
            say("taken")


async def relay(client, topic):
    async with client.producer(f"{topic}.out") as producer:
        async for record in client.consume(topic, group=topic):
            if record.value == b"last":
                break
            await producer.send(record.value)


async def call(client, _topic):
    while line := await hear():
        path, request, _ = line.split(" ", 2)
        name = path.rpartition("/")[2]
        await tell(getattr(client.admin, name)(getattr(admin_pb2, f"{name}Request").FromString(bytes.fromhex(request))))


async def write_under(client, topic, wanted):
    async with wanted as held, client.producer(topic, fence=held) as producer:
        say(held.token)
        while line := await hear():
            await tell(producer.deliver(line))


async def lock(client, topic, wait_ms=None):
    wait = wait_ms and int(wait_ms) / 1000
    await write_under(client, topic, client.lock(f"{topic}/lock", ttl=5, wait=wait, on_lost=lambda: say("lost")))


async def elect(client, topic):
    lead = client.elect(f"/{topic}/lock", "here", ttl=5, owner="driver", on_lost=lambda: say("lost"))
    await write_under(client, topic, lead)


async def write(client, topic, codec):
    async with client.producer(topic, compression={**CODECS, "any": "lz4"}[codec]) as producer:
        for delivery in [await producer.send(**record_in(line)) for line in sys.stdin]:
            try:
                say("{0.partition} {0.offset}".format(await delivery))
            except flotilla.Error as error:
                say(error.reason)


async def flood(client, topic, count, timeout_ms):
    async def send_and_close():
        async with client.producer(topic, delivery_timeout=int(timeout_ms) / 1000) as producer:
            await producer.deliver("first")
            say("ready")
            await hear()
            for _ in range(int(count)):
                await producer.send(bytes(100))

    await tell(send_and_close())


async def retry(client, topic, fail, last):
    while True:
        try:
            async for record in client.consume(topic, group=topic):
                say(value := record.value.decode())
                if value == last:
                    return
                if value == fail:
                    raise LookupError
        except LookupError:
            fail = None


async def serve(client, topic):
    async def close():
        await hear()
        await client.close()

    async with client.producer(f"{topic}.out") as producer:
        closed = asyncio.create_task(close())
        async for record in client.consume(topic, group=topic):
            await asyncio.sleep(0.2)
            await producer.deliver(record.value)
            say(record.value.decode())
        await closed


async def batches(client, topic, last):
    consumer = client.consume(topic, group=topic, session=5, max_records=10, auto_commit=False)
    async for batch in consumer.batches():
        values = [record.value.decode() for record in batch]
        say(" ".join(values))
        if last in values:
            break
        await consumer.commit()


async def read(client, topic, start, *partitions):
    async for record in client.read(topic, start=start_at(start), partitions=list(map(int, partitions)) or None, until_end=True):
        show([record])


async def obey(commands):
    while words := (await hear()).split():
        try:
            await commands[words[0]](*words[1:])
            say("ok")
        except flotilla.Error as error:
            say(error.reason)


async def steer(source, topic):
    async def poll():
        show(await source.poll(0.5))

    async with source:
        await obey({**steering(source, topic), "poll": poll})


async def member(client, topic, mode, instance=""):
    await steer(client.consume(topic, group=topic, **member_options(mode, instance)), topic)


async def reader(client, topic, start):
    await steer(client.read(topic, start=start_at(start)), topic)


async def keys(client, topic):
    say("created" if await client.create_topic(topic, partitions=3, compacted=True) else "exists")
    table = client.compacted(topic)

    async def get(key):
        if record := await table.get(key):
            say(f"{record.offset} {record.value.decode()}")

    async def put(key, value, *words):
        say((await table.put(key, value, **condition(*words))).offset)

    async def delete(key, *words):
        say((await table.delete(key, **condition(*words))).offset)

    async def scan(prefix):
        async for record in table.scan(prefix):
            say(f"{record.key.decode()} {record.value.decode()}")

    await obey({"get": get, "put": put, "delete": delete, "scan": scan})


async def process(client, topic, failing=None):
    with outcome_of_body():
        async for batch, transaction in client.process(topic, [topic], session=5, max_records=10):
            copy_batch(batch, transaction, topic, failing)


async def process_and_close(client, topic):
    processor = client.process(topic, [topic], instance="static")
    async for batch, transaction in processor:
        copy_batch(batch, transaction, topic, None)
        await processor.close()


async def transact(client, topic):
    while words := (await hear()).split():
        with outcome_of_body():
            async with client.transaction(None if words[0] == "-" else words[0]) as transaction:
                send_sizes(transaction, topic, words[1:])


async def uncommitted(client, topic):
    show([record async for record in client.read(topic, until_end=True, isolation_level="read_uncommitted")])


async def stale(client, topic, key):
    table = client.compacted(topic)
    show([await table.get(key, stale_ok=True)] + [record async for record in table.scan(key, stale_ok=True)])


async def work(client, topic, *options):
    async def handle(job):
        for name in steps_of(job, topic):
            await asyncio.to_thread(event_of(name).wait)

    worker = client.worker(topic, topic, **worker_options(*options))
    event_of = steer_worker(worker, lambda: asyncio.run(client.close()))
    try:
        await worker.run(handle)
        say("stopped")
    except flotilla.Error as error:
        say(error.reason)


async def delay(client, topic, value, delay_ms):
    async with client.producer(topic) as producer:
        await tell(producer.deliver(value, headers=flotilla.delay(int(delay_ms) / 1000)))


async def main(command, addresses, *arguments):
    async def fetch_token():
        assert asyncio.get_running_loop() is loop
        return OPTIONS["token_callback"]()

    loop = asyncio.get_running_loop()
    options = {**OPTIONS, "token_callback": fetch_token if "token_callback" in OPTIONS else None}
    async with flotilla.aio.connect(addresses, **options) as client:
        await globals()[command](client, *arguments)


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job of a shell inherits "ignore"
    asyncio.run(main(*sys.argv[1:]))
