"""A transactional producer on generated code, for tests that need a transaction to stay open."""
from calls import TIMEOUT_S
from flotilla.v1 import produce_pb2, transaction_pb2, transaction_pb2_grpc


class TransactionalProducer:
    def __init__(self, client, transactional_id, timeout_ms=600_000):
        self.client = client
        self.state = self.call("InitTransactions", transactional_id=transactional_id, timeout_ms=timeout_ms).producer

    @property
    def transaction_id(self):
        return self.state.transaction_id

    def call(self, method, **fields):
        request = getattr(transaction_pb2, method + "Request")(**fields)
        return getattr(transaction_pb2_grpc.TransactionServiceStub(self.client.channel), method)(request, timeout=TIMEOUT_S)

    def begin(self):
        self.state = self.call(
            "Begin",
            transactional_id=self.state.transactional_id,
            producer_id=self.state.producer_id,
            producer_epoch=self.state.producer_epoch,
            previous_transaction_id=self.transaction_id,
        ).producer

    def write(self, topic, *values, partition=0, batch=None, **request):
        """One batch in the current transaction. The ProduceResult."""
        item = {"partition": partition, "batch": {"records": {"records": [{"value": value} for value in values]}, **(batch or {})}}
        request = produce_pb2.ProduceRequest(topic={"name": topic}, items=[item], **{"transaction_id": self.transaction_id, **request})
        return self.client.produce.Produce(request, timeout=TIMEOUT_S).results[0]

    def end(self, commit):
        self.call("End", transactional_id=self.state.transactional_id, transaction_id=self.transaction_id, commit=commit)
