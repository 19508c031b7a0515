"""What the scenes of locks and the key-value store share. Each test has a root of its own."""
import subprocess
import tempfile

from calls import TIMEOUT_S, failing
from flotilla.v1 import admin_pb2, coordination_pb2 as pb, coordination_pb2_grpc, produce_pb2
from nodes import cli, spawn, wait_until
from partitioner import partition_of
from scene import ClusterTest


def stub(node):
    return coordination_pb2_grpc.CoordinationServiceStub(node.client.channel)


class Program:
    """A background process whose output goes to a file."""

    def __init__(self, arguments, directory):
        self._output = tempfile.NamedTemporaryFile(dir=directory)
        self.process = spawn(arguments, stdin=subprocess.DEVNULL, stdout=self._output)

    def lines(self):
        with open(self._output.name) as output:
            return output.read().splitlines()

    def line(self, number=0):
        return wait_until(f"{self.process.args} prints line {number}", lambda: self.lines()[number:])[0]

    def end(self):
        return self.process.wait(2 * TIMEOUT_S)

    def close(self):
        self.process.kill()
        self.process.wait()
        self._output.close()


class LockScene(ClusterTest):
    def setUp(self):
        super().setUp()
        self.use_root("/" + self._testMethodName)
        self.via = self.nodes[0]

    def use_root(self, root):
        self.root, self.lock, self.key = root, root + "/lock", root + "/key"

    def call(self, method, via=None, timeout=TIMEOUT_S, **fields):
        return getattr(stub(via or self.via), method)(getattr(pb, method + "Request")(**fields), timeout=timeout)

    def refuses(self, reason, method, text=(), **fields):
        with failing() as failure:
            self.call(method, **fields)
        self.assert_error(failure.error, reason, text)

    def stream(self, method, **fields):
        stream = self.call(method, timeout=120, **fields)
        self.addCleanup(stream.cancel)
        return stream

    def session(self, owner="", ttl_ms=60_000):
        return self.call("OpenSession", path=self.root, owner=owner, ttl_ms=ttl_ms).session

    def acquire(self, session, **fields):
        return self.call("Lock", name=self.lock, session=session, **fields).token

    def queue_up(self, session, via=None, **fields):
        return stub(via or self.via).Lock.future(pb.LockRequest(name=self.lock, session=session, **fields), timeout=60)

    def described(self):
        return self.call("DescribeLock", name=self.lock).lock

    def await_waiters(self, count):
        wait_until(f"{count} wait for the lock", lambda: self.described().waiter_count == count)

    def append(self, token, partition=0, via=None, **batch):
        item = {"partition": partition, "batch": {"records": {"records": [{"value": b"%d" % token}]}, **batch}}
        fence = {"name": self.lock, "token": token}
        request = produce_pb2.ProduceRequest(topic={"name": self.topic}, items=[item], fence=fence)
        return (via or self.via).client.produce.Produce(request, timeout=TIMEOUT_S).results[0]

    def coordinator_log(self):
        def known_partitions():
            listed = self.via.client.admin.ListPartitions(admin_pb2.ListPartitionsRequest(), timeout=TIMEOUT_S).partitions
            return [details for details in listed if details.topic.name == "coordinators"]

        partitions = wait_until("the node has the metadata of the coordinators", known_partitions)
        return partitions[partition_of(self.root[1:].encode(), len(partitions))]

    def coordinator(self):
        """Returns the coordinator's node. Further calls go through another node."""
        wait_until("the coordinator answers", self.described)
        node = wait_until("it is led", lambda: self.cluster.node_with_id(self.coordinator_log().partition.leader_node_id))
        self.via = self.cluster.others(node)[0]
        wait_until("the other node, which may have just restarted, answers", self.described)
        return node

    def command(self, *arguments, via=None):
        return [str(cli()), "-b", (via or self.via).address, *arguments]

    def flotilla(self, *arguments, code=0, given=""):
        ended = subprocess.run(self.command(*arguments), input=given, capture_output=True, text=True, timeout=60)
        self.assertEqual(ended.returncode, code, ended.stderr)
        return ended

    def start(self, arguments):
        program = Program(arguments, self.cluster.directory)
        self.addCleanup(program.close)
        return program

    def run_locked(self, script, via=None, ttl="5s"):
        return self.start(self.command("lock", "run", self.lock, "--ttl", ttl, "--", "sh", "-c", script, via=via))
