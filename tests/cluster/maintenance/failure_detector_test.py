"""Every client leaves a node that is frozen or cut off from the others, and stays with one that is only slow."""
import re
import signal
import subprocess
import unittest
import urllib.request

from backup_scene import clean_environment
from disk_test import SlowDisk
from failover_load import RECORDS_PER_S, TOPIC, FailoverLoad
from flotilla.v1 import cluster_pb2
from nodes import PATIENCE_S, cli, spawn, wait_until
from scene import ClusterTest, long_scene, main


class LoadScene(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.load = cls.enterClassContext(FailoverLoad([SlowDisk() for _ in range(3)])).start()
        cls.cluster = cls.load.cluster

    def tearDown(self):
        self.load.heal()
        self.load.wait_for_records()
        self.assertEqual(self.load.duplicates(), [])


class FailedNodeTest(LoadScene):
    def assert_nobody_waits_for_a_timeout(self):
        waits = self.load.longest_waits(self.load.wait_for_records(2 * RECORDS_PER_S))
        self.assertLess(max(waits.values()), PATIENCE_S / 3, f"a keepalive takes 15 s, and a request's timeout longer: {waits}")

    def test_a_frozen_leader(self):
        self.cluster.leader_of(TOPIC).pause()
        self.assert_nobody_waits_for_a_timeout()

    def test_a_leader_that_is_cut_off_from_the_other_nodes(self):
        self.load.cuts.isolated = leader = self.cluster.leader_of(TOPIC)
        self.assert_nobody_waits_for_a_timeout()
        request = cluster_pb2.GetServerInfoRequest()
        self.assertEqual([node for node in self.cluster.nodes if node.client.cluster.GetServerInfo(request, timeout=5).isolated], [leader])


@long_scene
class SlowNodeTest(LoadScene):
    def produce_streams(self):
        """How many have ended."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        pages = [opener.open(f"http://127.0.0.1:{node.http_port}/metrics", timeout=5).read().decode() for node in self.cluster.nodes]
        self.assertIn("ProduceStream/request", "".join(pages))
        return sum(float(count) for count in re.findall(r'^flotilla_requests_total\{.*/ProduceStream".* (\S+)$', "".join(pages), re.M))

    def assert_no_stream_ends(self):
        before = self.produce_streams()
        self.load.wait_for_records(5 * RECORDS_PER_S)
        self.assertEqual(self.produce_streams(), before)
        self.assertNotIn("does not respond", self.load.gateway.log())

    def test_a_delay_of_200_ms_each_way(self):
        self.load.link.round_trip_s = 0.4
        self.assert_no_stream_ends()

    def test_syncs_that_take_a_second(self):
        for node in self.cluster.nodes:
            node.place.set_ms(1000)
            self.addCleanup(node.place.set_ms, 0)
        self.assert_no_stream_ends()

    def test_busy_processors(self):
        for _ in range(8):
            self.addCleanup(self.enterContext(spawn(["sh", "-c", "while :; do :; done"])).kill)
        self.assert_no_stream_ends()


class InterruptTest(ClusterTest):
    NODES = 1

    def test_a_member_says_what_it_waits_for_and_a_second_interrupt_ends_it(self):
        self.create_topic(replication_factor=1)
        self.client.write(self.topic, b"one")
        command = [cli(), "-b", self.cluster.addresses(), "consume", self.topic, "--group", "billing", "--from", "start"]
        member = self.enterContext(spawn(command, env=clean_environment(), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        self.addCleanup(member.kill)
        self.assertEqual(member.stdout.readline(), "one\n")
        self.nodes[0].pause()
        self.addCleanup(self.cluster.heal)
        member.send_signal(signal.SIGINT)
        self.assertTrue(any("leave group billing; press Ctrl-C again" in line for line in member.stderr))
        member.send_signal(signal.SIGINT)
        wait_until("it has ended", lambda: member.poll() is not None)
        self.assertEqual((member.returncode, member.stderr.read()), (-signal.SIGINT, ""))


if __name__ == "__main__":
    main()
