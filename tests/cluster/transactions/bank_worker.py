"""A worker of bank_test.py: turns each order into a debit and a credit, with Poll and Commit.

    bank_worker.py BANK MEMBER ADDRESS...

The group is BANK, and the topics are BANK.orders, BANK.debits and BANK.credits. The worker never retries a Commit.
"""
import itertools
import json
import sys
import time

import grpc

from calls import Client
from flotilla.v1 import group_pb2, group_pb2_grpc, transaction_pb2, transaction_pb2_grpc

CALL_TIMEOUT_S = 3
SESSION_MS = 5000


def write(topic, entries):
    """A ProduceRequest for (key, value) pairs, with the values as JSON."""
    records = [{"key": key.encode(), "value": json.dumps(value).encode()} for key, value in entries]
    return {"topic": {"name": topic}, "items": [{"batch": {"records": {"records": records}}}]}


def bookings(bank, records):
    orders = [json.loads(record.value) for record in records]
    return [
        write(bank + ".debits", [(order["from"], [order["id"], -order["amount"]]) for order in orders]),
        write(bank + ".credits", [(order["to"], [order["id"], order["amount"]]) for order in orders]),
    ]


def work(bank, member, addresses):
    token = b""
    for client in itertools.cycle([Client(address) for address in addresses]):
        groups = group_pb2_grpc.GroupServiceStub(client.channel)
        transactions = transaction_pb2_grpc.TransactionServiceStub(client.channel)
        poll = {"group": bank, "topics": [bank + ".orders"], "member": member, "session_ms": SESSION_MS, "max_records": 10}
        try:
            while True:
                answer = groups.Poll(group_pb2.PollRequest(done=token, transactional=True, **poll), timeout=CALL_TIMEOUT_S)
                token = answer.token
                if answer.records:
                    commit = transaction_pb2.CommitRequest(group=bank, member=member, done=token, writes=bookings(bank, answer.records))
                    transactions.Commit(commit, timeout=CALL_TIMEOUT_S)
        except grpc.RpcError:
            time.sleep(0.05)


if __name__ == "__main__":
    work(sys.argv[1], sys.argv[2], sys.argv[3:])
