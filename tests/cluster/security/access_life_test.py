"""Enabling access control, logins, quotas, nodes that were down, and recovery from a lockout."""
import concurrent.futures
import json
import subprocess
import time
import types

from access_scene import AccessScene, outcome_of
from calls import TIMEOUT_S
from flotilla.v1 import admin_pb2, cluster_pb2, consume_pb2, produce_pb2, security_pb2, security_pb2_grpc
from nodes import daemon, wait_until
from scene import main
from workers import Worker

KIB = 1024


class EnablingAccessControlTest(AccessScene):
    TLS = {"mode": "optional"}

    @classmethod
    def begin(cls):
        cls.cluster.start()

    def assert_closed_from_its_first_answer(self, node):
        stranger, answers = self.connect({}, node), []
        node.start()

        def refuses():
            answers.append(outcome_of(lambda: stranger.admin.ListPartitions(admin_pb2.ListPartitionsRequest())))
            return answers[-1] == "UNAUTHENTICATED"

        wait_until("the node refuses a stranger", refuses)
        self.assertNotIn("OK", answers)

    def test_first_key_then_trial_mode_then_admin_reset(self):
        admin = self.secured.by_key(json.loads(self.do("cluster init -o json"))["admin_api_key"])
        self.assertNotIn("flk_", self.do("cluster init --if-needed"))
        self.assertEqual(self.do("auth whoami", admin), "admin\n")
        self.assertIn("is no administrator", self.attempt("auth enable").stderr)
        plain = self.connect({})
        make_key = security_pb2_grpc.SecurityServiceStub(plain.channel).CreateApiKey
        self.assertEqual(outcome_of(lambda: make_key(security_pb2.CreateApiKeyRequest(user="admin"))), "UNAUTHENTICATED")

        self.do("auth enable --trial")
        plain.create_topic("old")
        self.assert_written(plain.write("old", b"before"))
        wait_until("the trial tells", lambda: self.audited(kind="WOULD_REFUSE", user="(nobody)", call="/Produce"))
        self.nodes[2].kill()
        self.do("auth enable", admin)
        self.assertEqual(outcome_of(lambda: plain.write("old", b"after")), "UNAUTHENTICATED")
        self.assert_closed_from_its_first_answer(self.nodes[2])

        # Nodes need no permission to elect leaders.
        self.do("acl grant * admin cluster --deny --force", admin)
        self.assertEqual(self.attempt("auth status", admin).returncode, 6)
        reset = [daemon(), "reset-admin", self.nodes[0].data_dir]
        self.assertEqual(subprocess.run(reset, capture_output=True).stdout, b"", "the node runs")
        self.nodes[0].stop()
        again = self.secured.by_key(subprocess.run(reset, capture_output=True, text=True, check=True).stdout)
        self.assert_closed_from_its_first_answer(self.nodes[0])
        wait_until("the new key holds", lambda: not (self.nodes[0].data_dir / "ADMIN_RESET").exists())
        self.assertEqual(self.attempt("auth whoami", admin).returncode, 6)
        self.assertEqual(self.do("consume old --until-end", again), "before\n")
        self.assertRegex(self.do("topic describe old", again), r"\(nobody\) +127.0.0.1 +0B +[1-9]", "it outlives a stop")
        wait_until("the reset is logged", lambda: self.audited(again, call="reset-admin"))
        self.assert_closed_from_its_first_answer(self.cluster.all_nodes[3])


class LoginTest(AccessScene):
    def setUp(self):
        super().setUp()
        self.user = self.topic[-20:]
        self.do(f"user create {self.user} --admin --new-password-file -", typed="correct horse")
        self.logins = security_pb2_grpc.LoginServiceStub(self.connect(self.secured.anonymous).channel)

    def login(self, password="correct horse", renew=""):
        request = security_pb2.LoginRequest(user=self.user, password=password, renew=renew)
        return self.logins.Login(request, timeout=30).token

    def test_a_stream_at_another_node_outlives_five_tokens_and_ends_with_the_last(self):
        self.do("auth set --token-lifetime 2s")
        self.create_topic()
        token = self.login()
        first = self.connect(self.secured.by_key(token), self.nodes[1])
        stream = first.consume.Subscribe(consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}}]), timeout=40)
        next(stream)
        for _ in range(5):
            time.sleep(1)
            token = self.login(renew=token)
        self.client.write(self.topic, b"late")
        next(event for event in stream if event.batches.batches)
        self.assertEqual(outcome_of(lambda: first.write(self.topic, b"x")), "UNAUTHENTICATED")
        self.assertEqual(outcome_of(lambda: list(stream)), "UNAUTHENTICATED")

    def test_logins_write_nothing_and_guessing_is_slow(self):
        wait_until("the audit log is there", lambda: self.audited(call="CreateUser"))
        before = self.client.cluster.GetQuorum(cluster_pb2.GetQuorumRequest())
        with concurrent.futures.ThreadPoolExecutor(200) as pool:
            self.assertEqual(len(set(pool.map(lambda _: self.login(), range(200)))), 200)
            began = time.monotonic()
            guesses = list(pool.map(lambda i: outcome_of(lambda: self.login(f"guess {i}")), range(200)))
            took = time.monotonic() - began
        self.assertEqual(set(guesses), {"UNAUTHENTICATED", "OVERLOADED"})
        self.assertLessEqual(guesses.count("UNAUTHENTICATED"), 8 * took)
        after = self.client.cluster.GetQuorum(cluster_pb2.GetQuorumRequest())
        self.assertEqual((after.leader_epoch, after.last_index), (before.leader_epoch, before.last_index))


