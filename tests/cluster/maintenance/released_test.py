"""The data of the released versions opens, whole, and their clusters can be upgraded.

released/COMMIT.tar.gz holds the directories of three nodes of that version, and in expected/ what its CLI read from them. The nodes know
each other by fixed ports, so the scene has a loopback of its own.
"""
import contextlib
import hashlib
import json
import os
import pathlib
import tarfile
import time
import unittest.mock

import private
from calls import TIMEOUT_S, reason_name
from clocks import PlaceWithClock
from flotilla.v1 import (cluster_pb2, group_pb2, group_pb2_grpc, produce_pb2, records_pb2, security_pb2, security_pb2_grpc,
                         transaction_pb2, transaction_pb2_grpc)
from gateway_scene import Gateway
from kafka_records import raw_produce, record_batch
from kafka_wire import KafkaConnection
from looks import flotilla
from nodes import Cluster, Node, Place, wait_until
from open_transactions import TransactionalProducer
from operations import refused
from queue_scene import DONE, Queue
from scene import main
from secured import Secured, run_cli, said
from tier_scene import details_of

FIXTURES = pathlib.Path(__file__).with_name("released")
PORTS = {number: (27740 + number, 27750 + number, 27760 + number) for number in (1, 2, 3)}


class Unpacked(Place):
    def data_dir(self, directory, number):
        return directory / f"n{number}"


class ReleasedScene(unittest.TestCase):
    def unpack(self, commit):
        """Returns the age of the data in seconds."""
        private.require()
        self.cluster = Cluster(0)
        self.addCleanup(self.cluster.close)
        with tarfile.open(FIXTURES / f"{commit}.tar.gz") as fixture:
            fixture.extractall(self.cluster.directory)
            return int(time.time() - max(member.mtime for member in fixture))

    def start_from(self, commit, in_its_time=False):
        """`in_its_time`: the nodes' clocks go on from when the data was written, so that no committed offset or tombstone has expired."""
        age_s, cluster = self.unpack(commit), self.cluster
        place = PlaceWithClock(Unpacked(), cluster.directory / "clock", -age_s) if in_its_time else Unpacked()
        seeds = [f"127.0.0.1:{peer}" for _, peer, _ in PORTS.values()]
        store = cluster.directory / "store"
        settings = {"tier": {"location": store}} if store.exists() else {}
        cluster.nodes = cluster.all_nodes = [
            Node(number, cluster.directory, ports, seeds, "released", settings, place) for number, ports in PORTS.items()
        ]
        cluster.heal()

    def expected(self, name):
        return (self.cluster.directory / "expected" / f"{name}.txt").read_text(encoding="utf-8").splitlines()

    def assert_records(self, cluster, topic, fields="%p %o %k %v %h %d"):
        read = flotilla(cluster, "consume", topic, "--until-end", "-f", fields + "\\n")
        self.assertCountEqual(read.splitlines(), self.expected(topic))

    def assert_whole(self):
        for topic in ("plain", "single", "trimmed"):
            self.assert_records(self.cluster, topic)
        self.assertRegex(flotilla(self.cluster, "cluster", "config"), r"move_rate_bytes +52428800")

    def wait_until_versions_are_reported(self):
        """Nodes serve before they have told the cluster of their new version."""
        wait_until("all nodes have told their version", lambda: "would go" in flotilla(self.cluster, "cluster", "upgrade", "--dry-run"))


