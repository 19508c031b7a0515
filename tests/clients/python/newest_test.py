"""The Python package with libraries that Debian's Python lacks by default: the newest gRPC, and gevent."""

import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))

import drivers  # noqa: E402
from scene import ClusterTest, main  # noqa: E402

UNDER_GEVENT = """
from gevent import monkey; monkey.patch_all()
import sys, gevent, flotilla
address, topic = sys.argv[1:]

def first_of(source):
    print(next(iter(source)).value.decode(), flush=True)

with flotilla.connect(address) as client:
    waiting = [gevent.spawn(first_of, source) for source in (client.consume(topic, topic), client.read(topic))]
    gevent.sleep(0.1)  # this greenlet runs again only if the others yield while they wait
    client.producer(topic).send("hello").result()
    gevent.joinall(waiting, raise_error=True)
"""

ON_A_CLOSED_CONNECTION = """
import sys, grpc
from flotilla.discovery import Connection
connection = Connection(sys.argv[1], lambda: grpc.insecure_channel(sys.argv[1]))
connection.close()
for channel in (connection.channel, connection.spare):
    try:
        connection.probe(channel, ())
    except ValueError:
        print("closed")
"""


class NewestTest(ClusterTest):
    NODES = 1

    def test_greenlets_run_while_others_wait_for_records(self):
        command = [drivers.installed("python") / "venv/bin/python", "-c", UNDER_GEVENT]
        with drivers.Driver(command, self.cluster.addresses(), self.create_topic(replication_factor=1)) as program:
            self.assertEqual(program.finish(), ["hello", "hello"])

    def test_a_probe_of_a_connection_that_was_closed_meanwhile_does_not_crash(self):
        command = [drivers.installed("python") / "venv/bin/python", "-c", ON_A_CLOSED_CONNECTION]
        with drivers.Driver(command, self.cluster.addresses()) as program:
            self.assertEqual(program.finish(), ["closed", "closed"])


if __name__ == "__main__":
    if drivers.missing(drivers.TOOLS["pip"]):
        print("skipped: git is not installed")
        sys.exit(drivers.SKIPPED)
    main()
