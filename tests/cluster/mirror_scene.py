"""Two clusters, east and west, and mirrors between them."""
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
import urllib.request

from calls import TIMEOUT_S, text_of
from flotilla.v1 import admin_pb2, group_pb2, group_pb2_grpc
from nodes import PATIENCE_S, Cluster, check_for_sanitizer_reports, cli, spawn, wait_until
from secured import run_cli


def commit(client, group, topic, offset, partition=0):
    request = group_pb2.CommitOffsetsRequest(group=group, offsets=[{"topic": {"name": topic}, "partition": partition, "offset": offset}])
    group_pb2_grpc.GroupServiceStub(client.channel).CommitOffsets(request, timeout=TIMEOUT_S)


def committed(client, group):
    """{(topic, partition): offset}"""
    response = group_pb2_grpc.GroupServiceStub(client.channel).GetOffsets(group_pb2.GetOffsetsRequest(group=group), timeout=TIMEOUT_S)
    return {(offset.topic.name, offset.partition): offset.offset for offset in response.offsets}


def described(client, topic):
    return client.admin.GetTopic(admin_pb2.GetTopicRequest(topic={"name": topic}), timeout=TIMEOUT_S).topic


def contents(client, topic):
    """By partition: the end offset, and {offset: (append time, record)}."""
    found = []
    for partition in range(described(client, topic).partition_count):
        records, offset, end = {}, client.place(topic, "start", partition), client.place(topic, "end", partition)
        while offset < end:
            fetched = client.fetch(topic, partition, offset, max_wait_ms=0)
            assert not fetched.HasField("error"), text_of(fetched.error)
            for batch in fetched.batches:
                for i, record in enumerate(batch.records.records):
                    records[batch.base_offset + i] = (batch.append_timestamp_ms, record.SerializeToString())
            if fetched.next_offset == offset:  # at the last stable offset
                break
            offset = fetched.next_offset
        found.append((end, records))
    return found


class RunningCommand:
    """The CLI in the background, usually a mirror."""

    def __init__(self, directory, arguments, environment=None):
        descriptor, path = tempfile.mkstemp(prefix="mirror", suffix=".log", dir=directory)
        self._log = pathlib.Path(path)
        plain = {name: value for name, value in os.environ.items() if not name.startswith("FLOTILLA_")}
        with open(descriptor, "wb") as log:
            variables = {**plain, "FLOTILLA_PROFILE": "none", **(environment or {})}
            self.process = spawn([cli(), *arguments], stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=variables)

    def log(self):
        return self._log.read_text()

    def wait_for_log(self, pattern):
        def found():
            assert self.process.poll() is None, self.log()
            return re.search(pattern, self.log())

        try:
            return wait_until(f"the mirror logs {pattern}", found)
        except AssertionError as failure:
            raise AssertionError(f"{failure}\n{self.log()}") from None

    def metrics(self):
        """{name with labels: value}"""
        address = self.wait_for_log(r"serving metrics address=(\S+)\n")[1]
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{address}/metrics", timeout=TIMEOUT_S) as page:
            return {name: float(value) for name, value in re.findall(r"^(\w\S*) (\S+)$", page.read().decode(), re.M)}

    def stop(self):
        self.process.terminate()
        return self.process.wait(timeout=2 * PATIENCE_S)

    def kill(self):
        self.process.kill()
        self.process.wait()
        check_for_sanitizer_reports(self.log())


class MirrorScene(unittest.TestCase):
    """Each test copies only the topics that begin with `self.topic`."""

    @classmethod
    def setUpClass(cls):
        cls.east = cls.enterClassContext(Cluster(1))
        cls.west = cls.cluster = cls.enterClassContext(Cluster(1))

    def setUp(self):
        self.topic = self.id().rpartition(".test_")[2]
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_mirror_")))
        self.environment = {}

    def tearDown(self):
        self.east.check_alive()
        self.west.check_alive()

    @property
    def source(self):
        return self.east.nodes[0].client

    @property
    def sink(self):
        return self.west.nodes[0].client

    def address(self, cluster):
        return cluster.addresses()

    def run_flotilla(self, *arguments, status=0, typed=""):
        done = run_cli(*arguments, environment=self.environment, typed=typed)
        self.assertEqual(done.returncode, status, f"{arguments}: {done.stdout}{done.stderr}")
        return done

    def at(self, cluster, command, **options):
        return self.run_flotilla("-b", self.address(cluster), *command.split(), **options)

    def mirror_arguments(self, command, source, sink):
        origin = ["--from", self.address(source)] if source else []
        return ["mirror", *command.split(), *origin, "--to", self.address(sink), "--topics", f"{self.topic}*"]

    def forward(self, command, **options):
        """A command of `mirror`, from east to west."""
        return self.run_flotilla(*self.mirror_arguments(command, self.east, self.west), **options)

    def backward(self, command, **options):
        return self.run_flotilla(*self.mirror_arguments(command, self.west, self.east), **options)

    def at_west_alone(self, command, **options):
        return self.run_flotilla(*self.mirror_arguments(command, None, self.west), **options)

    def start_mirror(self, options="", back=False):
        ends = (self.west, self.east) if back else (self.east, self.west)
        arguments = self.mirror_arguments(f"run --interval 50ms --metrics-listen 127.0.0.1:0 {options}", *ends)
        mirror = RunningCommand(self.folder, arguments, self.environment)
        self.addCleanup(mirror.kill)
        return mirror

    def status(self):
        """West's, by topic."""
        done = run_cli(*self.mirror_arguments("status -o json", None, self.west), environment=self.environment)
        return {topic["topic"]: topic for topic in json.loads(done.stdout or "{}").get("topics", [])}

    def wait_for_state(self, state, topic=None):
        wanted = f"COPY_STATE_{state}"
        wait_until(f"the state is {state}", lambda: self.status().get(topic or self.topic, {}).get("state") == wanted)

    def write(self, client, *values, topic=None, partition=0):
        result = client.write(topic or self.topic, *values, partition=partition)
        self.assertFalse(result.HasField("error"), text_of(result.error))
        return result.placements[0].base_offset

    def assert_equal_sites(self, topic=None):
        topic = topic or self.topic
        copied, original = contents(self.sink, topic), contents(self.source, topic)
        self.assertEqual([end for end, _ in copied], [end for end, _ in original], f"the end offsets of {topic}")
        for partition, ((_, copy), (_, source)) in enumerate(zip(copied, original)):
            differing = sorted(offset for offset in copy.keys() | source.keys() if copy.get(offset) != source.get(offset))
            self.assertFalse(differing, f"offsets of {topic}/{partition}; the copy lacks {len(source.keys() - copy.keys())} of them")
