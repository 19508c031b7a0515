"""Clusters with an object store, and topics whose records are only there."""
import glob
import json
import pathlib
import random
import subprocess
import tempfile

import s3_server
from backup_scene import clean_environment
from flotilla.v1 import admin_pb2, cluster_pb2
from gateway_scene import GatewayCluster, GatewayScene
from nodes import PATIENCE_S, cli, wait_until

EVICT_AT_ONCE = {"tiering": "on", "local_retention_ms": "0", "upload_interval_ms": "1000"}


def tier_settings(location, **more):
    return {"tier": {"location": location, "object_size": "64KiB", "delete_delay": "1s", **more}}


def stored_paths(store, pattern):
    """Sorted. Unlike Path.glob, it does not fail if a node deletes a folder meanwhile."""
    return sorted(store / name for name in glob.glob(pattern, root_dir=store, include_hidden=True))


def write_credentials(path, secret=s3_server.SECRET_ACCESS_KEY, token=s3_server.SESSION_TOKEN):
    lines = [f"AWS_ACCESS_KEY_ID={s3_server.ACCESS_KEY_ID}", f"AWS_SECRET_ACCESS_KEY={secret}", f"AWS_SESSION_TOKEN={token}"]
    path.write_text("\n".join(lines))


def some_values(count, size=2000, seed=1):
    chance = random.Random(seed)
    return [chance.randbytes(size) for _ in range(count)]


def with_flipped_bit(content):
    """The bit is in the first record of an object."""
    return content[:100] + bytes([content[100] ^ 1]) + content[101:]


def run(cluster, *arguments, code=0, environment=None, timeout_s=4 * PATIENCE_S):
    """The standard output; with another exit code than 0, the standard error too."""
    command = [cli(), *(["-b", cluster.addresses()] if cluster else []), *map(str, arguments)]
    done = subprocess.run(command, env=clean_environment(**environment or {}), capture_output=True, text=True, timeout=timeout_s)
    assert done.returncode == code, f"exit code {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr if code else done.stdout


def start_cluster(context, nodes, settings, **options):
    """`context` is a test's enterContext. Evictions and health do not depend on how full this machine's disk is."""
    cluster = context(GatewayCluster(nodes, settings=settings, **options))
    run(cluster, "cluster", "config", "--set", "disk_warn_percent=100")
    return cluster


def details_of(client, topic):
    return client.admin.ListPartitions(admin_pb2.ListPartitionsRequest(topic={"name": topic}, page_size=1000), timeout=5).partitions


def wait_until_evicted(client, topic):
    def evicted():
        return all(one.leader_answered and one.tier.local_start_offset == one.high_watermark for one in details_of(client, topic))

    wait_until(f"all of {topic} is evicted", evicted, 2 * PATIENCE_S)


def warnings_of(client):
    problems = client.cluster.GetHealth(cluster_pb2.GetHealthRequest(), timeout=5).problems
    return [problem.message for problem in problems if problem.kind in ("TIERING_FAILS", "TIER_STORE_EMPTY")]


class TierScene(GatewayScene):
    """The store is a directory."""

    GATEWAYS = 0
    UNUSED = 0
    environment = {}

    @classmethod
    def make_store(cls):
        cls.place = cls.folder / "store"
        cls.place.mkdir()
        return tier_settings(cls.place)

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_tier_")))
        cls.settings = cls.make_store()
        cls.cluster = start_cluster(cls.enterClassContext, cls.NODES, cls.settings, unused=cls.UNUSED,
                                    gateway_settings=[cls.GATEWAY_SETTINGS])
        cls.start_gateways()

    def run_on(self, cluster, *arguments, code=0):
        return run(cluster, *arguments, code=code, environment=self.environment)

    def create_tiered(self, partitions=1, **config):
        settings = [word for name, value in {**EVICT_AT_ONCE, **config}.items() for word in ("--set", f"{name}={value}")]
        self.run_on(self.cluster, "topic", "create", self.topic, "-p", partitions, "-r", min(self.NODES, 3), *settings)
        self.topic_id = json.loads(self.run_on(self.cluster, "topic", "describe", self.topic, "-o", "json"))["topic"]["topic"]["topic_id"]

    def alter(self, *settings, code=0):
        return self.run_on(self.cluster, "topic", "alter", self.topic, "--yes", *(f"--set={one}" for one in settings), code=code)

    def write(self, values, partition=0):
        for at in range(0, len(values), 10):
            self.assert_written(self.client.write(self.topic, *values[at:at + 10], partition=partition))
        return values

    def write_and_evict(self, count=200):
        values = self.write(some_values(count))
        wait_until_evicted(self.client, self.topic)
        return values

    def write_and_upload(self, count=200):
        values = self.write(some_values(count))
        wait_until("all is uploaded", lambda: details_of(self.client, self.topic)[0].tier.uploaded_end_offset == count)
        return values

    def objects(self, partition=0):
        return stored_paths(self.place, f"*/{self.topic_id}/{partition}/*.log")