class Format1Test(ReleasedScene):
    def formats(self):
        return {path.read_text(encoding="utf-8").splitlines()[1] for path in self.cluster.directory.glob("n?/IDENTITY")}

    def assert_kafka_groups_are_refused(self):
        stub = group_pb2_grpc.GroupServiceStub(self.cluster.nodes[0].client.channel)
        offset = {"topic": {"name": "plain"}, "offset": 1}
        for method, fields in (
            ("JoinClassic", {"member": "a", "new_member": True, "protocol_type": "consumer", "protocols": [{"name": "range"}]}),
            ("SyncClassic", {"member": "a"}),
            ("Heartbeat", {"member": "a", "generation": 0}),
            ("LeaveGroup", {"members": [{"member": "a"}]}),
            ("CommitOffsets", {"offsets": [{**offset, "metadata": b"m"}]}),
            ("CommitOffsets", {"offsets": [offset], "member": "a", "generation": 0}),
            ("CommitOffsets", {"offsets": [offset], "group": "a wide name"}),
            ("Poll", {"member": "a", "topics": ["plain"], "instance": "i" * 65}),
        ):
            error = refused(getattr(stub, method), getattr(group_pb2, method + "Request")(**{"group": "g", **fields}), timeout=TIMEOUT_S)
            self.assertEqual((reason_name(error), error.metadata.get("needed")), ("UNSUPPORTED", "6"), (method, fields))

    def commit(self, value):
        item = {"partition": 0, "batch": {"records": {"records": [{"value": value}]}}}
        request = transaction_pb2.CommitRequest(writes=[{"topic": {"name": topic}, "items": [item]} for topic in ("plain", "trimmed")])
        return transaction_pb2_grpc.TransactionServiceStub(self.cluster.nodes[0].client.channel).Commit(request, timeout=TIMEOUT_S)

    def assert_transactions_are_refused(self):
        error = refused(self.commit, b"refused")
        self.assertEqual((reason_name(error), error.metadata.get("needed")), ("UNSUPPORTED", "6"))
        enable = ("topic", "alter", "plain", "--set", "transactions=true", "--yes")
        self.assertIn("cluster upgrade", flotilla(self.cluster, *enable, fails=True))

    def assert_level_7_refuses_queues(self):
        client = self.cluster.nodes[0].client
        client.cluster.RaiseFeatureLevel(cluster_pb2.RaiseFeatureLevelRequest(feature_level=7), timeout=TIMEOUT_S)
        for method, fields in (("Take", {"topics": ["plain"]}), ("CreateQueue", {"topics": ["plain"]}), ("GetQueue", {})):
            error = refused(Queue(client, "q").call, method, **fields)
            self.assertEqual((reason_name(error), error.metadata.get("needed")), ("UNSUPPORTED", "8"), method)
            self.assertIn("cluster upgrade", error.message)

    def codec_through(self, gateway):
        """In which a compressed Kafka batch is stored."""
        with KafkaConnection(gateway.address) as connection:
            written = raw_produce(connection, "kafka", record_batch(b"x" * 1000, compressed=True))
        self.assertEqual(written.error, 0)
        codecs = [records_pb2.CODEC_LZ4, records_pb2.CODEC_KAFKA]
        return self.cluster.nodes[0].client.fetch("kafka", offset=written.base_offset, accepted_codecs=codecs).batches[0].codec

    def start_gateway_that_stores_lz4(self):
        client = self.cluster.nodes[0].client
        client.create_topic("kafka")
        gateway = self.enterContext(contextlib.closing(Gateway(1, self.cluster.directory, self.cluster.addresses())))
        gateway.start()
        self.assertEqual(self.codec_through(gateway), records_pb2.CODEC_LZ4)
        item = {"partition": 0, "batch": {"codec": "CODEC_KAFKA", "compressed_records": b"x"}}
        (result,) = client.produce.Produce(produce_pb2.ProduceRequest(topic={"name": "kafka"}, items=[item]), timeout=TIMEOUT_S).results
        self.assertEqual((reason_name(result.error), result.error.metadata.get("needed")), ("UNSUPPORTED", "9"))
        return gateway

    def assert_old_topics_serve_queues(self):
        queue = Queue(self.cluster.nodes[0].client, "q", "trimmed")
        values = queue.client.values("trimmed")
        jobs = queue.take_exactly(len(values))
        self.assertEqual([job.value for job in jobs], values)
        queue.settle(DONE, jobs)
        queue.await_counts(done_total=len(values), lost_total=0)

    def assert_old_topics_take_transactions(self):
        """A log then has batches of both versions, and a restart must keep the outcomes."""
        client = self.cluster.nodes[0].client
        before = {topic: client.values(topic) for topic in ("plain", "trimmed")}
        self.assertEqual(reason_name(refused(self.commit, b"refused")), "TRANSACTIONS_DISABLED")
        for topic in before:
            flotilla(self.cluster, "topic", "alter", topic, "--set", "transactions=true", "--yes")
        producer = TransactionalProducer(client, "after-the-upgrade")
        producer.begin()
        for topic in before:
            self.assertFalse(producer.write(topic, b"aborted").HasField("error"))
        producer.end(commit=False)
        self.assertTrue(self.commit(b"committed").committed)
        for node in self.cluster.nodes:
            node.kill()
        self.cluster.heal()
        for topic, values in before.items():
            self.assertEqual(self.cluster.nodes[0].client.values(topic), [*values, b"committed"])

    def test_it_opens_and_takes_new_settings_after_the_upgrade(self):
        self.start_from("b9e0cde")
        self.assert_whole()
        compress = ("topic", "alter", "trimmed", "--set", "compression=zstd")
        self.assertIn("cluster upgrade", flotilla(self.cluster, *compress, fails=True))
        self.assert_kafka_groups_are_refused()
        self.assert_transactions_are_refused()
        self.assertIn("cluster upgrade", flotilla(self.cluster, "topic", "set-mode", "plain", "read-only", fails=True))
        self.wait_until_versions_are_reported()
        self.assertEqual(self.formats(), {"format: 1"})
        self.assert_level_7_refuses_queues()
        gateway = self.start_gateway_that_stores_lz4()
        flotilla(self.cluster, "cluster", "upgrade", "--yes")
        wait_until("the gateway has noticed the upgrade", lambda: self.codec_through(gateway) == records_pb2.CODEC_KAFKA)
        wait_until("all directories have the new format", lambda: self.formats() == {"format: 2"})
        flotilla(self.cluster, *compress)
        self.assert_whole()
        flotilla(self.cluster, "produce", "trimmed", stdin="new" * 100)
        self.assertEqual(self.cluster.nodes[0].client.values("trimmed")[-2:], [b"1000", b"new" * 100])
        self.assert_old_topics_take_transactions()
        self.assert_old_topics_serve_queues()


