"""A rolling upgrade from a released version: every kind of call works through every node, whichever version its coordinator runs.

    mixed_versions_test.py COMMIT

COMMIT is that version. It must have tiered storage, schemas and identity providers.
"""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest.mock

from flotilla.v1 import admin_pb2, cluster_pb2
from load import Load
from mock_provider import AUDIENCE, MockProvider
from nodes import PATIENCE_S, Cluster, cli, daemon, wait_until
from open_transactions import TransactionalProducer
from scene import main
from secured import Secured
from tier_scene import EVICT_AT_ONCE, tier_settings, wait_until_evicted

import earlier  # nodes.py puts tests/support on the path

NAMES = ["one", "two"]


class MixedVersionsTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_released_")))
        subprocess.run(["dpkg-deb", "--extract", PACKAGE, self.folder], check=True)

    def start_released_cluster(self, settings=None):
        self.cluster = Cluster(3, settings=settings)
        for node in self.cluster.nodes:
            node.program = self.folder / "usr/bin/flotillad"
        return self.enterContext(self.cluster)

    def upgrade(self, node):
        self.assertEqual(node.stop(), 0, node.last_words())
        node.program = daemon()
        self.cluster.heal()

    def flotilla(self, node, *arguments, typed="", program=None, environment=None):
        done = subprocess.run([program or cli(), "-b", node.address, "--yes", *arguments], input=typed, capture_output=True, text=True,
                              env=environment, timeout=2 * PATIENCE_S, check=False)
        self.assertEqual(done.returncode, 0, f"{arguments} through node {node.number}: {done.stderr}")
        return done.stdout

    def takes_all_leaderships(self, node):
        client = node.client
        node_id = client.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=PATIENCE_S).node_id
        listed = client.admin.ListPartitions(admin_pb2.ListPartitionsRequest(page_size=1000), timeout=PATIENCE_S).partitions
        self.assertIn("coordinators", {each.topic.name for each in listed})
        elsewhere = [each for each in listed if each.partition.leader_node_id != node_id]
        for each in elsewhere:
            partition = {"topic": {"topic_id": each.topic.topic_id}, "partition": each.partition.partition}
            request = cluster_pb2.TransferLeadershipRequest(partition=partition, to_node_id=node_id)
            client.cluster.TransferLeadership(request, timeout=PATIENCE_S)
        return not elsewhere

    def use_everything(self, node, step):
        value = f"{step}-{node.number}"
        node.client.create_topic(f"topic-{value}")
        for name in NAMES:
            producer = TransactionalProducer(node.client, name)
            producer.begin()
            self.assertFalse(producer.write("events", value.encode()).HasField("error"))
            producer.end(commit=name == NAMES[-1])
        for name in NAMES:
            self.assertEqual(self.flotilla(node, "consume", "events", "--group", name, "--from", "start", "-n", "1").split(), [value])
            self.assertEqual(self.flotilla(node, "queue", "run", name, "--topics", "events", "-n", "1", "--", "cat"), value)
            self.flotilla(node, "lock", "run", f"/{name}/lock", "--", "true")
            self.flotilla(node, "kv", "put", f"/{name}/key", value)
            self.assertEqual(self.flotilla(node, "kv", "get", f"/{name}/key").strip(), value)
        for kind in ("group", "queue"):
            listed = self.flotilla(node, kind, "list")
            self.assertTrue(all(name in listed for name in NAMES), listed)

    def test_nodes_are_upgraded_one_by_one_under_load(self):
        cluster = self.start_released_cluster()
        client = cluster.nodes[0].client
        client.create_topic("events", config={"transactions": "true"})
        client.create_topic("load", 3)
        with Load(cluster, "load") as load:
            self.use_everything(cluster.nodes[0], "released")
            for upgraded in cluster.nodes:
                self.upgrade(upgraded)
                for leader in (cluster.nodes[0], cluster.nodes[-1]):
                    wait_until(f"node {leader.number} leads all partitions", lambda: self.takes_all_leaderships(leader))
                    for node in cluster.nodes:
                        self.use_everything(node, f"upgraded{upgraded.number}-leader{leader.number}")
                load.wait_for_each(50)
            self.flotilla(cluster.nodes[0], "cluster", "upgrade")
            self.use_everything(cluster.nodes[0], "raised")
        load.check()

    def add_order(self, node, program):
        """With a new version of its schema. It is evicted when this returns."""
        number = len(self.orders)
        fields = [{"name": f"field{i}", "type": "int", "default": 0} for i in range(number + 1)]
        (self.folder / "order.avsc").write_text(json.dumps({"type": "record", "name": "Order", "fields": fields}))
        self.flotilla(node, "schema", "register", "orders-value", self.folder / "order.avsc", program=program)
        self.orders.append({field["name"]: number for field in fields})
        self.flotilla(node, "produce", "orders", "--subject", "orders-value", typed=json.dumps(self.orders[-1]), program=program)
        wait_until_evicted(node.client, "orders")

    def test_a_tiered_topic_with_schemas_is_read_with_a_providers_token_throughout(self):
        secured, store = Secured(self.folder / "certificates"), self.folder / "store"
        store.mkdir()
        self.enterContext(unittest.mock.patch.dict(os.environ, secured.by_certificate("root")))
        cluster = self.start_released_cluster({"tls": secured.settings, **tier_settings(store)})
        secured.enable(cluster)
        provider, first, released_cli = self.enterContext(MockProvider()), cluster.nodes[0], self.folder / "usr/bin/flotilla"
        for command in (f"auth provider add corp --issuer {provider.issuer} --audience {AUDIENCE} --role staff=readers",
                        "acl grant role:readers read topic:orders", "acl grant role:readers read topic:_schemas",
                        "topic create orders -p 1 " + " ".join(f"--set {name}={value}" for name, value in EVICT_AT_ONCE.items()),
                        "consume orders --group starts-the-coordinators --until-end"):
            self.flotilla(first, *command.split(), program=released_cli)
        (self.folder / "token").write_text(provider.token("ann", lifetime_s=3600, groups=["staff"]))
        as_ann = {**secured.anonymous, "FLOTILLA_TOKEN_FILE": str(self.folder / "token")}
        self.orders = []

        def write_and_read():
            for leader, program in ((first, released_cli), (cluster.nodes[-1], cli())):
                wait_until(f"node {leader.number} leads all partitions", lambda: self.takes_all_leaderships(leader))
                self.add_order(leader, program)
                for node in cluster.nodes:
                    read = self.flotilla(node, "consume", "orders", "--until-end", "--decode", program=program, environment=as_ann)
                    self.assertEqual([json.loads(line) for line in read.splitlines()], self.orders)

        write_and_read()
        for node in cluster.nodes:
            self.upgrade(node)
            write_and_read()
        self.flotilla(first, "cluster", "upgrade")
        write_and_read()
        self.flotilla(first, "tier", "verify", store)


if __name__ == "__main__":
    PACKAGE = earlier.package_of(earlier.commit_argument())
    del sys.argv[1]
    main()
