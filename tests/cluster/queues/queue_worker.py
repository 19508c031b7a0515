"""Workers of queue_faults_test.py, one per thread. They append what they see to a shared log, one JSON line per event.

    queue_worker.py QUEUE LOG THREADS ADDRESS...

The topic has the queue's name. One job in twenty always fails, and another one fails at its first attempt.
"""
import itertools
import json
import os
import random
import sys
import threading
import time

import grpc

from brokers import describe, error_of, may_repeat
from calls import Client
from flotilla.v1 import queue_pb2, queue_pb2_grpc

LEASE_S = 5
CALL_TIMEOUT_S = 4
WORK_S_MAX = 0.04


def always_fails(number):
    return number % 20 == 0


def fails(number, attempt):
    return always_fails(number) or (number % 20 == 10 and attempt == 1)


class Worker:
    def __init__(self, queue, log, stubs, max_jobs):
        self.request = {"queue": queue, "topics": [queue], "max_jobs": max_jobs, "lease_ms": 1000 * LEASE_S, "max_wait_ms": 2000}
        self.log = log
        self.stubs = itertools.cycle(stubs)
        self.stub = next(self.stubs)

    def record(self, event, job, **fields):
        line = {"event": event, "job": int(job.value), "delivery": job.delivery, "time": time.monotonic(), **fields}
        os.write(self.log, json.dumps(line).encode() + b"\n")

    def take(self, outcomes):
        """Retries on the next node until one responds. Returns the response, and when its request was sent."""
        while True:
            sent = time.monotonic()
            try:
                return self.stub.Take(queue_pb2.TakeRequest(outcomes=outcomes, **self.request), timeout=CALL_TIMEOUT_S), sent
            except grpc.RpcError as failure:
                if not may_repeat(error_of(failure)):
                    print(describe(error_of(failure)), file=sys.stderr, flush=True)
                    os._exit(1)
            self.stub = next(self.stubs)
            time.sleep(0.1)

    def process(self, job):
        time.sleep(random.uniform(0, WORK_S_MAX))
        if fails(int(job.value), job.attempt):
            self.record("failed", job)
            return queue_pb2.Outcome(receipt=job.receipt, kind=queue_pb2.OUTCOME_KIND_RETRY, error="it failed")
        self.record("succeeded", job)
        return queue_pb2.Outcome(receipt=job.receipt, kind=queue_pb2.OUTCOME_KIND_DONE)

    def run(self):
        jobs, outcomes = [], []
        while True:
            response, sent = self.take(outcomes)
            for job, outcome, result in zip(jobs, outcomes, response.results, strict=True):
                if (outcome.kind, result) == (queue_pb2.OUTCOME_KIND_DONE, queue_pb2.OUTCOME_RESULT_APPLIED):
                    self.record("done", job)
            jobs = response.jobs
            for job in jobs:
                self.record("taken", job, leased_until=sent + LEASE_S)
            outcomes = [self.process(job) for job in jobs]


def main(queue, log_file, threads, *addresses):
    log = os.open(log_file, os.O_WRONLY | os.O_APPEND)
    clients = [Client(address) for address in addresses]
    stubs = [queue_pb2_grpc.QueueServiceStub(client.channel) for client in clients]
    workers = [threading.Thread(target=Worker(queue, log, stubs, max_jobs=1 + number).run) for number in range(int(threads))]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()


if __name__ == "__main__":
    main(*sys.argv[1:])