class QuotaTest(AccessScene):
    def setUp(self):
        super().setUp()
        self.user = self.topic[-20:]
        self.who = self.make_user(self.user, "read,write topic:* group:*")
        self.create_topic()
        self.do(f"quota set {self.user} --in 200KiB/s --out 200KiB")

    def request(self, size):
        item = {"batch": {"records": {"records": [{"value": bytes(size)}]}}}
        return produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[item])

    def test_three_nodes_share_the_rate_and_report_throttling(self):
        def write(node):
            stub, began, sent = self.connect(self.who, node).produce, time.monotonic(), []
            while time.monotonic() < began + 12:
                _, call = stub.Produce.with_call(self.request(10 * KIB), timeout=TIMEOUT_S)
                sent.append((time.monotonic() - began, dict(call.trailing_metadata())))
            self.assertTrue(any("flotilla-throttle-ms" in trailers for _, trailers in sent))
            return sum(10 for at, _ in sent if 6 <= at < 12) / 6

        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            self.assertAlmostEqual(sum(pool.map(write, self.nodes)), 200, delta=40)

    def test_a_stream_is_throttled_and_rejected_far_above_its_quota(self):
        stub, began = self.connect(self.who).produce, time.monotonic()
        requests = [produce_pb2.ProduceStreamRequest(request=self.request(50 * KIB))] * 14
        answers = list(stub.ProduceStream(iter(requests), timeout=30))
        self.assertEqual([answer.response.results[0].placements[0].base_offset for answer in answers], list(range(14)))
        self.assertTrue(any(answer.throttle_ms for answer in answers))
        self.assertGreater(time.monotonic() - began, 1.9)
        calls = [stub.Produce.future(self.request(1000 * KIB), timeout=TIMEOUT_S) for _ in range(4)]
        self.assertIn("QUOTA_EXCEEDED", [outcome_of(call.result) for call in calls])

    def test_nothing_overtakes_a_refused_batch_of_a_producer(self):
        stub = self.connect(self.who).produce
        producer = stub.InitProducer(produce_pb2.InitProducerRequest()).producer_id
        requests = [produce_pb2.ProduceStreamRequest(request=self.request(1000 * KIB)) for _ in range(3)]
        for sequence, request in enumerate(requests):
            request.request.partition_count = 1
            request.request.items[0].batch.producer_id = producer
            request.request.items[0].batch.base_sequence = sequence
        self.do(f"quota set {self.user} --in 10KiB")
        self.assertEqual(outcome_of(lambda: list(stub.ProduceStream(iter(requests), timeout=30))), "QUOTA_EXCEEDED")
        self.assertEqual(self.client.place(self.topic), 1)

    def test_the_cli_produces_everything_in_order_while_throttled(self):
        lines = "".join(f"{i:01000}\n" for i in range(2500))
        self.do(f"produce {self.topic}", self.who, typed=lines)
        began = time.monotonic()
        self.assertEqual(self.do(f"consume {self.topic} --group slow -n 2500", self.who), lines)
        self.assertGreater(time.monotonic() - began, 5)

    def test_a_consumer_throttled_beyond_its_session_timeout_stays_a_member(self):
        self.do(f"quota set {self.user} --out 10KiB")
        for _ in range(3):
            self.client.produce.Produce(self.request(200 * KIB))
        worker = Worker([types.SimpleNamespace(client=self.connect(self.who))], "held", self.topic, max_records=1)
        self.addCleanup(worker.stop)
        wait_until("it has begun", lambda: worker.handled)
        before = json.loads(self.do("group describe held -o json"))
        time.sleep(7)
        after = json.loads(self.do("group describe held -o json"))
        self.assertEqual((len(worker.handled), after["partitions"][0]["offset"]), (1, "1"))
        self.assertEqual(after["last_change_time_ms"], before["last_change_time_ms"])
        self.do(f"quota set {self.user} --out unlimited")
        wait_until("it goes on", lambda: len(worker.handled) == 3)


class AuditOutageTest(AccessScene):
    def test_calls_continue_without_the_audit_log_and_are_recorded_afterwards(self):
        wait_until("the audit log is there", lambda: self.audited(call="UpdateAuth"))
        self.do("auth set --audit-retention 30d")
        self.create_topic()
        self.cluster.join()
        extra, gone = self.nodes[3], self.cluster.node_with_id(3)
        self.do("partition move system/audit/0 --from 1 --to 4")
        wait_until("it has moved", lambda: not self.client.admin.ListMoves(admin_pb2.ListMovesRequest()).moves)
        extra.kill()
        gone.kill()
        self.do(f"produce {self.topic}", self.make_user("meanwhile", "write topic:*"), typed="x\n")
        wait_until("health names the cause", lambda: "AUDIT_UNWRITTEN" in self.attempt("cluster health").stdout)
        self.cluster.heal()
        wait_until("the change is logged", lambda: self.audited(call="CreateUser", detail="meanwhile"))


if __name__ == "__main__":
    main()
