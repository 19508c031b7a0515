"""A member of a group as a process of its own, on generated code alone, that writes down what it does.

    crowd_worker.py poll|stream TOPIC JOURNAL ADDRESS...

The group is called as the topic, and the member as its journal. Lines of the journal:

    handled PARTITION FIRST END EPOCH TIME       TIME: when it asked for the records, or took them from its stream
    committed PARTITION FIRST END EPOCH TIME     TIME: when the broker confirmed it

When the file JOURNAL.fate appears, the worker sends itself the signal named there at the worst moment: after it has
handled records, and before it says so.
"""
import itertools
import os
import pathlib
import queue
import signal
import sys
import time

import grpc

from brokers import error_of
from flotilla.v1 import errors_pb2, group_pb2, group_pb2_grpc

SESSION_MS = 5000
RECORDS_MAX = 10


class Worker:
    def __init__(self, topic, journal):
        self.who = {"group": topic, "topics": [topic], "member": journal.name, "session_ms": SESSION_MS}
        self.journal = journal.open("a", buffering=1)
        self.fate = journal.with_suffix(".fate")
        self.done, self.uncommitted = b"", []

    def note(self, what, spans, when):
        self.journal.write("".join(f"{what} {' '.join(map(str, span))} {when}\n" for span in spans))

    def handle(self, spans, when):
        self.note("handled", spans, when)
        if spans and self.fate.exists():
            name = self.fate.read_text()
            self.fate.unlink()
            os.kill(os.getpid(), signal.Signals[name])

    def poll(self, stub):
        while True:
            asked = time.monotonic_ns()
            answer = stub.Poll(group_pb2.PollRequest(done=self.done, max_records=RECORDS_MAX, **self.who), timeout=15)
            self.note("committed", self.uncommitted, time.monotonic_ns())
            self.uncommitted = [(record.partition, record.offset, record.offset + 1, 0) for record in answer.records]
            self.handle(self.uncommitted, asked)
            self.done = answer.token

    def stream(self, stub):
        said, epochs, firsts = queue.Queue(), {}, {}
        for event in stub.Consume(self.words(said)):
            kind = event.WhichOneof("event")
            row = getattr(event, kind)
            if kind == "assigned":
                epochs[row.partition] = row.epoch
            elif kind == "revoked":
                said.put({"released": [{"topic": row.topic, "partition": row.partition, "epoch": row.epoch}]})
            elif kind == "batches":
                partition, end, epoch = row.partition, row.next_offset, epochs[row.partition]
                self.handle([(partition, row.start_offset, end, epoch)], time.monotonic_ns())
                firsts[partition, end, epoch] = row.start_offset
                said.put({"commits": [{"topic": row.topic, "partition": partition, "offset": end, "epoch": epoch}]})
            elif kind == "committed":
                spans = [(p.partition, firsts[p.partition, p.offset, p.epoch], p.offset, p.epoch) for p in row.offsets]
                self.note("committed", spans, time.monotonic_ns())

    def words(self, said):
        yield group_pb2.ConsumeRequest(start=self.who)
        while True:
            try:
                yield group_pb2.ConsumeRequest(**said.get(timeout=SESSION_MS / 5000))
            except queue.Empty:
                yield group_pb2.ConsumeRequest()


def main(way, topic, journal, *addresses):
    work = getattr(Worker(topic, pathlib.Path(journal)), way)
    options = [("grpc.enable_http_proxy", 0), ("grpc.max_reconnect_backoff_ms", 200)]
    for channel in itertools.cycle([grpc.insecure_channel(address, options) for address in addresses]):
        try:
            work(group_pb2_grpc.GroupServiceStub(channel))
        except grpc.RpcError as failure:
            error = error_of(failure)
            if error is not None and error.retry == errors_pb2.RETRY_NEVER:
                raise
        time.sleep(0.05)


if __name__ == "__main__":
    main(*sys.argv[1:])
