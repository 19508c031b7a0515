"""The driver for Python. ../README.md has its commands."""

import collections
import contextlib
import datetime
import importlib
import os
import pathlib
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import flotilla
from flotilla.v1 import admin_pb2
from google.protobuf import descriptor_pool

VARIABLES = {"ca": "FLOTILLA_CA", "cert": "FLOTILLA_CERT", "key": "FLOTILLA_KEY", "api_key": "DRIVER_API_KEY"}
OPTIONS = {option: os.environ.get(variable) for option, variable in VARIABLES.items()}
OPTIONS["token_file"] = os.environ.get("DRIVER_TOKEN_FILE")
OPTIONS["rack"] = os.environ.get("DRIVER_RACK")
if "DRIVER_TOKEN_CALLBACK" in os.environ:
    OPTIONS["token_callback"] = pathlib.Path(os.environ["DRIVER_TOKEN_CALLBACK"]).read_text
CODECS = {"none": "none", "any": "zstd"}


def say(line):
    os.write(1, f"{line}\n".encode())


def tell(wait):
    try:
        wait()
        say("written")
    except flotilla.Error as error:
        say(error.reason)


def show(records):
    for record in records:
        say(f"{record.partition} {record.offset} {record.value.decode()}")


def record_in(line):
    key, value, *partition = line.split()
    return {"key": None if key == "-" else key, "value": value, "partition": int(partition[0]) if partition else None}


def start_at(word):
    kind, _, number = word.partition(":")
    return datetime.datetime.fromtimestamp(int(number) / 1000) if kind == "time" else int(number) if number else kind


def condition(word=None):
    return {} if word is None else {"if_absent": True} if word == "absent" else {"if_offset": int(word)}


def member_options(mode, instance):
    def report(kind):
        return lambda partitions: say(" ".join([kind, *(str(one.partition) for one in partitions)]))

    manual = {"auto_commit": False, **{f"on_{kind}": report(kind) for kind in ("assigned", "revoked", "lost")}}
    return {"session": 5, "max_records": 10, "instance": instance, **(manual if mode == "manual" else {})}


def steering(source, topic):
    return {
        "commit": lambda: source.commit(),
        "seek": lambda partition, offset: source.seek((topic, int(partition)), int(offset)),
        "pause": lambda partition: source.pause((topic, int(partition))),
        "resume": lambda partition: source.resume((topic, int(partition))),
    }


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


def unary_call(client, line):
    """Returns the stub's method and the request."""
    path, request, _ = line.split(" ", 2)
    method = descriptor_pool.Default().FindMethodByName(path[1:].replace("/", "."))
    module = "flotilla.v1." + pathlib.Path(method.containing_service.file.name).stem + "_pb2"
    stub = client.stub(getattr(importlib.import_module(module + "_grpc"), method.containing_service.name + "Stub"))
    return getattr(stub, method.name), getattr(importlib.import_module(module), method.input_type.name).FromString(bytes.fromhex(request))


def call(client, _topic):
    for line in sys.stdin:
        method, request = unary_call(client, line)
        tell(lambda: method(request))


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


def write(client, topic, codec):
    with client.producer(topic, compression=CODECS[codec]) as producer:
        for delivery in [producer.send(**record_in(line)) for line in sys.stdin]:
            say(delivery.exception().reason if delivery.exception() else "{0.partition} {0.offset}".format(delivery.result()))


def flood(client, topic, count, timeout_ms):
    producer = client.producer(topic, delivery_timeout=int(timeout_ms) / 1000)
    producer.send("first").result()
    say("ready")
    sys.stdin.readline()
    for _ in range(int(count)):
        producer.send(bytes(100))
    tell(producer.close)


def retry(client, topic, fail, last):
    while True:
        try:
            for record in client.consume(topic, group=topic):
                say(value := record.value.decode())
                if value == last:
                    return
                if value == fail:
                    raise LookupError
        except LookupError:
            fail = None


def serve(client, topic):
    producer = client.producer(f"{topic}.out")
    with ThreadPoolExecutor() as pool:
        closed = pool.submit(lambda: (sys.stdin.readline(), client.close()))
        for record in client.consume(topic, group=topic):
            time.sleep(0.2)
            producer.send(record.value).result()
            say(record.value.decode())
        closed.result()


def batches(client, topic, last):
    consumer = client.consume(topic, group=topic, session=5, max_records=10, auto_commit=False)
    for batch in consumer.batches():
        values = [record.value.decode() for record in batch]
        say(" ".join(values))
        if last in values:
            break
        consumer.commit()


def read(client, topic, start, *partitions):
    show(client.read(topic, start=start_at(start), partitions=list(map(int, partitions)) or None, until_end=True))


def obey(commands):
    for name, *words in map(str.split, sys.stdin):
        try:
            commands[name](*words)
            say("ok")
        except flotilla.Error as error:
            say(error.reason)


