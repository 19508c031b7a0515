"""The schema registry while requests are delayed, responses are lost, and gateways and nodes fail."""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import socket
import threading

from gateway_scene import GatewayCluster
from http_api_test import HTTP
from nodes import PATIENCE_S, wait_until
from ports import free_ports
from scene import main
from schema_scene import ORDER, ORDER_FIELDS, SchemaScene, avro
from slow_link import SlowLink


def numbered(label):
    return avro(*ORDER_FIELDS, doc=str(label))


class AppendTrap(SlowLink):
    """Catches the next append to the registry's topic between a gateway and a node."""

    def __init__(self, nodes):
        super().__init__(nodes)
        self._armed = self._loses_response = False
        self._muted = None
        self.caught, self._released = threading.Event(), threading.Event()

    @contextlib.contextmanager
    def catch(self, lose_response):
        """Holds the request until the block ends. With `lose_response` the request passes, and its connection breaks at the end."""
        self.caught.clear()
        self._released.clear()
        self._armed, self._loses_response = True, lose_response
        try:
            yield
        finally:
            self._released.set()

    def _carry(self, source, sink):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            to_node = sink.getpeername()[1] in self._listeners
            while data := source.recv(1 << 18):
                if to_node and self._armed and b"keytype" in data:
                    self._armed = False
                    if self._loses_response:
                        self._muted = source
                        sink.sendall(data)
                    self.caught.set()
                    self._released.wait()
                    if self._loses_response:
                        break
                if sink is not self._muted:
                    sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


class InterruptedAppendTest(SchemaScene):
    GATEWAYS = 2

    @classmethod
    def setUpClass(cls):
        cluster = GatewayCluster(1, [HTTP])
        cls.trap = AppendTrap(cluster.nodes)
        cls.addClassCleanup(cls.trap.close)
        cls.cluster = cls.enterClassContext(cluster)
        for _ in range(cls.GATEWAYS):
            cluster.add_gateway({"cluster": {"brokers": cls.trap.addresses(cluster.nodes)}}).start()

    def setUp(self):
        super().setUp()
        self.versions = f"/subjects/{self.subject}/versions"
        self.background = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        for version in (1, 2, 3):
            self.register(self.subject, numbered(version))

    def send_with_delayed_append(self, request, meanwhile):
        """The response, and the result of `meanwhile()`, which runs after the first gateway has decided and before its append."""
        with self.trap.catch(lose_response=False):
            response = self.background.submit(self.send, *request)
            self.assertTrue(self.trap.caught.wait(PATIENCE_S))
            result = meanwhile()
        return response.result(), result

    def send_with_lost_acknowledgement(self, *request):
        end = self.client.place("_schemas")
        with self.trap.catch(lose_response=True):
            response = self.background.submit(self.send, *request)
            wait_until("the change is appended", lambda: self.client.place("_schemas") > end)
        return response.result()

    def test_a_gateway_whose_append_is_delayed_takes_another_id(self):
        response, fast = self.send_with_delayed_append(("POST", self.versions, numbered("slow")),
                                                       lambda: self.register(self.subject, numbered("fast"), at=self.gateways[1]))
        slow = self.ok(response)["id"]
        self.assertGreater(slow, fast)
        for gateway in self.gateways:
            self.assertEqual([self.ask("GET", f"{self.versions}/{version}", at=gateway)["id"] for version in (4, 5)], [fast, slow])

    def test_a_gateway_whose_append_is_delayed_checks_compatibility_again(self):
        text, number = avro(*ORDER_FIELDS, ("extra", "string", "")), avro(*ORDER_FIELDS, ("extra", "int", 0))
        response, _ = self.send_with_delayed_append(("POST", self.versions, text),
                                                    lambda: self.register(self.subject, number, at=self.gateways[1]))
        self.assertEqual(response.status, 409, response.body)

    def test_a_deletion_of_the_latest_version_is_not_applied_twice(self):
        response = self.send_with_lost_acknowledgement("DELETE", f"{self.versions}/latest")
        self.assertTrue(response.status >= 500 or self.ok(response) == 3, response.body)
        self.assertEqual(self.ask("GET", self.versions), [1, 2])

    def test_a_registration_is_not_applied_twice(self):
        response = self.send_with_lost_acknowledgement("POST", self.versions, numbered("once"))
        self.assertTrue(response.status >= 500 or self.ok(response)["id"] == self.register(self.subject, numbered("once")), response.body)
        self.assertEqual(self.ask("GET", self.versions), [1, 2, 3, 4])


class ConcurrentRegistrationTest(SchemaScene):
    NODES = GATEWAYS = 3

    @classmethod
    def start_gateways(cls):
        """A gateway keeps its HTTP port when it restarts."""
        for port in free_ports(cls.GATEWAYS):
            cls.cluster.add_gateway({"http": {"listen": f"127.0.0.1:{port}"}}).start()

    def register_until_stopped(self, gateway):
        for number in itertools.takewhile(lambda _: not self.stopped.wait(0.005), itertools.count()):
            subject, label = f"subject{number % 4}", f"{gateway.number}/{number}"
            with contextlib.suppress(OSError, http.client.HTTPException):
                response = self.send("POST", f"/subjects/{subject}/versions", numbered(label), at=gateway)
                if response.status < 500:
                    self.acknowledged[gateway].append((self.ok(response)["id"], subject, label))

    def wait_for_registrations(self, gateways):
        wanted = {gateway: len(self.acknowledged[gateway]) + 5 for gateway in gateways}

        def progressed():
            for writer in self.writers:
                if writer.done():
                    writer.result()
            return all(len(self.acknowledged[gateway]) >= count for gateway, count in wanted.items())

        wait_until("each gateway has registered more schemas", progressed)

    def test_each_id_names_one_schema_and_no_acknowledged_registration_is_lost(self):
        self.acknowledged, self.stopped = {gateway: [] for gateway in self.gateways}, threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as stopping:
            stopping.callback(self.stopped.set)
            self.writers = [pool.submit(self.register_until_stopped, gateway) for gateway in self.gateways]
            self.wait_for_registrations(self.gateways)
            for victim, (fail, recover) in zip(self.gateways, (("kill", "start"), ("pause", "resume"))):
                getattr(victim, fail)()
                self.wait_for_registrations([gateway for gateway in self.gateways if gateway is not victim])
                leader = self.cluster.leader_of("_schemas")
                getattr(leader, fail)()
                self.cluster.leader_of("_schemas")
                getattr(victim, recover)()
                getattr(leader, recover)()
                self.wait_for_registrations(self.gateways)
                self.cluster.wait_until_healthy()
        for writer in self.writers:
            writer.result()

        self.register("last", ORDER)  # an append that was still in flight now fails its condition
        listings = [self.ask("GET", "/schemas?subjectPrefix=subject", at=gateway) for gateway in [*self.gateways, self.extra_gateway()]]
        self.assertTrue(all(listing == listings[0] for listing in listings), "the gateways disagree")
        stored = [(one["id"], one["subject"], json.loads(one["schema"])["doc"]) for one in listings[0]]
        self.assertEqual(len({schema_id for schema_id, _, _ in stored}), len(stored), "an id names two schemas")
        self.assertEqual(len({label for _, _, label in stored}), len(stored), "a schema was registered twice")
        self.assertEqual(set(itertools.chain(*self.acknowledged.values())) - set(stored), set())


if __name__ == "__main__":
    main()
