"""One work queue, called through generated code."""
from calls import TIMEOUT_S, text_of
from flotilla.v1 import produce_pb2, queue_pb2, queue_pb2_grpc
from nodes import PATIENCE_S, wait_until

DONE, RETRY, REJECT = queue_pb2.OUTCOME_KIND_DONE, queue_pb2.OUTCOME_KIND_RETRY, queue_pb2.OUTCOME_KIND_REJECT
APPLIED = queue_pb2.OUTCOME_RESULT_APPLIED
BY_KEY = {"order": queue_pb2.QUEUE_ORDER_KEY}
CALL_JOBS_MAX = 10_000
BATCH_RECORDS = 1000


def produce(client, topic, records):
    """Appends to partition 0. A record is a dict of its fields, or its value."""
    records = [{"value": record} if isinstance(record, bytes) else record for record in records]
    for first in range(0, len(records), BATCH_RECORDS):
        item = {"partition": 0, "batch": {"records": {"records": records[first:first + BATCH_RECORDS]}}}
        result = client.produce.Produce(produce_pb2.ProduceRequest(topic={"name": topic}, items=[item]), timeout=TIMEOUT_S).results[0]
        assert not result.HasField("error"), text_of(result.error)


def values_of(records):
    return [record.value for record in records]


def headers_of(record):
    return {header.key: header.value.decode() for header in record.headers}


class Queue:
    def __init__(self, client, name, *topics):
        self.client = client
        self.name = name
        self.topics = topics

    def call(self, method, **fields):
        request = getattr(queue_pb2, method + "Request")(queue=self.name, **fields)
        return getattr(queue_pb2_grpc.QueueServiceStub(self.client.channel), method)(request, timeout=TIMEOUT_S)

    def take(self, **fields):
        return list(self.call("Take", topics=self.topics, **fields).jobs)

    def take_exactly(self, count, **fields):
        jobs = []
        while len(jobs) < count:
            wanted = min(count - len(jobs), CALL_JOBS_MAX)
            jobs += wait_until(f"a job follows the first {len(jobs)} of {count}", lambda: self.take(max_jobs=wanted, **fields))
        return jobs

    def settle(self, kind, jobs, **fields):
        """Every outcome must be applied."""
        for first in range(0, len(jobs), CALL_JOBS_MAX):
            outcomes = [{"receipt": job.receipt, "kind": kind, **fields} for job in jobs[first:first + CALL_JOBS_MAX]]
            results = list(self.call("Settle", outcomes=outcomes).results)
            assert results == [APPLIED] * len(outcomes), f"{results.count(APPLIED)} of {len(outcomes)} outcomes were applied"

    def describe(self):
        return self.call("GetQueue")

    def await_counts(self, timeout_s=PATIENCE_S, **expected):
        seen = [None]

        def reached():
            seen[0] = self.describe()
            return all(getattr(seen[0].counts, name) == count for name, count in expected.items())

        try:
            wait_until(f"{self.name} has the counts {expected}", reached, timeout_s)
        except AssertionError as failure:
            raise AssertionError(f"{failure}\n{seen[0]}") from None

    def dead_letters(self):
        return [record for _, record in self.client.read(self.name + ".dead")[0]]
