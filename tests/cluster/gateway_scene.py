"""A cluster with Kafka gateways in front of it, shared by the tests of a class.

    class RoundTripTest(GatewayScene):
        NODES, GATEWAYS = 3, 2                                   # 1 and 1 by default
        GATEWAY_SETTINGS = {"topics": {"partitions": 3}}

        def test_kcat_reads_what_it_wrote(self):
            self.kcat("-P", "-t", self.topic, stdin=b"a\\n")
            self.assertEqual(self.kcat("-C", "-t", self.topic, "-e"), b"a\\n")

`self.client` is the gRPC client of the first node, and `self.topic` is a name for this test. A failed test prints the
end of each gateway's log. CMake finds every file named gateway_NAME_test.py, and runs it as cluster_gateway_NAME_test.
"""
import contextlib
import os
import pathlib
import re
import ssl
import subprocess
import tempfile
import unittest.mock

import confluent_kafka
import confluent_kafka.admin

from access_scene import AccessScene
from kafka_wire import KafkaConnection
from nodes import PATIENCE_S, Cluster, gateway_program, wait_until
from ports import free_ports
from processes import Place, Service
from scene import ClusterTest
from secured import Secured, run_cli, said

PRINTED_LOG_LINES = 40
READY_LINE = re.compile(r"^flotilla-gateway is ready: .* broker_id=(\d+) ", re.MULTILINE)


class Gateway(Service):
    """One flotilla-gateway."""

    def __init__(self, number, directory, brokers, *settings, place=Place()):
        self.address, metrics_address = (f"{place.host}:{port}" for port in free_ports(2))
        self._place = place
        super().__init__("gateway", number, directory, metrics_address)
        self.broker_id = None
        listeners = {"kafka": {"listen": self.address}, "metrics": {"listen": metrics_address}}
        self.configure({"cluster": {"brokers": brokers}, "groups": {"initial_rebalance_delay": "0s"}}, listeners, *settings)

    def start(self, wait=True):
        self.launch(*self._place.wrapper(), gateway_program())
        if wait:
            self.wait_until_ready()

    def wait_until_ready(self):
        def ready():
            self.check_alive()
            return READY_LINE.search(self.log_since_start())

        self.broker_id = int(wait_until(f"gateway {self.number} is ready", ready)[1])

    def log_tail(self):
        return self.last_words(PRINTED_LOG_LINES)


class GatewayCluster(Cluster):
    """A Cluster that also owns gateways. Every gateway gets `gateway_settings`."""

    def __init__(self, nodes=1, gateway_settings=(), **options):
        super().__init__(nodes, **options)
        self.gateways = []
        self._gateway_settings = gateway_settings

    def add_gateway(self, *settings, place=Place()):
        """The gateway is not started yet."""
        number = max((gateway.number for gateway in self.gateways), default=0) + 1
        self.gateways.append(Gateway(number, self.directory, self.addresses(), *self._gateway_settings, *settings, place=place))
        return self.gateways[-1]

    def wait_until_gateways_agree(self):
        """Until each running gateway lists as many gateways as are running."""
        running = [gateway for gateway in self.gateways if gateway.running]
        for gateway in running:
            wait_until(
                f"gateway {gateway.number} lists {len(running)} gateways",
                lambda: gateway.metric("flotilla_gateway_live_gateways") == len(running),
            )

    def heal(self):
        super().heal()
        for gateway in self.gateways:
            gateway.resume()
            if not gateway.running:
                gateway.start()
        self.wait_until_gateways_agree()

    def check_alive(self):
        super().check_alive()
        for gateway in self.gateways:
            gateway.check_alive()

    def keep_evidence(self, name):
        super().keep_evidence(name)
        for gateway in self.gateways:
            print(f"--- the end of {gateway.log_file.name}\n{gateway.log_tail()}", flush=True)

    def close(self):
        with contextlib.ExitStack() as closing:
            closing.callback(super().close)
            for gateway in self.gateways:
                closing.callback(gateway.close)


