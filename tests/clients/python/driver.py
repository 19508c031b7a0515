"""The driver for Python. ../README.md has its commands."""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import flotilla
from flotilla.v1 import admin_pb2

VARIABLES = {"ca": "FLOTILLA_CA", "cert": "FLOTILLA_CERT", "key": "FLOTILLA_KEY", "api_key": "DRIVER_API_KEY"}
OPTIONS = {option: os.environ.get(variable) for option, variable in VARIABLES.items()}


def say(line):
    os.write(1, f"{line}\n".encode())


def tell(wait):
    try:
        wait()
        say("written")
    except flotilla.Error as error:
        say(error.reason)


def together(count, work):
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(work, range(count)))


def produce(client, topic):
    with client.producer(topic, batch_bytes=500) as producer:

        def half(name, task, first):
            for i in range(first, first + 10):
                delivery = producer.send(f"{name}/{task}/{i}", key=str(task))
                if i % 5 == 4:
                    delivery.result()

        for line in sys.stdin:
            together(100, lambda task: half(line.strip(), task, 0))
            say("half")
            sys.stdin.readline()
            together(100, lambda task: half(line.strip(), task, 10))
            say("done")


def consume(client, topic, last=None):
    with client.consume(topic, group=topic, session=5) as consumer:
        for record in consumer:
            say(record.value.decode())
            if record.value.decode() == last:
                break
            if record.value == b"slow":
                time.sleep(8)


def send(client, topic, *sizes):
    with client.producer(topic) as producer:
        for delivery in [producer.send(bytes(int(size))) for size in sizes]:
            tell(delivery.result)


def create(client, topic):
    tell(lambda: client.admin.CreateTopic(admin_pb2.CreateTopicRequest(topic={"name": topic}, replication_factor=1)))


def pour(client, topic, count, size):
    producer = client.producer(topic)
    producer.send("first").result()
    say("ready")
    sys.stdin.readline()
    for _ in range(int(count)):
        producer.send(bytes(int(size)))
        say("taken")


def relay(client, topic):
    with client.producer(f"{topic}.out") as producer:
        for record in client.consume(topic, group=topic):
            if record.value == b"last":
                break
            producer.send(record.value)


def write_under(client, topic, wanted):
    with wanted as held, client.producer(topic, fence=held) as producer:
        say(held.token)
        for line in sys.stdin:
            tell(producer.send(line.strip()).result)


def lock(client, topic, wait_ms=None):
    wait = wait_ms and int(wait_ms) / 1000
    write_under(client, topic, client.lock(f"{topic}/lock", ttl=5, wait=wait, on_lost=lambda: say("lost")))


def elect(client, topic):
    lead = client.elect(f"/{topic}/lock", "here", ttl=5, owner="driver", on_lost=lambda: say("lost"))
    write_under(client, topic, lead)


def bench(client, topic, seconds, tasks):
    value = os.urandom(1024)
    with client.producer(topic) as producer:
        end = time.monotonic() + int(seconds)

        def work(_):
            while (begin := time.monotonic()) < end:
                [producer.send(value) for _ in range(100)][-1].result()
                say(int((time.monotonic() - begin) * 1e6))

        together(int(tasks), work)


if __name__ == "__main__":
    commands = {one.__name__: one for one in (produce, consume, send, create, pour, relay, lock, elect, bench)}
    commands[sys.argv[1]](flotilla.connect(sys.argv[2], **OPTIONS), *sys.argv[3:])
