"""Reads from followers on real nodes. Racks a and b have a node each, and rack c has two."""
import contextlib
import json
import os
import queue
import threading
import time

import grpc

from calls import TIMEOUT_S, reason_name
from flotilla.v1 import cluster_pb2, consume_pb2
from nodes import PATIENCE_S, Cluster, wait_until
from open_transactions import TransactionalProducer
from peer_cuts import PeerCuts
from scene import ClusterTest, long_scene, main
from secured import run_cli, said
from tier_scene import EVICT_AT_ONCE, tier_settings, wait_until_evicted

RACKS = "abcc"
IN_C = (("flotilla-rack", "c"),)


def fetched_bytes(node, rack):
    return node.metric(f'flotilla_rack_bytes_total{{traffic="fetch",rack="{rack}"}}')


def values_of(fetched):
    return [record.value for batch in fetched.batches for record in batch.records.records]


class FollowerReadsTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(4)
        for node, rack in zip(cls.cluster.nodes, RACKS):
            node.configure({"node": {"rack": rack}}, tier_settings(cls.cluster.directory / "store"))
        (cls.cluster.directory / "store").mkdir()
        cls.cuts = PeerCuts(cls.cluster.nodes)
        cls.addClassCleanup(cls.cuts.close)
        cls.cluster.__enter__()
        cls.flotilla("cluster", "config", "--set", "disk_warn_percent=100")

    @classmethod
    def flotilla(cls, *arguments):
        return said(run_cli("-b", cls.cluster.nodes[0].client.address, *arguments))

    def create(self, **config):
        """Rack a leads the topic. Of the nodes in rack c, `follower` has a replica, and `neighbour` has none."""
        self.addCleanup(self.cluster.heal)
        self.create_topic(config={"leader_racks": "a", **config})
        self.leader = self.cluster.leader_of(self.topic)
        self.assertIs(self.leader, self.nodes[0])
        self.follower, self.neighbour = sorted(self.nodes[2:], key=lambda node: self.id_of(node) not in self.replica_ids())

    def id_of(self, node):
        return node.client.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=TIMEOUT_S).node_id

    def replica_ids(self):
        request = cluster_pb2.GetMetadataRequest(topics=[{"name": self.topic}])
        partition = self.leader.client.cluster.GetMetadata(request, timeout=TIMEOUT_S).topics[0].partitions[0]
        return [replica.node_id for replica in partition.replicas]

    def subscribe(self, node):
        """A queue that gets the values."""
        request = consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}}])
        events, values = node.client.consume.Subscribe(request, metadata=IN_C), queue.SimpleQueue()
        self.addCleanup(events.cancel)

        def read():
            with contextlib.suppress(grpc.RpcError):
                for event in events:
                    for value in values_of(event.batches):
                        values.put(value)

        threading.Thread(target=read, daemon=True).start()
        return values

    def pass_record(self, values):
        """Writes a record, which must be the next that the reader gets. Returns how many seconds that took."""
        value = os.urandom(1000)
        self.assert_written(self.leader.client.write(self.topic, value))
        start = time.monotonic()
        self.assertEqual(values.get(timeout=PATIENCE_S), value)
        return time.monotonic() - start

    def wait_until_local(self, node, values):
        def stays_local():
            before = fetched_bytes(node, "local"), fetched_bytes(node, "remote")
            self.pass_record(values)
            return fetched_bytes(node, "local") > before[0] and fetched_bytes(node, "remote") == before[1]

        wait_until("a record is read within rack c", stays_local, 2 * PATIENCE_S)

    def test_a_client_with_a_rack_reads_within_it_and_is_counted(self):
        self.create()
        self.leader.client.write(self.topic, bytes(100_000))
        for node in (self.follower, self.neighbour):
            remote = fetched_bytes(node, "remote")
            self.assertEqual(values_of(node.client.fetch(self.topic, metadata=IN_C)), [bytes(100_000)])
            node.client.fetch(self.topic, metadata=(("flotilla-rack", 'no "such" rack'),))
            node.client.fetch(self.topic)
            wait_until("only the fetch without a rack has crossed", lambda: (fetched_bytes(node, "remote") - remote) // 1000 == 100)
        self.follower.client.fetch(self.topic, metadata=(("flotilla-rack", "b"),))

        rows = self.leader.client.cluster.GetRackTraffic(cluster_pb2.GetRackTrafficRequest(), timeout=TIMEOUT_S).clients
        kilobytes = {row.client_rack: [size // 1000 for size in (row.local_size_bytes, row.remote_size_bytes, row.unknown_size_bytes)]
                     for row in rows if row.user == "(nobody)"}
        self.assertEqual((kilobytes["b"], kilobytes['no "such" rack']), ([0, 100, 0], [0, 0, 200]))
        self.assertGreaterEqual(kilobytes["c"][0], 200)
        series = 'flotilla_user_rack_bytes_total{user="(nobody)",client_rack="b",traffic="fetch",rack="remote"}'
        wait_until("the metric has it", lambda: (self.follower.metric(series) or 0) // 1000 == 100)

    def test_the_hint_names_the_leader_and_a_response_without_records_is_current(self):
        self.create()
        for offset, node in enumerate([self.follower, self.neighbour] * 10):
            self.leader.client.write(self.topic, b"new")
            request = consume_pb2.FetchRequest(partitions=[{"topic": {"name": self.topic}, "start": {"offset": offset}}], max_wait_ms=0)
            response = node.client.consume.Fetch(request, metadata=IN_C, timeout=TIMEOUT_S)
            self.assertEqual(values_of(response.partitions[0]), [b"new"])
            self.assertLessEqual({hint.node_id for hint in response.leaders}, {self.id_of(self.leader)})

    def test_the_leader_decides_what_is_out_of_range(self):
        self.create()
        self.leader.client.write(self.topic, b"trimmed", b"kept")
        self.flotilla("topic", "trim", self.topic, "-p", "0", "--before", "1", "--yes")
        for offset in (0, 3):
            self.assert_error(self.follower.client.fetch(self.topic, offset=offset, metadata=IN_C).error, "OFFSET_OUT_OF_RANGE",
                              log_start_offset="1", high_watermark="2")
        self.flotilla("topic", "delete", self.topic, "--yes")
        client = self.follower.client
        wait_until("the topic is gone", lambda: reason_name(client.fetch(self.topic, metadata=IN_C).error) == "TOPIC_NOT_FOUND")

    def test_open_and_aborted_transactions_are_hidden(self):
        self.create(transactions="true")
        values = self.subscribe(self.follower)
        producer = TransactionalProducer(self.leader.client, self.topic)
        for value, commit in ((b"aborted", False), (b"committed", True)):
            producer.begin()
            offset = producer.write(self.topic, value).placements[0].base_offset
            self.assertEqual(values_of(self.follower.client.fetch(self.topic, offset=offset, max_wait_ms=0, metadata=IN_C)), [])
            producer.end(commit)
        self.assertEqual(values.get(timeout=PATIENCE_S), b"committed")
        self.wait_until_local(self.follower, values)

    def test_a_follower_downloads_evicted_records_itself(self):
        self.create(**EVICT_AT_ONCE)
        self.leader.client.write(self.topic, b"old" * 1000)
        wait_until_evicted(self.leader.client, self.topic)
        remote = fetched_bytes(self.follower, "remote")
        self.assertEqual(values_of(self.follower.client.fetch(self.topic, metadata=IN_C)), [b"old" * 1000])
        wait_until("the follower has downloaded it", lambda: self.follower.metric("flotilla_tier_downloaded_bytes_total") > 0)
        self.assertEqual(fetched_bytes(self.follower, "remote"), remote)

    def test_the_leaders_move_to_the_racks_of_the_setting(self):
        self.create()
        self.flotilla("topic", "alter", self.topic, "--set", "leader_racks=b")
        wait_until("rack b has the preferred leader", lambda: self.replica_ids()[0] == self.id_of(self.nodes[1]))
        self.flotilla("topic", "alter", self.topic, "--set", "leader_racks=B")
        health = run_cli("-b", self.cluster.addresses(), "-o", "json", "cluster", "health")
        self.assertIn("LEADERS_OUTSIDE_RACKS", [problem["kind"] for problem in json.loads(health.stdout)["problems"]])
        self.flotilla("topic", "delete", self.topic, "--yes")

    def check_fault(self, begin, end):
        """The neighbour's reader loses its follower, and returns to it."""
        self.create()
        values = self.subscribe(self.neighbour)
        self.wait_until_local(self.neighbour, values)
        begin()
        self.assertLess(max(self.pass_record(values) for _ in range(5)), 3)
        end()
        self.wait_until_local(self.neighbour, values)

    @long_scene
    def test_a_frozen_follower_is_left(self):
        self.check_fault(lambda: self.follower.pause(), lambda: self.follower.resume())

    @long_scene
    def test_a_killed_follower_is_left(self):
        self.check_fault(lambda: self.follower.kill(), lambda: self.follower.start())

    @long_scene
    def test_a_follower_that_is_cut_off_is_left(self):
        self.check_fault(lambda: setattr(self.cuts, "isolated", self.follower), lambda: setattr(self.cuts, "isolated", None))

    @long_scene
    def test_a_throttled_move_does_not_slow_the_readers_at_either_end(self):
        self.create()
        readers = {node: self.subscribe(node) for node in (self.follower, self.neighbour)}
        for _ in range(20):
            self.leader.client.write(self.topic, bytes(500_000))
            for values in readers.values():
                values.get(timeout=PATIENCE_S)
        self.flotilla("cluster", "config", "--set", "move_rate_bytes=65536")
        self.flotilla("partition", "move", f"{self.topic}/0", "--from", self.id_of(self.follower), "--to", self.id_of(self.neighbour))

        def both_read():
            self.assertLess(self.pass_record(readers[self.neighbour]), 3)
            return readers[self.follower].get(timeout=3)

        self.assertTrue(all(both_read() for _ in range(5)))
        self.flotilla("cluster", "config", "--unset", "move_rate_bytes")
        wait_until("the move has ended", lambda: both_read() and self.id_of(self.follower) not in self.replica_ids())
        self.wait_until_local(self.follower, readers[self.follower])


if __name__ == "__main__":
    main()
