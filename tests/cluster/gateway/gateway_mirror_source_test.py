"""`mirror --from kafka://` with TLS and SASL. A gateway stands in for Kafka; ../kafka/mirror_kafka_test.py uses a real one."""
import json
import pathlib
import re
import signal

import confluent_kafka

from flotilla.v1 import group_pb2, group_pb2_grpc
from gateway_scene import GatewayScene, SecuredGatewayScene, produce
from kafka_records import raw_fetch, raw_produce, record_batch, records_in
from kafka_transactions import TransactionalProducer
from mirror_scene import RunningCommand, commit, committed
from nodes import PATIENCE_S, Cluster, wait_until
from scene import main
from secured import run_cli, said

MANUAL = pathlib.Path(__file__).resolve().parents[3] / "deploy/docs/moving-from-kafka.md"
PASSWORD = "correct horse"


class MirrorSourceTest(SecuredGatewayScene):
    @classmethod
    def setUpClass(cls):
        cls.sink = cls.enterClassContext(Cluster(1))  # before the environment asks for TLS
        super().setUpClass()
        (cls.folder / "password").write_text(PASSWORD)
        for command in (f"user create mirror --new-password-file {cls.folder}/password", "acl grant mirror read,describe topic:*",
                        "acl grant mirror describe group:*"):
            said(run_cli("-b", cls.cluster.addresses(), *command.split(), environment=cls.secured.by_certificate("root")))

    def mirror(self, password=PASSWORD, more=""):
        """Copies this test's topic, with the properties of the manual."""
        lines = re.findall(r"^    (.*)$", MANUAL.read_text().split("\n## TLS and SASL")[1].split("\n## ")[0], re.MULTILINE)
        properties = "\n".join([*lines, more]).replace("ca.crt", str(self.secured.settings["ca"])).replace("=...", f"={password}")
        (self.folder / "kafka.properties").write_text(properties)
        return run_cli("mirror", "run", "--from", f"kafka://{self.gateway.address}", "--kafka-config", self.folder / "kafka.properties",
                       "--to", self.sink.addresses(), "--topics", self.topic, "--until-end",
                       "--timeout", f"{PATIENCE_S if password == PASSWORD else PATIENCE_S / 15:.0f}s")

    def test_committed_records_and_offsets_are_copied(self):
        self.create_topic(config={"transactions": "true"})
        producer = self.producer({**self.certificate("root"), "transactional.id": "writer"})
        producer.init_transactions(PATIENCE_S)
        for value, end in ((b"a", producer.commit_transaction), (b"aborted", producer.abort_transaction),
                           (None, producer.commit_transaction), (b"aborted", producer.abort_transaction)):
            producer.begin_transaction()
            produce(producer, self.topic, value, key=b"k", headers=[("null", None)])
            end(PATIENCE_S)
        self.consumer(self.certificate("root")).commit(offsets=[confluent_kafka.TopicPartition(self.topic, 0, 1)], asynchronous=False)

        said(self.mirror())
        copy = self.sink.nodes[0].client
        self.assertEqual(len(copy.read(self.topic)[0]), 2)
        self.assertEqual(copy.read(self.topic), self.client.read(self.topic))
        self.assertEqual(copy.place(self.topic), self.client.place(self.topic))
        groups = group_pb2_grpc.GroupServiceStub(copy.channel)
        offsets = groups.GetOffsets(group_pb2.GetOffsetsRequest(group=self.topic), timeout=PATIENCE_S).offsets
        self.assertEqual([offset.offset for offset in offsets], [1])

    def test_a_lost_grant_on_a_group_is_reported_and_its_deletion_is_not(self):
        def as_root(command):
            said(run_cli("-b", self.cluster.addresses(), *command.split(), environment=self.secured.by_certificate("root")))

        self.create_topic()
        self.assert_written(self.client.write(self.topic, b"a"))
        commit(self.client, "hidden", self.topic, 1)
        said(self.mirror())
        as_root("acl grant --deny mirror describe group:hidden")
        wait_until("the mirror fails", lambda: "group hidden is no longer copied" in self.mirror().stderr)
        as_root("group delete hidden --yes")
        as_root("acl revoke mirror --deny describe group:hidden")
        wait_until("the mirror succeeds", lambda: self.mirror().returncode == 0)

    def test_append_times_do_not_fall_after_a_restart_behind_a_gap(self):
        self.create_topic(config={"transactions": "true", "retention_ms": "-1"})
        producer = self.producer({**self.certificate("root"), "transactional.id": "late"})
        producer.init_transactions(PATIENCE_S)

        def transact(end, count, timestamp):
            producer.begin_transaction()
            produce(producer, self.topic, *[b"v"] * count, timestamp=timestamp)
            end(PATIENCE_S)

        for timestamp in (1000, 5000):
            transact(producer.commit_transaction, 1, timestamp)
            transact(producer.abort_transaction, 40, 9000)
        said(self.mirror())
        transact(producer.commit_transaction, 1, 2000)
        said(self.mirror())
        batches = self.sink.nodes[0].client.fetch(self.topic).batches
        self.assertEqual([(batch.max_timestamp_ms, batch.append_timestamp_ms) for batch in batches],
                         [(1000, 1000), (5000, 5000), (2000, 5000)])

    def test_a_wrong_password_is_named_and_not_shown(self):
        def refused():
            done = self.mirror(password="wrong horse")
            self.assertNotEqual(done.returncode, 0)
            self.assertNotIn("wrong horse", done.stderr)
            return "SASL authentication" in done.stderr

        wait_until("the handshake ends within the short timeout", refused)

    def test_a_property_that_changes_what_is_read_is_rejected(self):
        done = self.mirror(more="isolation.level=read_uncommitted")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("isolation.level cannot be set", done.stderr)


