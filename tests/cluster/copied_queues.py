"""A queue's worker from a bare stub, for the scenes of mirror and backup."""
from calls import TIMEOUT_S
from flotilla.v1 import queue_pb2, queue_pb2_grpc
from nodes import wait_until


class Worker:
    def __init__(self, client, queue, topic=None):
        self.stub, self.queue, self.topic = queue_pb2_grpc.QueueServiceStub(client.channel), queue, topic or queue

    def take(self, count):
        """At least `count` jobs, with leases that outlast the test."""
        request = queue_pb2.TakeRequest(queue=self.queue, topics=[self.topic], max_jobs=100, lease_ms=3_600_000, max_wait_ms=500)
        jobs = []
        wait_until(f"{count} jobs", lambda: jobs.extend(self.stub.Take(request, timeout=TIMEOUT_S).jobs) or len(jobs) >= count)
        return jobs

    def finish(self, *done, reject=None):
        """Returns when the dead letter of `reject` is written."""
        outcomes = [{"receipt": job.receipt, "kind": "OUTCOME_KIND_DONE"} for job in done]
        if reject:
            outcomes.append({"receipt": reject.receipt, "kind": "OUTCOME_KIND_REJECT"})
        self.stub.Settle(queue_pb2.SettleRequest(queue=self.queue, outcomes=outcomes), timeout=TIMEOUT_S)
        wait_until("the dead letter is written", lambda: not reject or self.counts().dead_total)

    def counts(self):
        return self.stub.GetQueue(queue_pb2.GetQueueRequest(queue=self.queue), timeout=TIMEOUT_S).counts

    def redrive(self):
        return self.stub.RedriveQueue(queue_pb2.RedriveQueueRequest(queue=self.queue), timeout=TIMEOUT_S).redriven
