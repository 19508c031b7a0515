"""Kafka Connect copies a file through a topic to another file."""
from connect_scene import ConnectScene
from engine_scene import code_blocks, free_address, main, manual_section


class ConnectTest(ConnectScene):
    NODES, GATEWAYS = 3, 2

    def setUp(self):
        super().setUp()
        self.addCleanup(self.cluster.heal)

    def test_the_pipeline_of_the_manual(self):
        script = code_blocks(manual_section("kafka.md", "Kafka Connect"))
        for documented, free in (("127.0.0.1:9092", self.gateway.address), ("127.0.0.1:8083", free_address())):
            self.assertIn(documented, script)
            script = script.replace(documented, free)
        self.run_script(script)
        lines = [str(number) for number in range(1, 1001)]
        self.assertEqual((self.work / "out.txt").read_text().splitlines(), lines)
        self.assertEqual([value.decode() for value in self.client.values("lines")], lines)

    def test_no_line_is_lost_when_a_gateway_and_a_node_die_and_the_worker_restarts(self):
        source, sink = self.folder / "source.txt", self.folder / "sink.txt"
        written = []

        def copy(phase):
            lines = [f"{phase} {number}" for number in range(1000)]
            written.extend(lines)
            with source.open("a") as file:
                file.writelines(line + "\n" for line in lines)
            worker.wait_until(f"the lines '{phase}' are in the sink", lambda: set(sink.read_text().splitlines()) >= set(written))

        def source_offset_is_stored():
            offsets = worker.request("GET", "/connectors/source/offsets")["offsets"]
            return [one["offset"]["position"] for one in offsets] == [source.stat().st_size]

        self.create_topic(partitions=8)
        source.touch()
        worker = self.start_worker("org.apache.kafka.connect.storage.StringConverter", {"producer.enable.idempotence": "true"})
        worker.create_connector("source", {"connector.class": "FileStreamSource", "file": str(source), "topic": self.topic})
        # The manual's sink has the group connect-sink, where a killed member would delay the rebalance.
        worker.create_connector("other-sink", {"connector.class": "FileStreamSink", "file": str(sink), "topics": self.topic})
        copy("healthy")
        self.gateways[0].kill()
        copy("without a gateway")
        self.gateways[0].start()
        self.nodes[2].kill()
        copy("without a node")
        worker.wait_until("the source's offset is stored", source_offset_is_stored)
        worker.stop()
        worker.start()
        copy("after the restart")
        # The producer is idempotent, and the source resumed at its stored offset. The sink is at-least-once.
        in_topic = [record.value.decode() for records in self.client.read(self.topic).values() for _, record in records]
        self.assertCountEqual(in_topic, written)


if __name__ == "__main__":
    main()
