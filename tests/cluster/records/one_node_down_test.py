"""A new cluster of three nodes, one of which died before the first use of anything."""
import json
import subprocess

from copied_queues import Worker
from nodes import PATIENCE_S, cli, spawn, wait_until
from operations import Operations
from scene import ClusterTest, main
from secured import run_cli, said


class OneNodeDownTest(ClusterTest):
    def flotilla(self, command, **options):
        return run_cli("-b", self.addresses, *command.split(), **options)

    def test_everything_can_be_used_for_the_first_time_and_nothing_unknown_is_shown_as_a_number(self):
        victim = self.cluster.node_with_id(Operations(self.cluster).controller())
        first, second = (node for node in self.nodes if node is not victim)
        self.addresses = f"{first.address},{second.address}"
        victim.kill()
        self.addCleanup(self.cluster.heal)

        def dead():
            nodes = json.loads(self.flotilla("node list -o json").stdout or "{}").get("nodes", [])
            return [node["node_id"] for node in nodes if node["state"] == "NODE_STATE_DEAD"]

        dead_id, = wait_until("the node is dead", dead)
        said(self.flotilla("topic create jobs -p 1"))
        said(self.flotilla("topic add-partitions jobs 2"))
        self.assert_written(first.client.write("jobs", b"job"))
        self.assertEqual(said(self.flotilla("consume jobs --group readers --until-end")), "job\n")
        for command in ("kv put /a 1", "lock run /a/lock -- true"):
            said(self.flotilla(command))
        worker = Worker(first.client, "jobs")
        worker.finish(reject=worker.take(1)[0])
        self.assertRegex(self.flotilla(f"node remove {dead_id}").stderr, r"its [1-9]\d* replicas")

        second.kill()
        self.addresses = first.address
        wait_until("there is no controller", lambda: "nodes ?/3  controller none" in self.flotilla("cluster health").stdout)
        self.assertEqual(json.loads(self.flotilla("cluster health -o json").stdout)["nodes_alive"], 1)

    def test_a_new_group_is_not_at_its_end_while_a_partition_has_no_leader(self):
        self.create_topic(partitions=3, replication_factor=1)
        self.assert_written(self.client.write(self.topic, b"job"))
        only = self.cluster.leader_of(self.topic)
        self.addresses = ",".join(node.address for node in self.cluster.others(only))
        only.kill()
        self.addCleanup(self.cluster.heal)
        consume = f"consume {self.topic} --group {self.topic} --until-end"

        def other_partitions_are_assigned():
            failed = self.flotilla(f"--timeout 3s {consume}")
            self.assertNotEqual(failed.returncode, 0, failed.stderr)
            return "the end is not reached" in failed.stderr

        wait_until("only the leaderless partition is left", other_partitions_are_assigned)
        self.assertNotEqual(self.flotilla(f"--timeout 3s perf consume {self.topic} --group {self.topic}").returncode, 0)
        self.cluster.heal()
        self.assertEqual(said(self.flotilla(consume)), "job\n")

    def test_queue_commands_name_a_leaderless_partition_and_perf_keeps_its_timeout(self):
        self.create_topic(replication_factor=1)
        only = self.cluster.leader_of(self.topic)
        self.addresses = ",".join(node.address for node in self.cluster.others(only))
        said(self.flotilla(f"queue create waiting --topics {self.topic}"))
        only.kill()
        self.addCleanup(self.cluster.heal)
        warning = f"warning: no leader for {self.topic}/0"
        for command in ("queue describe waiting", "queue jobs waiting", "queue list"):
            wait_until(f"{command} names the partition", lambda: warning in self.flotilla(command).stderr)
        run = [cli(), "-b", self.addresses, "queue", "run", "waiting", "--topics", self.topic, "--", "true"]
        with spawn(["timeout", str(PATIENCE_S), *run], stderr=subprocess.PIPE, text=True) as worker:
            self.assertTrue(any(warning in line for line in worker.stderr))
            worker.terminate()
        perf = [cli(), "-b", self.addresses, "perf", "produce", self.topic, "--seconds", "1", "--buffer", "1MiB", "--timeout", "1s"]
        failed = subprocess.run(perf, capture_output=True, text=True, timeout=25, check=False)
        self.assertNotEqual(failed.returncode, 0)
        self.assertNotIn("CLOSED", failed.stdout + failed.stderr)

    def test_describe_names_a_topic_of_a_queue_that_does_not_exist(self):
        self.addresses = self.cluster.addresses()
        self.create_topic()
        said(self.flotilla(f"queue create typos --topics {self.topic},mial"))
        self.assertIn('no topic matches "mial"', self.flotilla("queue describe typos").stderr)
        said(self.flotilla("queue alter typos --remove-topics mial --yes"))
        self.assertNotIn("mial", self.flotilla("queue describe typos").stderr)


if __name__ == "__main__":
    main()
