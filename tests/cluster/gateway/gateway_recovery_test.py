"""An unsafe recovery gives offsets to new records. Kafka's consumers detect the truncation by leader epochs, and skip nothing."""
from confluent_kafka import KafkaError

from gateway_scene import GatewayScene
from kafka_records import end_of_epoch, fetch_error, leader_epoch
from nodes import PATIENCE_S, wait_until
from operations import Operations
from scene import main


class TruncationTest(GatewayScene):
    NODES = 5

    def recover_without(self, lost_values):
        """Writes the values to a majority that is then lost. Returns a client of the survivor."""
        operations, leader = Operations(self.cluster), self.cluster.leader_of(self.topic)
        ids, replicas = operations.ids(), operations.replicas(self.topic)
        survivor, *lost = sorted((node for node in self.nodes if ids[node] in replicas), key=lambda node: node is leader)
        wait_until("all replicas have everything",
                   lambda: all(replica.lag_entries == 0 for replica in operations.partition(self.topic).partition.replicas))
        survivor.kill()
        self.assert_written(leader.client.write(self.topic, *lost_values))
        for node in lost:
            node.kill()
        survivor.start()
        survivor.wait_until_it_answers()
        wait_until("it is recovered", lambda: operations.recover(self.topic, accept_data_loss=True), timeout_s=3 * PATIENCE_S)
        wait_until("the survivor leads", lambda: self.cluster.leader_of(self.topic, via=survivor) is survivor)
        return survivor.client

    def test_an_old_epoch_is_fenced_and_ends_where_the_log_was_truncated(self):
        self.create_topic()
        for value in (b"a", b"b", b"c"):
            self.assert_written(self.client.write(self.topic, value))
        connection = self.raw_connection()
        old = leader_epoch(connection, self.topic)
        client = self.recover_without([b"x", b"y"])
        wait_until("an offset beyond the end is fenced",
                   lambda: fetch_error(connection, self.topic, 5, old) == KafkaError.FENCED_LEADER_EPOCH)
        for value in (b"d", b"e", b"f", b"g"):
            self.assert_written(client.write(self.topic, value))
        self.assertEqual(fetch_error(connection, self.topic, 5, old), KafkaError.FENCED_LEADER_EPOCH)
        self.assertEqual(end_of_epoch(connection, self.topic, old), (0, old, 3))

        wait_until("Metadata has the new epoch", lambda: fetch_error(connection, self.topic, 3, leader_epoch(connection, self.topic)) == 0)
        new = leader_epoch(connection, self.topic)
        self.assertEqual(end_of_epoch(connection, self.topic, new), (0, new, 7))
        self.assertEqual(fetch_error(connection, self.topic, 8, new), KafkaError.OFFSET_OUT_OF_RANGE)


if __name__ == "__main__":
    main()
