"""Users at work with what they were granted: what they see, what ends their streams, and what the audit log says."""
import json
import queue
import time

from access_scene import AccessScene, outcome_of
from calls import TIMEOUT_S
from flotilla.v1 import admin_pb2, cluster_pb2, consume_pb2, group_pb2, group_pb2_grpc, produce_pb2
from nodes import wait_until
from scene import main


class AccessTest(AccessScene):
    def test_an_application_works_with_its_grants_and_the_audit_log_knows(self):
        self.do("topic create orders -p 3")
        shop = self.make_user("shop", "write topic:orders")
        self.do("acl grant role:billers READ topic:ord* group:billing")
        self.do("user create bill --role billers --new-password-file -", typed="\ufeffcorrect horse\r\n")
        bill = {**self.secured.anonymous, "FLOTILLA_USER": "bill", "FLOTILLA_PASSWORD": "correct horse"}
        self.do("produce orders", shop, typed="a\nb\n")
        self.assertCountEqual(self.do("consume orders --group billing -n 2", bill).split(), "ab")
        refused = self.attempt("consume orders --until-end", shop)
        self.assertEqual((refused.returncode, refused.stdout), (6, ""))
        self.assertIn('user "shop" may not read topic "orders"', refused.stderr)
        self.assertIn('allows "role:billers" to read all topics', self.do("acl check bill read topic:orders", bill))
        self.assertEqual(self.attempt("acl check bill write topic:orders").returncode, 6)

        usages = json.loads(self.do("topic describe orders -o json"))["usage"]["usages"]
        told = {(u["user"], u["group"], int(u["read_size_bytes"]) > 0, int(u["written_size_bytes"]) > 0) for u in usages}
        self.assertEqual(told, {("shop", "", False, True), ("bill", "billing", False, False), ("bill", "", True, False)})
        self.assertNotIn("bill", self.do("topic describe orders", shop))
        wait_until("the refusal is logged", lambda: self.audited(kind="REFUSED", user="shop", detail="read topic"))
        made = {"call": "CreateUser", "user": "root", "address": "127.0.0.1", "detail": "bill", "outcome": "OK"}
        wait_until("the change is logged", lambda: self.audited(**made))
        stored = b"".join(path.read_bytes() for path in self.nodes[0].data_dir.rglob("*.log"))
        self.assertIn(b"role:billers", stored)
        for secret in ("correct horse", shop["FLOTILLA_API_KEY"]):
            self.assertFalse(secret.encode() in stored or secret in self.nodes[0].log())

    def test_what_one_may_not_see_is_in_no_list_page_or_watch(self):
        groups = group_pb2_grpc.GroupServiceStub(self.client.channel)
        for name in ("a.hidden", "b.shown", "c.hidden", "d.hidden"):
            self.client.create_topic(name)
            for group in (name, "b.shown"):
                commit = group_pb2.CommitOffsetsRequest(group=group, offsets=[{"topic": {"name": name}}])
                groups.CommitOffsets(commit, timeout=TIMEOUT_S)
        self.do("topic delete d.hidden --yes")
        self.do("user create hidden")
        eve = self.make_user("shown", "describe topic:b.* group:b.*")
        for command in ("topic list", "partition list", "group list", "group describe b.shown", "user list"):
            told = self.do(command + " -o json", eve)
            self.assertTrue("shown" in told and "hidden" not in told, told)
        client = self.connect(eve)
        watch = client.cluster.WatchMetadata(cluster_pb2.WatchMetadataRequest(), timeout=TIMEOUT_S)
        offsets = group_pb2.GetOffsetsRequest(group="b.shown")
        for answer in (
            next(watch),
            client.admin.ListTopics(admin_pb2.ListTopicsRequest(page_size=1), timeout=TIMEOUT_S),
            client.admin.ListTopics(admin_pb2.ListTopicsRequest(deleted=True), timeout=TIMEOUT_S),
            client.cluster.GetMetadata(cluster_pb2.GetMetadataRequest(page_size=1), timeout=TIMEOUT_S),
            group_pb2_grpc.GroupServiceStub(client.channel).GetOffsets(offsets, timeout=TIMEOUT_S),
        ):
            self.assertNotIn("hidden", str(answer))
        self.do("acl grant shown describe topic:c.hidden")
        anew = next(event for event in watch if event.starts_over)
        self.assertEqual([topic.topic.topic.name for topic in anew.topics], ["b.shown", "c.hidden"])

    def test_streams_end_with_their_grant_their_key_or_their_user(self):
        self.client.create_topic("flow")
        users = [self.make_user(f"flow{i}", "read,write topic:flow") for i in range(3)]
        item = {"batch": {"records": {"records": [{"value": b"v"}]}}}
        streams = []
        for who, node in zip(users, self.nodes):
            client, requests = self.connect(who, node), queue.Queue()
            self.addCleanup(requests.put, None)
            requests.put(produce_pb2.ProduceStreamRequest(request={"topic": {"name": "flow"}, "items": [item]}))
            streams.append(client.produce.ProduceStream(iter(requests.get, None), timeout=30))
            subscription = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": "flow"}}])
            streams.append(client.consume.Subscribe(subscription, timeout=30))
        for stream in streams:
            next(stream)
        self.do("acl revoke flow0 read,write topic:flow")
        self.do("user delete-key flow1 " + users[1]["FLOTILLA_API_KEY"])
        self.do("user delete flow2 --yes")
        began = time.monotonic()
        ends = [outcome_of(lambda: list(stream)) for stream in streams]
        self.assertEqual(ends, ["PERMISSION_DENIED"] * 2 + ["UNAUTHENTICATED"] * 4)
        self.assertLess(time.monotonic() - began, 5)

    def test_a_writer_cannot_read_a_key_by_a_condition_that_fails(self):
        self.client.create_topic("table", config={"cleanup": "compact"})
        client = self.connect(self.make_user("blind", "write topic:table"))
        item = {"batch": {"records": {"records": [{"key": b"k", "value": b"v"}]}}, "expected_key_absent": True}
        request = produce_pb2.ProduceRequest(topic={"name": "table"}, items=[item])
        self.assertEqual(outcome_of(lambda: client.produce.Produce(request, timeout=TIMEOUT_S)), "PERMISSION_DENIED")

    def test_locks_and_keys_are_granted_by_path(self):
        job = self.make_user("job", "read,write path:/jobs/nightly*")
        self.assertEqual(self.do("lock run /jobs/nightly -- echo held", job), "held\n")
        self.do("kv put /jobs/nightly/state done", job)
        self.assertEqual(self.do("kv get /jobs/nightly/state", job).strip(), "done")
        self.assertEqual(self.attempt("kv put /jobs/weekly done", job).returncode, 6)

    def test_not_even_an_administrator_writes_the_audit_log(self):
        topic = {"name": "audit", "topic_namespace": "system"}
        request = produce_pb2.ProduceRequest(topic=topic, items=[{"batch": {"records": {"records": [{}]}}}])
        self.assertEqual(outcome_of(lambda: self.client.produce.Produce(request)), "INVALID_ARGUMENT")

    def test_health_is_for_everybody_and_reflection_for_users(self):
        stranger = self.connect(self.secured.anonymous).channel
        self.assertEqual(stranger.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=TIMEOUT_S), b"\x08\x01")
        for channel, outcome in ((stranger, "UNAUTHENTICATED"), (self.client.channel, "OK")):
            ask = channel.unary_stream("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo")
            self.assertEqual(outcome_of(lambda: list(ask(b"\x3a\x00", timeout=TIMEOUT_S))), outcome)

    def test_a_nodes_certificate_is_enough_for_an_upgrade_of_the_package(self):
        node = self.secured.by_certificate("node")
        for command in ("cluster info", "node describe 3", "node drain 3 --watch", "node safe-to-stop 3 --wait"):
            self.do(command, node)
        self.do("node undrain 3", node)
        self.assertEqual(self.attempt("topic list", node).returncode, 6)


if __name__ == "__main__":
    main()
