"""The driver for Python's asyncio. ../README.md has its commands."""

import asyncio
import sys
import time

import flotilla
from driver import OPTIONS, say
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
    async with client.producer(topic, batch_bytes=500, buffer_bytes=1 << 20) as producer:  # senders wait for room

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


async def main(command, addresses, *arguments):
    commands = {one.__name__: one for one in (produce, consume, send, create, pour, relay, lock, elect)}
    async with flotilla.aio.connect(addresses, **OPTIONS) as client:
        await commands[command](client, *arguments)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
