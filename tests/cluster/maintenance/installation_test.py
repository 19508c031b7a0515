"""The scripts of the Helm chart and of compose.yaml initialize one cluster, and no second one after volumes are lost."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import textwrap
import unittest

from nodes import PATIENCE_S, Cluster, cli, wait_until
from scene import main

DEPLOY = pathlib.Path(__file__).resolve().parents[3] / "deploy"
# The Kubernetes API is one file.
CHART_SCRIPT = """
plan() { jq -r "$1" ./plan; }
exists() { [ -e ./stored ] && cat ./stored >./response; }
api() { cat ./request >./stored; }
""" + (DEPLOY / "helm/files/cluster-id.sh").read_text().replace("/tmp/", "./") + "ensure_cluster"
COMPOSE_SCRIPT = textwrap.dedent(re.search(r"      - \|\n((        .*\n)+)", (DEPLOY / "compose.yaml").read_text())[1]) \
    .replace("$$", "$").replace("/var/lib/flotilla/cluster-id", "./stored")


@unittest.skipUnless(shutil.which("jq"), "needs jq")
class InstallationTest(unittest.TestCase):
    def start(self, script, nodes):
        """The first three are the seeds."""
        self.script = script
        self.cluster = Cluster(3, unused=nodes - 3)
        self.addCleanup(self.cluster.close)
        self.stored = self.cluster.directory / "stored"
        pods = [{"name": f"pod-{n}", "address": node.address, "seed": n < 3} for n, node in enumerate(self.cluster.all_nodes)]
        (self.cluster.directory / "plan").write_text(json.dumps({"clusterIdConfigMap": "flotilla-cluster-id", "pods": pods}))
        for node in self.cluster.all_nodes:
            node.start()
        return self.cluster.all_nodes

    def launch(self):
        environment = {"PATH": f"{pathlib.Path(cli()).parent}:{os.environ['PATH']}", "NAMESPACE": "shop", "FLOTILLA_PROFILE": "none",
                       "FLOTILLA_BROKERS": self.cluster.addresses()}
        process = self.enterContext(subprocess.Popen(["sh", "-euc", self.script], cwd=self.cluster.directory, env=environment, text=True,
                                                     stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        self.addCleanup(process.kill)
        return process

    def finish(self, process, exit_code):
        output, _ = process.communicate(timeout=PATIENCE_S)
        self.assertEqual(process.returncode, exit_code, output)
        return output

    def initialize(self):
        """Returns the cluster id when all nodes have it."""
        self.finish(self.launch(), 0)
        (cluster_id,) = wait_until("all nodes have joined", lambda: all(ids := self.ids(self.cluster.all_nodes)) and ids)
        self.assertIn(cluster_id, self.stored.read_text())
        return cluster_id

    @staticmethod
    def ids(nodes):
        return {node.wait_until_it_answers().cluster_id for node in nodes}

    @staticmethod
    def lose_volumes(nodes):
        for node in nodes:
            node.kill()
            node.wipe()
        for node in nodes:
            node.start()

    def test_the_chart_makes_no_second_cluster_when_the_seeds_of_five_nodes_are_lost(self):
        nodes = self.start(CHART_SCRIPT, 5)
        cluster_id = self.initialize()
        self.lose_volumes(nodes[:3])
        self.assertRegex(self.finish(self.launch(), 2), f"(?s)pod-2: empty volume.*pod-3: cluster {cluster_id}.*-n shop delete configmap")

        self.stored.unlink()  # an older chart stored no id
        for node in nodes[3:]:
            node.kill()
        job = self.launch()
        self.assertEqual(job.stdout.readline(), "waiting for pod-3, pod-4\n")
        nodes[4].start()
        self.assertIn(f"has the cluster {cluster_id}", self.finish(job, 2))
        self.assertIn(cluster_id, self.stored.read_text())
        self.assertEqual(self.ids(nodes[:3]), {""})

    def assert_only_the_operator_starts_another_cluster(self, script):
        nodes = self.start(script, 3)
        first = self.initialize()
        self.assertEqual(self.initialize(), first)
        self.stored.unlink()  # an older release stored no id
        self.assertEqual(self.initialize(), first)

        self.lose_volumes(nodes)
        self.assertIn(f"has the cluster {first}", self.finish(self.launch(), 2))
        self.assertEqual(self.ids(nodes), {""})

        old = self.stored.read_text()
        self.stored.unlink()
        second = self.initialize()
        self.assertNotEqual(second, first)
        self.stored.write_text(old)
        self.assertRegex(self.finish(self.launch(), 2), f"(?s){first}.*{second}")

    def test_the_chart_starts_another_cluster_only_after_its_id_is_deleted(self):
        self.assert_only_the_operator_starts_another_cluster(CHART_SCRIPT)

    def test_compose_starts_another_cluster_only_after_its_id_is_deleted(self):
        self.assert_only_the_operator_starts_another_cluster(COMPOSE_SCRIPT)


if __name__ == "__main__":
    main()
