"""A cluster to back up, a second one to restore into, and a directory between them."""
import json
import os
import pathlib
import subprocess
import tempfile

from calls import TIMEOUT_S
from flotilla.v1 import group_pb2, group_pb2_grpc
from nodes import Cluster, cli, spawn
from scene import ClusterTest


def clean_environment(**variables):
    """Without the credentials, endpoints and proxies of whoever runs the tests."""
    return {"PATH": os.environ["PATH"], "FLOTILLA_PROFILE": "none", **variables}


def contents(cluster, topic):
    """Everything that a restore has to bring back, by partition: the log start offset, the end offset and the records."""
    client = cluster.nodes[0].client
    found = {}
    for partition in client.read(topic):
        start, end = (client.place(topic, point, partition) for point in ("start", "end"))
        records, offset = [], start
        while offset < end:
            fetched = client.fetch(topic, partition, offset)
            assert not fetched.HasField("error"), fetched.error
            for batch in fetched.batches:
                numbered = enumerate(batch.records.records, batch.base_offset)
                records += [(at, batch.append_timestamp_ms, record.SerializeToString()) for at, record in numbered if at >= offset]
            offset = fetched.next_offset
        found[partition] = (start, end, records)
    return found


def groups_of(cluster):
    return group_pb2_grpc.GroupServiceStub(cluster.nodes[0].client.channel)


def commit(cluster, group, topic, offset, metadata=b"", **fields):
    offsets = [{"topic": {"name": topic}, "offset": offset, "metadata": metadata}]
    request = group_pb2.CommitOffsetsRequest(group=group, offsets=offsets, **fields)
    groups_of(cluster).CommitOffsets(request, timeout=TIMEOUT_S)


def committed(cluster, group, topic):
    response = groups_of(cluster).GetOffsets(group_pb2.GetOffsetsRequest(group=group, topic={"name": topic}), timeout=TIMEOUT_S)
    return [(offset.offset, offset.metadata) for offset in response.offsets]


class BackupScene(ClusterTest):
    NODES = 1

    @classmethod
    def setUpClass(cls):
        cls.target = cls.enterClassContext(Cluster(cls.NODES))
        super().setUpClass()

    def setUp(self):
        super().setUp()
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_backup_")))
        self.place = self.folder / "place"
        self.environment = clean_environment()

    def create_topic(self, partitions=1, **config):
        return super().create_topic(partitions, self.NODES, config=config)

    def start(self, cluster, *arguments):
        command = [cli(), "-b", cluster.addresses(), *map(str, arguments)]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        process = self.enterContext(spawn(command, env=self.environment, text=True, **pipes))
        self.addCleanup(process.kill)
        return process

    def run_on(self, cluster, *arguments, code=0, stdin=""):
        """The standard output; with another exit code than 0, the standard error too."""
        process = self.start(cluster, *arguments)
        out, err = process.communicate(stdin, timeout=120)
        self.assertEqual(process.returncode, code, out + err)
        return out + err if code else out

    def backup(self, verb, *arguments, **options):
        """`restore` runs on the second cluster, and everything else on the first."""
        return self.run_on(self.target if verb == "restore" else self.cluster, "backup", verb, self.place, *arguments, **options)

    def create(self, *arguments):
        """Backs up the test's topics, and returns the JSON output."""
        return json.loads(self.backup("create", "--topics", self.topic + "*", "-o", "json", *arguments))

    def assert_restored(self, topic=None):
        self.assertEqual(contents(self.target, topic or self.topic), contents(self.cluster, topic or self.topic))
