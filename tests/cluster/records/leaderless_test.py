"""A partition whose replicas are all dead has nobody who could report that its leader is gone."""
import json

from flotilla.v1 import cluster_pb2
from looks import flotilla, metric
from nodes import wait_until
from scene import ClusterTest, main


class LeaderlessTest(ClusterTest):
    def wait_for_leaderless(self, count, nodes):
        for node in nodes:
            wait_until(
                f"node {node.number} counts {count} leaderless partitions",
                lambda: node.client.cluster.GetHealth(cluster_pb2.GetHealthRequest(), timeout=5).partitions_leaderless == count,
            )

    def test_a_partition_whose_only_replica_is_dead_is_leaderless_until_it_returns(self):
        self.create_topic(replication_factor=1)
        only = self.cluster.leader_of(self.topic)
        others = self.cluster.others(only)
        only.kill()
        self.wait_for_leaderless(1, others)
        wait_until("both other nodes export it", lambda: metric(self.cluster, "flotilla_leaderless_partitions") == 2)
        listed = json.loads(flotilla(self.cluster, "-o", "json", "partition", "list", "--leaderless"))
        self.assertIn(self.topic, json.dumps(listed))
        self.assertIn("LEADERLESS", flotilla(self.cluster, "cluster", "health", fails=True))
        only.start()
        self.cluster.wait_until_healthy()

        # A frozen leader returns in the term that the others have given up on.
        only.pause()
        self.wait_for_leaderless(1, others)
        only.resume()
        self.wait_for_leaderless(0, self.nodes)
        self.assert_written(others[0].client.write(self.topic, b"again"))


if __name__ == "__main__":
    main()