def steer(source, topic):
    with source:
        obey({**steering(source, topic), "poll": lambda: show(source.poll(0.5))})


def member(client, topic, mode, instance=""):
    steer(client.consume(topic, group=topic, **member_options(mode, instance)), topic)


def reader(client, topic, start):
    steer(client.read(topic, start=start_at(start)), topic)


def keys(client, topic):
    say("created" if client.create_topic(topic, partitions=3, compacted=True) else "exists")
    table = client.compacted(topic)
    obey(
        {
            "get": lambda key: (record := table.get(key)) and say(f"{record.offset} {record.value.decode()}"),
            "put": lambda key, value, *words: say(table.put(key, value, **condition(*words)).offset),
            "delete": lambda key, *words: say(table.delete(key, **condition(*words)).offset),
            "scan": lambda prefix: [say(f"{one.key.decode()} {one.value.decode()}") for one in table.scan(prefix)],
        }
    )


class BodyFailed(Exception):
    pass


@contextlib.contextmanager
def outcome_of_body():
    try:
        yield
        say("written")
    except BodyFailed:
        say("failed")
    except flotilla.Error as error:
        say(error.reason)


def copy_batch(batch, transaction, topic, failing):
    for record in batch:
        transaction.send(f"{topic}.out", record.value)
        say(record.value.decode())
        if record.value == b"wait":
            sys.stdin.readline()
        if record.value.decode() == failing:
            raise BodyFailed


def send_sizes(transaction, topic, sizes):
    for size in sizes:
        if size == "fail":
            raise BodyFailed
        with contextlib.suppress(flotilla.Error):  # it has to fail the commit even if the body catches it
            transaction.send(topic, bytes(int(size)), key="key")
            transaction.send(f"{topic}.out", bytes(int(size)), partition=1)


def process(client, topic, failing=None):
    with outcome_of_body():
        for batch, transaction in client.process(topic, [topic], session=5, max_records=10):
            copy_batch(batch, transaction, topic, failing)


def process_and_close(client, topic):
    processor = client.process(topic, [topic], instance="static")
    for batch, transaction in processor:
        copy_batch(batch, transaction, topic, None)
        processor.close()


def transact(client, topic):
    for name, *sizes in map(str.split, sys.stdin):
        with outcome_of_body(), client.transaction(None if name == "-" else name) as transaction:
            send_sizes(transaction, topic, sizes)


def uncommitted(client, topic):
    show(client.read(topic, until_end=True, isolation_level="read_uncommitted"))


def stale(client, topic, key):
    table = client.compacted(topic)
    show([table.get(key, stale_ok=True), *table.scan(key, stale_ok=True)])


def worker_options(parallel, lease_ms, order=None):
    return dict(parallel=int(parallel), lease=int(lease_ms) / 1000, order=order, deliveries_max=3, retry_delay=0.05)


def steer_worker(worker, close):
    """Reads the input in the background. Returns a function that gives the event of the line `go NAME`."""
    events, lock = collections.defaultdict(threading.Event), threading.Lock()

    def event_of(name):
        with lock:
            return events[name]

    def listen():
        for words in map(str.split, open(0, closefd=False)):  # Python cannot exit while a thread reads sys.stdin
            if words[0] == "go":
                event_of(words[1]).set()
            elif words[0] == "close":
                threading.Thread(target=close).start()
            else:
                worker.stop()
        worker.stop()

    threading.Thread(target=listen, daemon=True).start()
    return event_of


class Unprintable(Exception):
    def __str__(self):
        return self.missing


def steps_of(job, topic):
    """Runs the steps of the job's value, and yields its name at `hold`."""
    say(f"{job.value.decode()} {job.delivery}")
    name, *steps = job.value.decode().split(":")
    failures = {"fail": OSError("out of paper"), "reject": flotilla.Reject("no such address"), "later": flotilla.RetryAfter(3600)}
    for step in steps:
        if step == "hold":
            yield name
        elif step == "send":
            job.transaction.send(f"{topic}.out", name)
        elif step == "misname":
            job.transaction.send("a b", name)
        elif step == "unprintable":
            raise Unprintable
        else:
            raise failures[step]


def work(client, topic, *options):
    worker = client.worker(topic, topic, **worker_options(*options))
    event_of = steer_worker(worker, client.close)
    try:
        worker.run(lambda job: [event_of(name).wait() for name in steps_of(job, topic)])
        say("stopped")
    except flotilla.Error as error:
        say(error.reason)


def delay(client, topic, value, delay_ms):
    with client.producer(topic) as producer:
        tell(producer.send(value, headers=flotilla.delay(int(delay_ms) / 1000)).result)


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job of a shell inherits "ignore"
    globals()[sys.argv[1]](flotilla.connect(sys.argv[2], **OPTIONS), *sys.argv[3:])