class PlainMirrorSourceTest(GatewayScene):
    @classmethod
    def setUpClass(cls):
        cls.sink = cls.enterClassContext(Cluster(1))
        super().setUpClass()

    def arguments(self, command):
        ends = ["--from", f"kafka://{self.gateway.address}", "--to", self.sink.addresses()]
        return ["mirror", *command.split(), *ends, "--topics", self.topic]

    def test_timestamps_before_1970_are_produced_fetched_mirrored_and_exported(self):
        self.create_topic()
        connection, timestamps = self.raw_connection(), [-400_000_000_000, -1, -2, -100_000_000_500]
        for number, timestamp in enumerate(timestamps):
            batch = record_batch(b"v" * 1000, timestamp_ms=timestamp, compressed=number > 1)
            self.assertEqual(raw_produce(connection, self.topic, batch).error, 0)
        (fetched,) = raw_fetch(connection, [(self.topic, 0, 0)])
        self.assertEqual([record.timestamp_ms for record in records_in(fetched.records)], timestamps)

        said(run_cli(*self.arguments("run --until-end")))
        copied = [record for _, record in self.sink.nodes[0].client.read(self.topic)[0]]
        self.assertEqual([-1 if record.no_timestamp else record.timestamp_ms for record in copied], timestamps)
        export = run_cli("-b", self.cluster.addresses(), "export", self.topic, "--since", "1960-01-01T00:00:00Z", "--until", "0")
        self.assertEqual([json.loads(line)["timestamp_ms"] for line in export.stdout.splitlines()], timestamps[2:], export.stderr)
        consume = run_cli("-b", self.cluster.addresses(), "consume", self.topic, "--from", 3, "-n", 1, "--format", "%d")
        self.assertEqual(consume.stdout.strip(), "1966-10-31T14:13:19.500Z", consume.stderr)

    def test_a_promotion_waits_for_pending_offsets(self):
        self.create_topic()
        self.client.write(self.topic, b"a", b"b")
        commit(self.client, self.topic, self.topic, 1)
        worker = TransactionalProducer(self.raw_connection(), self.topic, self.topic)
        self.assertEqual((worker.init(), worker.add_offsets(self.topic), worker.commit_offset(self.topic, 2)), (0, 0, 0))
        said(run_cli(*self.arguments("run --until-end")))

        promotion = RunningCommand(self.sink.directory, self.arguments(f"promote --yes --timeout {PATIENCE_S:.0f}s"))
        self.addCleanup(promotion.kill)
        promotion.wait_for_log("in an open transaction")
        self.assertEqual(worker.end(commit=True), 0)
        self.assertEqual(promotion.process.wait(PATIENCE_S), 0, promotion.log())
        self.assertEqual(committed(self.sink.nodes[0].client, self.topic), {(self.topic, 0): 2})

    def test_an_old_connection_error_does_not_explain_a_later_timeout(self):
        self.create_topic()
        self.gateway.kill()
        mirror = RunningCommand(self.sink.directory, self.arguments("run --interval 50ms --timeout 1s"))
        self.addCleanup(mirror.kill)
        mirror.wait_for_log("Connection refused")
        self.gateway.start()
        mirror.wait_for_log("copying topic=")
        logged = len(mirror.log())
        self.gateway.process.send_signal(signal.SIGSTOP)
        self.addCleanup(self.gateway.process.send_signal, signal.SIGCONT)
        mirror.wait_for_log(rf"(?s)^.{{{logged}}}.*listing topics: source: ")
        self.assertNotIn("Connection refused", mirror.log()[logged:])


if __name__ == "__main__":
    main()
