"""Worker processes book transfers between accounts, while workers and nodes are killed and frozen. Every order must have exactly one
debit and one credit, so that every balance is right."""
import collections
import itertools
import json
import random
import signal
import sys
import threading

import bank_worker
from calls import TIMEOUT_S
from flotilla.v1 import group_pb2, group_pb2_grpc, transaction_pb2, transaction_pb2_grpc
from nodes import PATIENCE_S, Node, spawn, wait_until
from scene import ClusterTest, long_scene, main

ACCOUNTS = [f"account-{number}" for number in range(50)]
ORDERS_PER_WRITE = 10
# Several session timeouts and elections may follow each other.
PROGRESS_TIMEOUT_S = 3 * PATIENCE_S


class BankTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.cluster.heal()
        self.bank = self._testMethodName
        self.random = random.Random(1)
        self.member_numbers = itertools.count()
        self.workers = {}  # by member id
        self.orders = []  # those that are committed
        self.closing = threading.Event()
        self.available = list(self.nodes)

    def open_bank(self, workers):
        for name, partitions in (("orders", workers), ("debits", 3), ("credits", 3)):
            self.client.create_topic(f"{self.bank}.{name}", partitions, config={"transactions": "true"})
        for _ in range(workers):
            self.start_worker()
        self.teller = threading.Thread(target=self.write_orders, daemon=True)
        self.teller.start()
        self.addCleanup(self.closing.set)
        self.await_progress()

    def start_worker(self):
        number = next(self.member_numbers)
        addresses = self.cluster.addresses(number % self.NODES).split(",")
        worker = self.workers[f"worker-{number}"] = spawn([sys.executable, bank_worker.__file__, self.bank, f"worker-{number}", *addresses])
        self.addCleanup(worker.wait)
        self.addCleanup(worker.kill)

    def channel(self):
        return random.choice(self.available).client.channel

    def write_orders(self):
        """Atomic writes, each repeated until it is committed."""
        draws = random.Random(2)
        for sequence in itertools.count(1):
            if self.closing.wait(0.05):
                return
            orders = [
                {"id": len(self.orders) + i, "from": draws.choice(ACCOUNTS), "to": draws.choice(ACCOUNTS), "amount": draws.randint(1, 999)}
                for i in range(ORDERS_PER_WRITE)
            ]
            write = bank_worker.write(self.bank + ".orders", [(str(order["id"]), order) for order in orders])
            request = transaction_pb2.CommitRequest(transactional_id=self.bank, sequence=sequence, writes=[write])
            wait_until("the orders are committed", lambda: self.commit(request).committed, PROGRESS_TIMEOUT_S)
            self.orders += orders

    def commit(self, request):
        return transaction_pb2_grpc.TransactionServiceStub(self.channel()).Commit(request, timeout=bank_worker.CALL_TIMEOUT_S)

    def group(self, method):
        request = getattr(group_pb2, method + "Request")(group=self.bank)
        return getattr(group_pb2_grpc.GroupServiceStub(self.channel()), method)(request, timeout=TIMEOUT_S)

    def committed_offsets(self):
        return {offset.partition: offset.offset for offset in self.group("GetOffsets").offsets}

    def await_progress(self):
        before = wait_until("the group has committed offsets", self.committed_offsets, PROGRESS_TIMEOUT_S)
        goal = sum(before.values()) + 2 * ORDERS_PER_WRITE
        wait_until("more orders are booked", lambda: sum(self.committed_offsets().values()) >= goal, PROGRESS_TIMEOUT_S)

    # --- faults

    def members(self):
        return {member.member for member in self.group("GetGroup").members}

    def kill_a_worker(self):
        self.workers.pop(self.random.choice(sorted(self.workers))).kill()
        self.start_worker()

    def freeze_a_worker(self):
        """It wakes up as a zombie, after its partitions were reassigned."""
        member = min(wait_until("a worker has joined", lambda: self.members() & set(self.workers), PROGRESS_TIMEOUT_S))
        self.workers[member].send_signal(signal.SIGSTOP)
        wait_until("its session has timed out", lambda: member not in self.members(), PROGRESS_TIMEOUT_S)
        self.await_progress()
        self.workers[member].send_signal(signal.SIGCONT)

    def coordinator(self):
        return self.cluster.node_with_id(wait_until("the group has a coordinator", lambda: self.group("GetGroup").coordinator_node_id))

    def fail_node(self, node, fault):
        self.available = self.cluster.others(node)
        fault(node)
        self.await_progress()
        self.cluster.heal()
        self.available = list(self.nodes)
        self.await_progress()

    # --- checks

    def entries(self, name):
        """(key, value) of all committed records."""
        partitions = self.client.read(f"{self.bank}.{name}").values()
        return [(record.key.decode(), json.loads(record.value)) for records in partitions for _, record in records]

    def assert_no_debit_lacks_its_credit(self):
        debited = {order for _, (order, _) in self.entries("debits")}
        self.assertEqual(debited - {order for _, (order, _) in self.entries("credits")}, set())

    def close_and_audit(self):
        self.assertTrue(self.teller.is_alive())
        self.closing.set()
        self.teller.join()
        self.assertCountEqual([order["id"] for _, order in self.entries("orders")], range(len(self.orders)))
        last = {partition: records[-1][0] for partition, records in self.client.read(self.bank + ".orders").items() if records}

        def all_booked():
            committed = self.committed_offsets()
            return all(committed.get(partition, 0) > offset for partition, offset in last.items())

        wait_until("all orders are booked", all_booked, PROGRESS_TIMEOUT_S)
        transactions = transaction_pb2_grpc.TransactionServiceStub(self.client.channel)
        request = transaction_pb2.ListTransactionsRequest()
        wait_until("all transactions are complete", lambda: not transactions.ListTransactions(request, timeout=TIMEOUT_S).transactions)
        for name, account, sign in (("debits", "from", -1), ("credits", "to", 1)):
            booked = collections.Counter((key, *value) for key, value in self.entries(name))
            expected = collections.Counter((order[account], order["id"], sign * order["amount"]) for order in self.orders)
            self.assertEqual((booked - expected, expected - booked), ({}, {}), f"surplus and missing {name}")
        self.assertEqual([member for member, worker in self.workers.items() if worker.poll() is not None], [])

    def test_a_worker_and_the_coordinator_are_killed(self):
        self.open_bank(workers=3)
        self.kill_a_worker()
        self.fail_node(self.coordinator(), Node.kill)
        self.assert_no_debit_lacks_its_credit()
        self.close_and_audit()

    @long_scene
    def test_ten_workers_and_all_nodes_are_killed_and_frozen(self):
        self.open_bank(workers=10)
        for node in self.nodes:
            self.kill_a_worker()
            self.fail_node(node, Node.kill)
            self.freeze_a_worker()
            self.kill_a_worker()
            self.fail_node(self.coordinator(), Node.pause)
            self.assert_no_debit_lacks_its_credit()
        for node in self.nodes:
            node.kill()
        self.cluster.heal()
        self.await_progress()
        self.close_and_audit()


if __name__ == "__main__":
    main()
