"""Ten times the disks' capacity goes to a real S3 server, under kills and outages. It needs `minio`, from conda-forge's minio-server."""
import contextlib
import pathlib
import random
import shutil
import signal
import subprocess
import tempfile
import unittest
import zlib

import grpc

import private
import s3_server
from backup_scene import clean_environment
from calls import TIMEOUT_S, reason_name
from flotilla.v1 import consume_pb2, produce_pb2, records_pb2
from nodes import PATIENCE_S, spawn, wait_until
from ports import free_ports
from scene import main
from small_disk import CAPACITY, MIB, RESERVE, SmallDisk
from tier_scene import run, start_cluster, tier_settings, wait_until_evicted, write_credentials

TOPIC = "events"
PARTITIONS = 2
VALUE_BYTES = 500_000
RECORDS = 10 * CAPACITY // VALUE_BYTES // PARTITIONS + 1  # of each partition
FAULT_EVERY = RECORDS // 12
ALL_RECORDS_TIMEOUT_S = 10 * PATIENCE_S  # for a step that transfers every record
NOISE = random.Random(1).randbytes(2 * VALUE_BYTES)


def value_at(partition, offset):
    start = zlib.crc32(b"%d/%d" % (partition, offset)) % VALUE_BYTES
    return NOISE[start:start + VALUE_BYTES]


@unittest.skipUnless(shutil.which("minio"), "minio is not installed")
class TierFaultsTest(unittest.TestCase):
    def start_minio(self):
        environment = clean_environment(MINIO_ROOT_USER=s3_server.ACCESS_KEY_ID, MINIO_ROOT_PASSWORD=s3_server.SECRET_ACCESS_KEY,
                                        MINIO_UPDATE="off", MINIO_BROWSER="off", HOME=str(self.folder))
        command = ["minio", "server", self.folder / "s3", "--address", f"127.0.0.1:{self.port}", "--quiet"]
        self.minio = self.enterContext(spawn(command, env=environment, stdout=subprocess.DEVNULL))
        self.addCleanup(self.minio.kill)

    def setUp(self):
        private.require()
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_tier_")))
        (self.folder / "s3/bucket").mkdir(parents=True)
        (self.port,) = free_ports(1)
        self.start_minio()
        write_credentials(self.folder / "credentials", token="")
        endpoint = f"http://127.0.0.1:{self.port}"
        self.environment = {"AWS_ENDPOINT_URL": endpoint, "AWS_ACCESS_KEY_ID": s3_server.ACCESS_KEY_ID,
                            "AWS_SECRET_ACCESS_KEY": s3_server.SECRET_ACCESS_KEY}
        self.settings = tier_settings("s3://bucket/tier", s3_endpoint=endpoint, credentials_file=self.folder / "credentials",
                                      object_size="8MiB")

    def append(self, partition, offset):
        """Idempotent, so that a retry after a kill leaves no duplicate. False: try again."""
        batch = {"records": {"records": [{"value": value_at(partition, offset)}]}, "producer_id": self.producer_id,
                 "base_sequence": offset, "sequence_scope": records_pb2.SEQUENCE_SCOPE_PARTITION}
        request = produce_pb2.ProduceRequest(topic={"name": TOPIC}, items=[{"partition": partition, "batch": batch}])
        node = random.choice([node for node in self.cluster.nodes if node.running])
        try:
            result = node.client.produce.Produce(request, timeout=TIMEOUT_S).results[0]
        except grpc.RpcError:
            return False
        if result.HasField("error"):
            if reason_name(result.error) == "DISK_FULL":
                self.heal()
            return False
        self.assertEqual(result.placements[0].base_offset, offset)
        return True

    def heal(self):
        if self.minio.poll() is not None:
            self.start_minio()
        self.minio.send_signal(signal.SIGCONT)
        for node in self.cluster.nodes:
            if not node.running:
                node.start()

    def hurt(self, number):
        self.heal()
        if number % 2 == 0:
            self.cluster.wait_until_healthy()
            self.cluster.leader_of(TOPIC, number // 2 % PARTITIONS).kill()
        elif number % 4 == 1:
            self.minio.kill()
            self.minio.wait()
        else:
            self.minio.send_signal(signal.SIGSTOP)

    def assert_has_all_records(self, client):
        request = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": TOPIC}}], until_end=True)
        ends = [0] * PARTITIONS
        for event in client.consume.Subscribe(request, timeout=ALL_RECORDS_TIMEOUT_S):
            self.assertFalse(event.HasField("partition_error"), event.partition_error)
            partition = event.batches.partition
            for batch in event.batches.batches:
                for offset, record in enumerate(batch.records.records, batch.base_offset):
                    self.assertTrue(offset == ends[partition] and record.value == value_at(partition, offset), (partition, offset))
                    ends[partition] += 1
        self.assertEqual(ends, [RECORDS] * PARTITIONS)

    def small_cluster(self, stack):
        disks = [stack.enter_context(contextlib.closing(SmallDisk())) for _ in range(3)]
        storage = {"disk_reserve": f"{RESERVE // MIB}MiB", "write_buffer": f"{RESERVE // MIB}MiB", "well_for": "1s"}
        cluster = start_cluster(stack.enter_context, 3, {**self.settings, "storage": storage}, places=disks)
        run(cluster, "cluster", "config", "--set", "disk_warn_percent=60")
        return cluster

    def test_all_records_are_read_back_and_restored_after_the_cluster_is_deleted(self):
        with contextlib.ExitStack() as stack:
            self.cluster = self.small_cluster(stack)
            client = self.cluster.nodes[0].client
            run(self.cluster, "topic", "create", TOPIC, "-p", PARTITIONS, "--set", "tiering=on", "--set", "upload_interval_ms=1s")
            self.producer_id = client.produce.InitProducer(produce_pb2.InitProducerRequest(), timeout=TIMEOUT_S).producer_id
            try:
                for offset in range(RECORDS):
                    if offset % FAULT_EVERY == 0:
                        self.hurt(offset // FAULT_EVERY)
                    for partition in range(PARTITIONS):
                        wait_until(f"offset {offset} is appended", lambda: self.append(partition, offset), 3 * PATIENCE_S)
                self.heal()
                self.cluster.wait_until_healthy()
                self.assert_has_all_records(client)
                run(self.cluster, "topic", "alter", TOPIC, "--set", "local_retention_ms=0")
                wait_until_evicted(client, TOPIC)
            except AssertionError:
                self.cluster.keep_evidence(self.id())
                raise
        run(None, "tier", "verify", "s3://bucket/tier", environment=self.environment, timeout_s=ALL_RECORDS_TIMEOUT_S)
        with contextlib.ExitStack() as stack:
            restored = self.small_cluster(stack)
            run(restored, "tier", "restore", "s3://bucket/tier", environment=self.environment, timeout_s=ALL_RECORDS_TIMEOUT_S)
            self.assert_has_all_records(restored.nodes[0].client)


if __name__ == "__main__":
    private.enter()
    main()