class Format2Test(ReleasedScene):
    def assert_whole(self):
        super().assert_whole()
        for topic in ("large", "packed"):
            lines = flotilla(self.cluster, "consume", topic, "--until-end", "-f", "%p %o %v\\n").splitlines(keepends=True)
            digest = hashlib.sha256("".join(sorted(lines, key=lambda line: line.split()[0])).encode()).hexdigest()
            self.assertEqual([f"{digest}  -"], self.expected(topic), topic)
        # The files have the first 40 characters of the last record of each key that is not deleted.
        self.assertCountEqual([line[:40] for line in flotilla(self.cluster, "scan", "table").splitlines()], self.expected("table"))
        read = flotilla(self.cluster, "consume", "table", "--until-end", "-f", "%k %v\\n")
        latest = dict(line.split(" ") for line in read.splitlines())
        self.assertCountEqual([f"{key} {value}"[:40] for key, value in latest.items() if value], self.expected("table-from-zero"))
        self.assert_group_and_keys(self.cluster)

    def assert_group_and_keys(self, cluster):
        rows = flotilla(cluster, "group", "describe", "billing").splitlines()[1:]
        self.assertEqual([" ".join(row.split()[:3]) for row in rows], self.expected("group"))
        values = [flotilla(cluster, "kv", "get", f"/billing/settings/{key}").strip() for key in ("rate", "owner")]
        self.assertEqual(values, list(filter(None, self.expected("kv"))))

    def assert_transactions_and_queue(self, cluster):
        for topic in ("ledger", "mailer.dead"):
            self.assert_records(cluster, topic, "%p %o %k %v")
        queue = json.loads(flotilla(cluster, "-o", "json", "queue", "describe", "mailer"))
        self.assertEqual((queue["counts"]["ready"], queue["counts"]["dead"], queue["settings"]["deliveries_max"]), ("18", "3", 1))

    def upgrade_and_kill(self):
        self.wait_until_versions_are_reported()
        flotilla(self.cluster, "cluster", "upgrade", "--yes")
        for node in self.cluster.nodes:
            node.kill()
        self.cluster.heal()

    def test_level_5_opens_before_and_after_the_upgrade(self):
        self.start_from("8998e06", in_its_time=True)
        self.assert_whole()
        self.upgrade_and_kill()
        self.assert_whole()

    def test_level_8_opens_before_and_after_the_upgrade_and_its_backup_is_restored(self):
        self.start_from("bd453d27", in_its_time=True)
        self.assert_whole()
        self.assert_transactions_and_queue(self.cluster)
        self.upgrade_and_kill()
        self.assert_whole()
        self.assert_transactions_and_queue(self.cluster)

        backup = self.cluster.directory / "backup"
        with Cluster(3) as restored:
            self.assertIn("is intact", flotilla(restored, "backup", "verify", backup))
            flotilla(restored, "backup", "restore", backup)
            self.assert_records(restored, "plain")
            self.assert_group_and_keys(restored)
            self.assert_transactions_and_queue(restored)

    def assert_tiered_and_kafka_records(self, cluster):
        """Most of `history` is only in the object store. `codecs` has Kafka's batches in each of its codecs."""
        for topic in ("history", "codecs"):
            self.assert_records(cluster, topic)

    def assert_schemas(self, cluster, topics, count):
        decoded = [flotilla(cluster, "consume", topic, "--until-end", "--decode", "-f", "%o %S %v\\n") for topic in topics]
        self.assertEqual("".join(decoded).splitlines(), self.expected("decoded")[:count])

    def test_level_9_opens_before_and_after_the_upgrade_and_its_backup_is_restored(self):
        self.start_from("2a479698", in_its_time=True)
        for step in (lambda: None, self.upgrade_and_kill):
            step()
            self.assert_whole()
            self.assert_transactions_and_queue(self.cluster)
            self.assert_tiered_and_kafka_records(self.cluster)
            self.assert_schemas(self.cluster, ("orders", "events", "shipments"), 4)
        for details in details_of(self.cluster.nodes[0].client, "history"):
            self.assertGreaterEqual(details.tier.local_start_offset, 3000, "the version 1.0.0 evicted these records")
        flotilla(self.cluster, "tier", "verify", self.cluster.directory / "store")

        backup = self.cluster.directory / "backup-9"
        with Cluster(3) as restored:
            self.assertIn("is intact", flotilla(restored, "backup", "verify", backup))
            flotilla(restored, "backup", "restore", backup)
            self.assert_tiered_and_kafka_records(restored)
            self.assert_schemas(restored, ("orders",), 2)


