"""Consumers move from the classic protocol to KIP-848 and back by rolling restarts. Each test runs on a gateway and on a real Kafka."""
from engine_scene import HERE, JVM_OPTIONS, EngineScene, download_jars, main
from client_matrix_test import python_with
from kafka_broker import KafkaBroker

PARTITIONS = 6


class Scenarios:
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        download_jars("broker", cls.folder / "libs")
        cls.java = ["java", *JVM_OPTIONS.split(), "-cp", cls.folder / "libs/*", HERE / "RollingRestart.java"]
        cls.librdkafka = [*python_with(cls.folder / "python", "confluent-kafka==2.16.2"), HERE / "drivers/rolling_restart.py"]

    def run_client(self, client, *arguments):
        self.start_process([*client, self.prepare_broker(), self.topic, *arguments]).wait_for_success()

    def test_java_eager(self):
        self.run_client(self.java, "RangeAssignor", "dynamic")

    def test_java_eager_static(self):
        self.run_client(self.java, "RangeAssignor", "static")

    def test_java_cooperative(self):
        self.run_client(self.java, "CooperativeStickyAssignor", "dynamic")

    def test_java_cooperative_static(self):
        self.run_client(self.java, "CooperativeStickyAssignor", "static")

    def test_librdkafka_eager_static(self):
        self.run_client(self.librdkafka, "range", "static")

    def test_librdkafka_cooperative(self):
        self.run_client(self.librdkafka, "cooperative-sticky", "dynamic")

    def test_a_pattern_that_matches_everything_includes_the_offsets_topic(self):
        self.run_client(self.java)


class GatewayTest(Scenarios, EngineScene):
    def prepare_broker(self):
        self.create_topic(PARTITIONS)
        return self.gateway.address


class KafkaTest(Scenarios, EngineScene):
    GATEWAYS = 0

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.kafka = cls.enterClassContext(KafkaBroker(cls.folder, cls.folder / "kafka"))

    def prepare_broker(self):
        self.kafka.create_topic(self.topic, PARTITIONS)
        return self.kafka.address

    def test_librdkafka_cooperative(self):
        """Kafka refuses the user data of these assignments."""
        with self.assertRaisesRegex(AssertionError, "ConsumerGroupHeartbeat fatal error: Broker: The group id does not exist"):
            super().test_librdkafka_cooperative()


if __name__ == "__main__":
    main()
