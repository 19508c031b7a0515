"""Real nodes on loopback, for one test program.

    with Cluster(3) as cluster:            # started, one cluster, healthy
        cluster.nodes[0].kill()            # SIGKILL
        cluster.nodes[0].start()
        cluster.wait_until_healthy()

Nodes are child processes that die with this one, whatever ends it. Their data is in a directory of its own under TMPDIR
and is removed; their logs are kept when a test failed (keep_evidence). Nothing waits for a fixed time: wait_until
polls.
"""
import contextlib
import os
import pathlib
import shutil
import sys
import tempfile
import time

import grpc

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "support"))

from calls import Client
from flotilla.v1 import admin_pb2, cluster_pb2
from ports import free_ports
from processes import PATIENCE_S, SANITIZED, NodeProcess, Place, check_for_sanitizer_reports, spawn  # noqa: F401 (also for the tests)

# What all data directories of a test program may take together: a scene that writes more is no quick test.
DATA_BYTES_MAX = 4 << 30
# Of each log that is kept.
KEPT_LOG_BYTES = 4 << 20
KEPT_FAILURES_MAX = 10


def _program(variable, name):
    path = os.environ.get(variable)
    if not path or not os.access(path, os.X_OK):
        raise SystemExit(f"{variable} is {path!r}; it has to be the path of a {name} that can be executed")
    return path


def daemon():
    return _program("FLOTILLAD", "flotillad")


def cli():
    return _program("FLOTILLA", "flotilla")


def gateway_program():
    return _program("FLOTILLA_GATEWAY", "flotilla-gateway")


def wait_until(what, holds, timeout_s=PATIENCE_S):
    """Returns what `holds()` returns once that is true. A call that fails counts as not yet."""
    deadline = time.monotonic() + timeout_s
    last = None
    while True:
        try:
            last = holds()
            if last:
                return last
        except grpc.RpcError as failure:
            last = f"{failure.code()}: {failure.details()}"
        if time.monotonic() > deadline:
            raise AssertionError(f"after {timeout_s:.0f} s still not so: {what} (last seen: {last!r})")
        time.sleep(0.02)


def with_variables(**variables):
    """The wrapper of a place that has variables of its own."""
    return ["env", *(f"{name}={value}" for name, value in variables.items())]


def preload(library, **variables):
    """The wrapper of a place whose calls of the system go through the library first."""
    return with_variables(LD_PRELOAD=library, **variables)


class Node(NodeProcess):
    """A node with a gRPC client."""

    def __init__(self, number, directory, ports, seeds, cluster_name="test", settings=None, place=Place()):
        cluster = {"name": cluster_name, "seeds": "[" + ", ".join(seeds) + "]"}
        super().__init__(daemon(), number, directory, ports, {"cluster": cluster}, settings or {}, place=place)
        self._client = None

    @property
    def client(self):
        if self._client is None:
            self._client = Client(self.address)
        return self._client

    def wait_until_it_answers(self):
        def answers():
            assert self.running, f"node {self.number} ended with {self.process.returncode}: {self.last_words()}"
            return self.client.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=1)

        return wait_until(f"node {self.number} answers at {self.address}", answers)

    def close(self):
        if self._client is not None:
            self._client.close()
            self._client = None
        super().close()