class ProviderTest(ReleasedScene):
    def test_a_provider_of_level_9_works_before_and_after_the_upgrade(self):
        """The folder `secure` is a cluster of one node. Its provider has static keys."""
        self.unpack("2a479698")
        folder = self.cluster.directory
        secured = Secured(folder / "certificates")
        self.enterContext(unittest.mock.patch.dict(os.environ, secured.by_certificate("admin")))
        (folder / "secure").rename(folder / "n4")
        node = Node(4, folder, (27744, 27754, 27764), ["127.0.0.1:27754"], "secure", {"tls": secured.settings}, Unpacked())
        self.cluster.nodes = self.cluster.all_nodes = [node]
        self.cluster.heal()

        def read_as(who):
            return len(said(run_cli("-b", node.address, "consume", "shop.orders", "--until-end", environment=who)).splitlines())

        (provider,) = json.loads(flotilla(self.cluster, "-o", "json", "auth", "provider", "list"))["providers"]
        (folder / "keys.json").write_text(provider["keys"])
        replace = ["auth", "provider", "add", "corp", "--issuer", provider["issuer"], "--audience", "flotilla", "--replace",
                   "--name-claim", "preferred_username", "--groups-claim", "teams", "--role", "analysts=readers",
                   "--keys-file", folder / "keys.json"]
        self.assertIn("cluster upgrade", flotilla(self.cluster, *replace, "--require-role", fails=True))
        request = security_pb2.LoginRequest(provider_token=(folder / "token.jwt").read_text().strip())
        earlier = secured.by_key(security_pb2_grpc.LoginServiceStub(node.client.channel).Login(request, timeout=TIMEOUT_S).token)
        self.assertEqual(read_as(earlier), 7)

        self.wait_until_versions_are_reported()
        flotilla(self.cluster, "cluster", "upgrade", "--yes")
        by_file = {**secured.anonymous, "FLOTILLA_TOKEN_FILE": str(folder / "token.jwt")}
        self.assertEqual([read_as(by_file), read_as(earlier)], [7, 7])
        flotilla(self.cluster, *replace, "--require-role")
        self.assertEqual(read_as(by_file), 7)
        flotilla(self.cluster, "acl", "check", "corp/cat", "read", "topic:other")


if __name__ == "__main__":
    private.enter()
    main()
