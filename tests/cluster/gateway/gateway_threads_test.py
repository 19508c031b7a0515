"""One gateway serves Kafka's connections on several event loops."""
import concurrent.futures
import pathlib

from confluent_kafka.admin import ConfigResource

from gateway_scene import GatewayScene
from kafka_records import init_producer_id, raw_fetch, raw_produce, receive_produce, record_batch, records_in, send_produce
from nodes import PATIENCE_S, wait_until
from scene import main

THREADS = 4
# So many that each loop gets one, except in one run of ten million.
CONNECTIONS = 64
OUT_OF_ORDER_SEQUENCE_NUMBER = 45


class ThreadsTest(GatewayScene):
    GATEWAY_SETTINGS = {"kafka": {"threads": THREADS}, "limits": {"request_memory": "1MiB", "max_request_size": "1MiB"}}

    def connections(self):
        return [self.raw_connection() for _ in range(CONNECTIONS)]

    def read_bytes_by_thread(self):
        """Of the further loops, whose threads are named."""
        threads = [task for task in pathlib.Path(f"/proc/{self.gateway.process.pid}/task").iterdir() if name_of(task) == "event_loop"]
        return {task.name: int((task / "io").read_text().split("rchar: ")[1].split()[0]) for task in threads}

    def test_every_loop_serves_connections_within_one_memory_limit(self):
        self.create_topic()
        batch = record_batch(b"x" * 100_000)
        before = self.read_bytes_by_thread()
        with concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as pool:
            results = list(pool.map(lambda connection: raw_produce(connection, self.topic, batch), self.connections()))
        self.assertCountEqual([result[:2] for result in results], [(0, offset) for offset in range(CONNECTIONS)])
        busy = [name for name, count in self.read_bytes_by_thread().items() if count - before.get(name, 0) >= len(batch)]
        self.assertGreaterEqual(len(busy), THREADS - 1)
        wait_until("the memory is released", lambda: self.gateway.metric("flotilla_gateway_kafka_request_memory_bytes") == 0)

    def test_a_changed_setting_applies_on_every_loop_at_once(self):
        self.create_topic()
        connections, batch = self.connections(), record_batch(b"x")
        self.assertEqual({raw_produce(connection, self.topic, batch).log_append_time for connection in connections}, {-1})
        admin = self.admin()
        change = ConfigResource("topic", self.topic, set_config={"message.timestamp.type": "LogAppendTime"})
        admin.alter_configs([change])[change].result(PATIENCE_S)
        self.assertNotIn(-1, {raw_produce(connection, self.topic, batch).log_append_time for connection in connections})

    def test_pipelined_requests_get_their_own_results_in_order(self):
        self.create_topic()
        connection = self.raw_connection()
        producer = {"producer_id": init_producer_id(connection), "epoch": 0}
        sequences = [0, 1, 2, 7, 3, 1, 4]
        batches = [record_batch(b"%d" % sequence, sequence=sequence, **producer) for sequence in sequences]
        raw_produce(connection, self.topic, batches[0])
        self.gateway.pause()  # so that it finds all requests at once
        self.addCleanup(self.gateway.resume)
        for batch in batches[1:]:
            send_produce(connection, self.topic, batch)
        self.gateway.resume()
        results = [receive_produce(connection)[:2] for _ in batches[1:]]
        self.assertEqual(results, [(0, 1), (0, 2), (OUT_OF_ORDER_SEQUENCE_NUMBER, -1), (0, 3), (0, 1), (0, 4)])
        (fetched,) = raw_fetch(connection, [(self.topic, 0, 0)])
        self.assertEqual([record.value for record in records_in(fetched.records)], [b"0", b"1", b"2", b"3", b"4"])

    def test_it_stops_with_connections_on_every_loop(self):
        self.create_topic()
        gateway = self.extra_gateway()
        connections = [self.raw_connection(gateway) for _ in range(CONNECTIONS)]
        for connection in connections:
            raw_produce(connection, self.topic, record_batch(b"x"))
        gateway.stop()
        self.assertEqual(gateway.process.returncode, 0)
        self.assertTrue(all(connection.is_closed_by_peer() for connection in connections))


def name_of(task):
    try:
        return (task / "comm").read_text().strip()
    except OSError:  # a thread of gRPC has ended
        return ""


if __name__ == "__main__":
    main()
