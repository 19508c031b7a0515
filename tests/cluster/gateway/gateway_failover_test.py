"""Gateways and nodes fail under an idempotent producer and a consumer. Every record is written once and read once, in order."""
from confluent_kafka import KafkaError, TopicPartition
from confluent_kafka.admin import NewTopic

from flotilla.v1 import cluster_pb2, metadata_pb2
from gateway_scene import GatewayScene, consume, produce
from kafka_wire import Api, array, string
from nodes import PATIENCE_S, wait_until
from scene import long_scene, main

PARTITIONS = 6


class FailoverScene(GatewayScene):
    GATEWAYS = 2
    CLIENT_CONFIG = {"log_level": 2, "topic.metadata.refresh.interval.ms": 1000}

    def setUp(self):
        super().setUp()
        self.addCleanup(self.cluster.heal)
        self.create_topic(PARTITIONS)
        self.sent = 0
        self.reports = []
        self.writer = self.producer({"enable.idempotence": True, "batch.num.messages": 5, "message.timeout.ms": 0, **self.CLIENT_CONFIG})
        self.reader = self.consumer({"auto.offset.reset": "error", **self.CLIENT_CONFIG})
        self.reader.assign([TopicPartition(self.topic, partition, 0) for partition in range(PARTITIONS)])

    def send(self, count):
        for number in range(self.sent, self.sent + count):
            self.writer.produce(self.topic, b"%d" % number, partition=number % PARTITIONS, on_delivery=self.note)
        self.sent += count

    def note(self, error, message):
        self.reports.append((error, int(message.value()), message.offset()))

    def fail_while_producing(self, fault):
        """Calls `fault` while requests are in flight, and waits until all records are acknowledged."""
        acknowledged = len(self.reports)
        self.send(600)
        wait_until("some records are acknowledged", lambda: self.writer.poll(0.001) >= 0 and len(self.reports) > acknowledged + 30)
        fault()
        self.send(60)
        self.assertEqual(self.writer.flush(3 * PATIENCE_S), 0)

    def assert_exactly_once(self):
        self.assertEqual(sorted(self.reports, key=lambda report: report[1]), [(None, n, n // PARTITIONS) for n in range(self.sent)])
        messages = consume(self.reader, self.sent)
        for partition in range(PARTITIONS):
            expected = [b"%d" % number for number in range(partition, self.sent, PARTITIONS)]
            self.assertEqual([message.value() for message in messages if message.partition() == partition], expected)
            self.assertEqual(self.client.values(self.topic, partition), expected)


class GatewayRestartTest(FailoverScene):
    def test_a_killed_gateway_costs_a_reconnect(self):
        def restart():
            self.gateway.kill()
            self.gateway.start()

        self.fail_while_producing(restart)
        self.assert_exactly_once()


@long_scene
class ClusterFailoverTest(FailoverScene):
    NODES = 3

    def test_the_other_gateway_takes_over(self):
        self.fail_while_producing(self.gateway.kill)
        self.assert_exactly_once()

    def test_a_leader_is_killed(self):
        self.fail_while_producing(self.cluster.leader_of(self.topic).kill)
        self.cluster.heal()
        self.assert_exactly_once()

    def test_a_leader_freezes(self):
        leader = self.cluster.leader_of(self.topic)
        try:
            self.fail_while_producing(leader.pause)
        finally:
            leader.resume()
        self.assert_exactly_once()


@long_scene
class FrozenGatewayTest(FailoverScene):
    # No periodic metadata refresh falls within the test, so only the timeout moves the clients.
    CLIENT_CONFIG = {"log_level": 2, "socket.timeout.ms": 5000}

    def test_clients_move_to_the_other_gateway_after_their_timeout(self):
        partitions = self.reader.list_topics(self.topic, PATIENCE_S).topics[self.topic].partitions
        self.assertIn(self.gateway.broker_id, [partition.leader for partition in partitions.values()])
        self.fail_while_producing(self.gateway.pause)
        self.assert_exactly_once()


@long_scene
class LeaderlessPartitionTest(GatewayScene):
    NODES = 3

    def setUp(self):
        super().setUp()
        self.addCleanup(self.cluster.heal)

    def kafka_partition(self):
        """(error, leader, replicas, ISR) of the topic's first partition, from Metadata v0."""
        response = self.raw_connection().call(Api.Metadata, 0, array([string(self.topic)]))
        response.array(lambda: (response.int32(), response.string(), response.int32()))
        self.assertEqual((response.int32(), response.int16(), response.string()), (1, 0, self.topic))
        count, error, index = response.int32(), response.int16(), response.int32()
        self.assertEqual((count, index), (1, 0))
        return error, response.int32(), response.array(response.int32), response.array(response.int32)

    def test_metadata_reports_a_missing_leader_only_after_the_time_of_an_election(self):
        self.create_topic(replication_factor=1)
        lost = self.cluster.leader_of(self.topic)
        lost.kill()
        request = cluster_pb2.GetMetadataRequest(topics=[{"name": self.topic}])
        for node in self.cluster.others(lost):
            wait_until(
                f"node {node.number} knows no leader",
                lambda: node.client.cluster.GetMetadata(request, timeout=2).topics[0].partitions[0].leader_node_id == 0,
            )
        self.assertEqual(self.kafka_partition(), (0, 1, [1], [1]))
        wait_until("the partition is offline", lambda: self.kafka_partition() == (KafkaError.LEADER_NOT_AVAILABLE, -1, [1], []))

    def test_the_isr_shrinks_while_a_node_is_dead(self):
        self.create_topic(replication_factor=3)
        wait_until("all replicas are in sync", lambda: self.kafka_partition() == (0, 1, [1, 1, 1], [1, 1, 1]))
        self.nodes[2].kill()
        wait_until("the ISR has two entries", lambda: self.kafka_partition() == (0, 1, [1, 1, 1], [1, 1]))
        self.cluster.heal()
        wait_until("the ISR is complete", lambda: self.kafka_partition() == (0, 1, [1, 1, 1], [1, 1, 1]))

    def test_a_topic_gets_three_replicas_while_a_node_is_dead(self):
        info = self.nodes[2].client.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=PATIENCE_S)
        request = cluster_pb2.GetNodeRequest(node_id=info.node_id)
        self.nodes[2].kill()
        stub = self.nodes[0].client.cluster
        wait_until("the node is declared dead", lambda: stub.GetNode(request, timeout=2).node.state == metadata_pb2.NODE_STATE_DEAD)
        admin = self.admin()
        admin.create_topics([NewTopic(self.topic, 1, 3)])[self.topic].result(PATIENCE_S)
        produce(self.producer(), self.topic, b"on two nodes")
        wait_until("the ISR has two entries", lambda: self.kafka_partition() == (0, 1, [1, 1, 1], [1, 1]))
        self.cluster.heal()
        wait_until("the ISR is complete", lambda: self.kafka_partition() == (0, 1, [1, 1, 1], [1, 1, 1]))

    def test_a_partition_without_a_leader_stops_no_other_partition(self):
        self.create_topic(partitions=3, replication_factor=1)
        producer, consumer = self.producer({"enable.idempotence": True}), self.consumer({"auto.offset.reset": "error"})
        consumer.assign([TopicPartition(self.topic, partition, 0) for partition in range(3)])
        for partition in range(3):
            produce(producer, self.topic, b"before", partition=partition)
        consume(consumer, 3)
        lost = self.cluster.leader_of(self.topic, 0)
        healthy = next(partition for partition in (1, 2) if self.cluster.leader_of(self.topic, partition) is not lost)
        lost.kill()
        produce(producer, self.topic, b"during", partition=healthy)
        self.assertEqual([(message.partition(), message.value()) for message in consume(consumer, 1)], [(healthy, b"during")])
        self.cluster.heal()
        produce(producer, self.topic, b"after", partition=0)
        self.assertEqual([(message.partition(), message.offset()) for message in consume(consumer, 1)], [(0, 1)])


if __name__ == "__main__":
    main()