class Cluster:
    """Nodes that belong together. `unused` more of them are prepared and not started. `places`: where each one runs."""

    def __init__(self, nodes=3, unused=0, settings=None, places=None):
        self._temporary = tempfile.TemporaryDirectory(prefix="flotilla_cluster_")
        self.directory = pathlib.Path(self._temporary.name)
        count = nodes + unused
        ports = free_ports(3 * count)
        each = [ports[3 * i : 3 * i + 3] for i in range(count)]
        places = places or [Place()] * count
        self.seeds = [f"{places[i].host}:{each[i][1]}" for i in range(nodes)]
        self.all_nodes = [
            Node(i + 1, self.directory, each[i], self.seeds, settings=settings, place=places[i]) for i in range(count)
        ]
        self.nodes = self.all_nodes[:nodes]

    def __enter__(self):
        try:
            self.start()
            self.init()
            self.wait_until_healthy()
        except BaseException:
            self.keep_evidence("start")
            self.close()
            raise
        return self

    def __exit__(self, *_):
        self.close()

    def start(self):
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_until_it_answers()

    def join(self, count=1):
        """So many of those that are not used yet start with the same seeds, and are members when this returns."""
        for node in self.all_nodes[len(self.nodes) : len(self.nodes) + count]:
            node.start()
            node.wait_until_it_answers()
            request = cluster_pb2.GetServerInfoRequest()
            wait_until(f"node {node.number} has joined", lambda: node.client.cluster.GetServerInfo(request, timeout=2).node_id)
            self.nodes = self.all_nodes[: len(self.nodes) + 1]
        self.wait_until_healthy()

    def init(self):
        """Retries, because on a busy machine a TLS handshake with a seed can exceed the connect timeout."""
        request = cluster_pb2.InitClusterRequest()
        return wait_until("the cluster is initialized", lambda: self.nodes[0].client.cluster.InitCluster(request, timeout=PATIENCE_S))

    def close(self):
        with contextlib.ExitStack() as closing:  # all of them, whatever one says
            for node in self.all_nodes:
                closing.callback(node.close)
        size = sum(path.stat().st_size for path in self.directory.rglob("*") if path.is_file())
        self._temporary.cleanup()
        assert size < DATA_BYTES_MAX, f"the nodes left {size} bytes behind; the limit is {DATA_BYTES_MAX}"

    def heal(self):
        """Whatever a scene did: all nodes run again and have caught up."""
        for node in self.nodes:
            node.resume()
            if not node.running:
                node.start()
        self.wait_until_healthy()

    def wait_until_healthy(self):
        for node in self.nodes:
            node.wait_until_it_answers()
        for node in self.nodes:
            wait_until(f"node {node.number} finds the cluster healthy", lambda: self._healthy(node))

    def _healthy(self, node):
        health = node.client.cluster.GetHealth(cluster_pb2.GetHealthRequest(), timeout=2)
        info = node.client.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=2)
        # A node that has just started tells its health before it serves anything else.
        node.client.cluster.GetMetadata(cluster_pb2.GetMetadataRequest(), timeout=2)
        # After a restart GetMetadata may respond from stale metadata. ListTopics waits until the node has synced with the controller.
        node.client.admin.ListTopics(admin_pb2.ListTopicsRequest(page_size=1), timeout=2)
        return (
            health.controller_node_id != 0
            and health.nodes_alive >= len(self.nodes)
            and info.node_id != 0
            and health.partitions_leaderless == 0
            and health.partitions_under_replicated == 0
        )

    def wait_for_metadata(self):
        """Every node has the changes that were acknowledged so far. A node answers from its own copy of the metadata, which can lag."""
        def version(node, **request):
            return node.client.cluster.GetMetadata(cluster_pb2.GetMetadataRequest(**request), timeout=PATIENCE_S).version

        newest = max(version(node) for node in self.nodes)
        for node in self.nodes:
            version(node, min_version=newest)

    def check_alive(self):
        for node in self.nodes:
            node.check_alive()

    def addresses(self, first=0):
        """All client addresses, beginning with that of nodes[first]."""
        order = self.nodes[first:] + self.nodes[:first]
        return ",".join(node.address for node in order)

    def node_with_id(self, node_id):
        for node in self.nodes:
            if node.running and not node._paused:
                info = node.client.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=2)
                if info.node_id == node_id:
                    return node
        return None

    def leader_of(self, topic, partition=0, via=None):
        """The node that leads, waiting for one."""

        def leader():
            nodes = [via] if via else [node for node in self.nodes if node.running and not node._paused]
            metadata = nodes[0].client.cluster.GetMetadata(
                cluster_pb2.GetMetadataRequest(topics=[{"name": topic}]), timeout=2
            )
            return self.node_with_id(metadata.topics[0].partitions[partition].leader_node_id)

        return wait_until(f"partition {partition} of {topic} has a leader that runs", leader)

    def others(self, *nodes):
        return [node for node in self.nodes if node not in nodes]

    def keep_evidence(self, name):
        """Copies configurations and the ends of logs to FLOTILLA_CLUSTER_EVIDENCE/name, and says so."""
        root = pathlib.Path(os.environ.get("FLOTILLA_CLUSTER_EVIDENCE", tempfile.gettempdir())) / "cluster_failures"
        root.mkdir(parents=True, exist_ok=True)
        for old in sorted(root.iterdir(), key=lambda path: path.stat().st_mtime)[: -KEPT_FAILURES_MAX + 1]:
            shutil.rmtree(old, ignore_errors=True)
        kept = root / name
        shutil.rmtree(kept, ignore_errors=True)
        kept.mkdir()
        for node in self.all_nodes:
            if node.log_file.exists():
                (kept / node.log_file.name).write_bytes(node.log_file.read_bytes()[-KEPT_LOG_BYTES:])
                shutil.copy(node.config_file, kept)
        print(f"logs of the nodes are kept in {kept}", flush=True)