class GatewayScene(ClusterTest):
    """Plain text, without access control. The `config` of a client holds librdkafka's properties."""

    NODES = 1
    GATEWAYS = 1
    NODE_SETTINGS = {}
    GATEWAY_SETTINGS = {}

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(GatewayCluster(cls.NODES, [cls.GATEWAY_SETTINGS], settings=cls.NODE_SETTINGS))
        cls.start_gateways()

    @classmethod
    def tearDownClass(cls):
        """The class context closes the cluster, also when setUpClass fails."""

    @classmethod
    def start_gateways(cls):
        for _ in range(cls.GATEWAYS):
            cls.cluster.add_gateway().start()
        cls.cluster.wait_until_gateways_agree()

    @property
    def gateways(self):
        return self.cluster.gateways

    @property
    def gateway(self):
        return self.gateways[0]

    def create_topic(self, partitions=1, replication_factor=None, **options):
        return super().create_topic(partitions, replication_factor or min(self.NODES, 3), **options)

    def extra_gateway(self, *settings, start=True):
        """One more gateway, which is stopped and removed after this test."""
        gateway = self.cluster.add_gateway(*settings)
        self.addCleanup(self._remove_gateway, gateway)
        if start:
            gateway.start()
        return gateway

    def _remove_gateway(self, gateway):
        if gateway.running:
            gateway.stop()
        self.gateways.remove(gateway)
        gateway.close()
        gateway.log_file.unlink(missing_ok=True)
        self.cluster.wait_until_gateways_agree()

    def flotilla(self, *arguments, typed=None):
        """The standard output of a CLI command that must succeed."""
        return said(run_cli("-b", self.cluster.addresses(), *arguments, environment=self.cli_environment(), typed=typed))

    def cli_environment(self):
        return {}

    def client_config(self, config=None):
        bootstrap = ",".join(gateway.address for gateway in self.gateways if gateway.running)
        return {"bootstrap.servers": bootstrap, "reconnect.backoff.max.ms": 500, **(config or {})}

    def kcat_command(self, *arguments, config=None):
        """For spawn(). `-F /dev/null` keeps kcat from reading the user's kcat.conf."""
        properties = self.client_config(config)
        options = [word for name, value in properties.items() for word in ("-X", f"{name}={value}")]
        return ["kcat", "-F", os.devnull, "-b", properties["bootstrap.servers"], *options, *map(str, arguments)]

    def try_kcat(self, *arguments, stdin=b"", config=None):
        """The finished process. Its output is bytes."""
        return subprocess.run(self.kcat_command(*arguments, config=config), input=stdin, capture_output=True, timeout=2 * PATIENCE_S)

    def kcat(self, *arguments, stdin=b"", config=None):
        """The standard output of a run that must succeed."""
        return said(self.try_kcat(*arguments, stdin=stdin, config=config))

    def producer(self, config=None):
        timeouts = {"message.timeout.ms": int(PATIENCE_S * 1000), "transaction.timeout.ms": int(PATIENCE_S * 2000)}
        return confluent_kafka.Producer(self.client_config({**timeouts, **(config or {})}))

    def consumer(self, config=None):
        """In the group `self.topic`, from the earliest offset, without auto commit. Closed after the test."""
        defaults = {"group.id": self.topic, "auto.offset.reset": "earliest", "enable.auto.commit": False, "fetch.wait.max.ms": 100}
        consumer = confluent_kafka.Consumer(self.client_config({**defaults, **(config or {})}))
        self.addCleanup(_close_consumer, consumer)
        return consumer

    def admin(self, config=None):
        """Keep it in a variable: its futures fail when it is garbage collected."""
        return confluent_kafka.admin.AdminClient(self.client_config(config))

    def raw_connection(self, gateway=None, **options):
        return self.enterContext(KafkaConnection((gateway or self.gateway).address, **options))


class SecuredGatewayScene(GatewayScene, AccessScene):
    """TLS everywhere and access control, with AccessScene's do() and make_user(). Kafka clients need credentials:

        self.producer(self.sasl("SCRAM-SHA-256", "alice", password))
        self.kcat("-L", config=self.certificate("root"))
    """

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_gateway_")))
        cls.secured = Secured(cls.folder / "certificates")
        root = cls.secured.by_certificate("root")
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, root))
        files = {name: cls.secured.settings[name] for name in ("ca", "cert", "key")}
        key_file = cls.folder / "gateway.key"
        security = {"cluster": {"ca": files["ca"], "api_key_file": key_file}, "tls": {**files, "client_auth": "optional"}}
        node_settings = {**cls.NODE_SETTINGS, "tls": {**cls.secured.settings, **cls.TLS}}
        cls.cluster = cls.enterClassContext(GatewayCluster(cls.NODES, [security, cls.GATEWAY_SETTINGS], settings=node_settings))
        cls.secured.enable(cls.cluster)

        def as_root(command):
            return said(run_cli("-b", cls.cluster.addresses(), *command.split(), environment=root))

        key_file.write_text(as_root("user create gateway --key"))
        for grant in ("impersonate user:*", "describe topic:*", "read,write path:/flotilla.gateways/*"):
            as_root(f"acl grant gateway {grant}")
        cls.start_gateways()

    def cli_environment(self):
        return self.secured.by_certificate("root")

    def client_config(self, config=None):
        return super().client_config({"security.protocol": "SSL", "ssl.ca.location": str(self.secured.settings["ca"]), **(config or {})})

    def sasl(self, mechanism, user, password):
        return {"security.protocol": "SASL_SSL", "sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password}

    def certificate(self, user):
        files = self.secured.by_certificate(user)
        return {"ssl.certificate.location": files["FLOTILLA_CERT"], "ssl.key.location": files["FLOTILLA_KEY"]}

    def raw_connection(self, gateway=None, certificate=None, **options):
        """`certificate` is a user's name."""
        tls = ssl.create_default_context(cafile=self.secured.settings["ca"])
        if certificate is not None:
            tls.load_cert_chain(*self.certificate(certificate).values())
        return super().raw_connection(gateway, **{"tls": tls, **options})


def produce(producer, topic, *values, **fields):
    """Sends one record for each value, and returns the acknowledged messages. `fields`: key, partition, headers, timestamp."""
    reports = []
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, message: reports.append((error, message)), **fields)
    in_flight = producer.flush(2 * PATIENCE_S)
    assert in_flight == 0, f"{in_flight} records were not acknowledged"
    for error, _ in reports:
        if error is not None:
            raise confluent_kafka.KafkaException(error)
    return [message for _, message in reports]


def consume(consumer, count):
    """The next `count` messages."""
    messages = []

    def complete():
        for message in consumer.consume(count - len(messages), timeout=0.1):
            if message.error() is not None:
                raise confluent_kafka.KafkaException(message.error())
            messages.append(message)
        return len(messages) == count

    wait_until(f"the consumer has received {count} records", complete)
    return messages


def _close_consumer(consumer):
    with contextlib.suppress(RuntimeError):  # the test has closed it
        consumer.close()
