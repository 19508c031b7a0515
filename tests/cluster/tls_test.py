"""TLS between nodes and clients: who is accepted, who is rejected, and certificate rotation under load."""
import os
import pathlib
import re
import struct
import subprocess
import tempfile
import unittest.mock
import urllib.request

import grpc

from calls import TIMEOUT_S, Client, failing
from flotilla.v1 import cluster_pb2
from load import Load
from nodes import Cluster, Place, cli, daemon, wait_until, with_variables
from scene import ClusterTest, main
from workers import Worker


class Certificates:
    """A folder of `flotilla cert`."""

    def __init__(self, directory, *arguments, **environment):
        self.directory = pathlib.Path(directory)
        self.cert("init", self.directory, *arguments, **environment)

    def run(self, *arguments, **environment):
        done = subprocess.run([cli(), *map(str, arguments)], capture_output=True, text=True, env={**os.environ, **environment})
        assert done.returncode == 0, done.stderr

    def cert(self, *arguments, **environment):
        self.run("cert", *arguments, **environment)

    def revoke(self, name):
        self.cert("revoke", name, "--dir", self.directory)

    def make(self, kind, name, *arguments, **environment):
        self.cert(kind, name, "--dir", self.directory, *arguments, **environment)

    def path(self, file):
        return self.directory / file

    def environment(self, name=None):
        """What tells a client to use them."""
        found = {"FLOTILLA_CA": str(self.path("ca.crt"))}
        if name:
            found.update(FLOTILLA_CERT=str(self.path(f"{name}.crt")), FLOTILLA_KEY=str(self.path(f"{name}.key")))
        return found


class CertifiedPlace(Place):
    """Loopback, with a certificate of its own in files that can be replaced."""

    def __init__(self, certificate, key):
        self.certificate, self.key = certificate, key
        self.clock = None  # of TlsScene.clock_ahead

    def take(self, certificates, name):
        put(self.key, certificates.path(f"{name}.key"))
        put(self.certificate, certificates.path(f"{name}.crt"))

    def wrapper(self):
        return with_variables(**(self.clock or {}), FLOTILLA_TLS__CERT=self.certificate, FLOTILLA_TLS__KEY=self.key)


def put(path, *sources):
    """Replaces the existing file atomically."""
    fresh = path.with_suffix(".fresh")
    fresh.write_bytes(b"".join(source.read_bytes() for source in sources))
    fresh.chmod(0o600)
    fresh.replace(path)


def metric(node, name, port):
    with urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}/metrics", timeout=5) as page:
        return float(re.search(rf'^{name}{{port="{port}"}} (\S+)$', page.read().decode(), re.M)[1])


class TlsScene(ClusterTest):
    """Three nodes with certificates of one authority, and a client named app, which is what these tests are."""

    SETTINGS = {"mode": "required", "client_auth": "required"}

    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(unittest.mock.patch.dict(os.environ))
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_tls_")))
        cls.certificates = Certificates(cls.folder / "ours")
        cls.certificates.make("client", "app")
        places = []
        for number in (1, 2, 3):
            cls.certificates.make("node", f"n{number}", "--address", "127.0.0.1")
            place = CertifiedPlace(cls.folder / f"node{number}.crt", cls.folder / f"node{number}.key")
            place.take(cls.certificates, f"n{number}")
            places.append(place)
        cls.authorities = cls.folder / "authorities.crt"
        put(cls.authorities, cls.certificates.path("ca.crt"))
        files = {"ca": cls.authorities, "crl": cls.certificates.path("ca.crl")}
        cls.cluster = Cluster(3, settings={"tls": {**cls.SETTINGS, **files}}, places=places)
        cls.begin()

    @classmethod
    def begin(cls):
        os.environ.update(cls.certificates.environment("app"))
        cls.cluster.__enter__()

    @classmethod
    def clock_ahead(cls, seconds):
        """The environment of a program whose clock is so much ahead."""
        clock = cls.folder / f"clock{seconds}"
        clock.write_bytes(struct.pack("=q", seconds))
        return {"LD_PRELOAD": os.environ["FLOTILLA_CLOCK_SHIFT"], "FLOTILLA_CLOCK_SHIFT_FILE": str(clock)}

    def become(self, environment):
        """The scene's own clients connect anew, with other files."""
        os.environ.update(environment)
        for node in self.nodes:
            node.client.close()
            node._client = None

    def wait_until_taken(self, changes, nodes=None):
        """By both ports, since the start."""
        for node in nodes or self.nodes:
            wait_until(f"node {node.number} has taken its new files", lambda: node.log().count("certificate_taken") >= 2 * changes)

    def run_cli(self, *arguments, node=None, **environment):
        """(exit status, all that was said)"""
        plain = {name: value for name, value in os.environ.items() if not name.startswith("FLOTILLA_")}
        command = [cli(), "-b", (node or self.nodes[0]).address, "--timeout", "5s", *map(str, arguments)]
        done = subprocess.run(command, capture_output=True, text=True, env={**plain, **environment}, timeout=60)
        return done.returncode, done.stdout + done.stderr


class TlsTest(TlsScene):
    def setUp(self):
        super().setUp()
        self.cluster.heal()

    def test_a_cluster_works_and_survives_its_leader(self):
        self.create_topic(partitions=2)
        workers = [Worker(self.nodes, self.topic[-100:], self.topic) for _ in range(2)]
        with Load(self.cluster, self.topic) as load:
            load.wait_for(200)
            victim = self.cluster.leader_of(self.topic)
            victim.kill()
            load.wait_for(200)
            victim.start()
            victim.wait_until_it_answers()
            load.wait_for(100)
        self.cluster.wait_until_healthy()
        load.check()
        wait_until(
            "the group has handled all that was written",
            lambda: len({place for worker in workers for place in worker.handled}) >= load.history.acknowledged,
        )
        for worker in workers:
            worker.stop()
        code, said = self.run_cli("consume", self.topic, "--until-end", **self.certificates.environment("app"))
        self.assertEqual((code, said.count("\n") >= load.history.acknowledged), (0, True))

    def test_unauthenticated_callers_get_an_error_that_names_what_is_missing(self):
        others = Certificates(self.folder / "others")
        others.make("client", "app")
        ours = self.certificates.environment
        cases = {
            "plain text": ({}, 6, "this port speaks TLS"),
            "no certificate": (ours(), 3, "it may want a client's certificate"),
            "another authority's client": ({**others.environment("app"), **ours()}, 3, "not issued by the brokers' authority"),
            "another authority's cluster": (others.environment("app"), 3, "was not signed by the authority"),
            "another name": ({**ours("app"), "FLOTILLA_TLS_NAME": "n9"}, 3, "does not carry the name n9"),
        }
        for name, (environment, exit_status, text) in cases.items():
            with self.subTest(name):
                code, said = self.run_cli("cluster", "health", **environment)
                self.assertEqual(code, exit_status, said)
                self.assertIn(text, said)
        self.assertEqual(self.run_cli("topic", "list", **ours("app"))[0], 0)

    def test_invalid_certificates_are_rejected_by_the_port(self):
        # A client that does not look at its own certificate, unlike ours.
        others = Certificates(self.folder / "strangers")
        others.make("client", "app")
        self.certificates.make("client", "old", "--days", 2, **self.clock_ahead(-10 * 24 * 3600))
        self.certificates.make("client", "early", **self.clock_ahead(24 * 3600))
        ours = self.certificates.environment
        request = cluster_pb2.GetServerInfoRequest()
        for name, environment in {
            "another authority": {**others.environment("app"), **ours()},
            "expired": ours("old"),
            "not yet valid": ours("early"),
            "none": ours(),
        }.items():
            for address in (self.nodes[0].address, self.nodes[0].peer_address):
                with self.subTest(name, address=address):
                    client = Client(address, environment)
                    self.addCleanup(client.close)
                    with self.assertRaises(grpc.RpcError) as refused:
                        client.cluster.GetServerInfo(request, timeout=TIMEOUT_S)
                    self.assertEqual(refused.exception.code(), grpc.StatusCode.UNAVAILABLE)
        self.assertTrue(self.client.cluster.GetServerInfo(request, timeout=TIMEOUT_S).node_id)

    def test_a_clients_certificate_is_no_way_into_the_cluster(self):
        intruder = Client(self.nodes[0].peer_address)
        self.addCleanup(intruder.close)
        with failing() as failure:
            intruder.channel.unary_unary("/flotilla.internal.v1.PeerService/Handshake")(b"", timeout=TIMEOUT_S)
        self.assert_error(failure.error, "PERMISSION_DENIED", text=("app", "not a node certificate"), principal="app")
        # And a node that is given one says so, before it starts.
        config = self.folder / "intruder.yaml"
        ours = self.certificates.path
        config.write_text(
            f"node: {{data_dir: {self.folder / 'intruder'}}}\ncluster: {{name: test}}\n"
            f"tls: {{mode: required, ca: {ours('ca.crt')}, cert: {ours('app.crt')}, key: {ours('app.key')}}}\n"
        )
        checked = subprocess.run([daemon(), "--check-config", config], capture_output=True, text=True)
        self.assertEqual(checked.returncode, 78)
        self.assertIn(f"tls.cert is {ours('app.crt')}, which is a certificate for clients, not for a node", checked.stderr)


class RenewalTest(TlsScene):
    """Only the files are replaced; no node gets a signal."""

    def test_the_ca_is_rotated_under_load(self):
        self.create_topic()
        fresh = Certificates(self.folder / "fresh")
        fresh.make("client", "app")
        places = [node.place for node in self.nodes]

        def well(value):
            return all(metric(node, "flotilla_certificate_reload_success", "peer") == value for node in self.nodes)

        with Load(self.cluster, self.topic) as load:
            load.wait_for(100)
            put(self.authorities, self.certificates.path("ca.crt"), fresh.path("ca.crt"))
            self.wait_until_taken(1)
            for number, place in enumerate(places, 1):
                fresh.make("node", f"n{number}", "--days", 300)
                put(place.key, fresh.path(f"n{number}.key"))
            # The new keys have no certificates yet: the old pairs go on.
            wait_until("nodes have seen that", lambda: well(0))
            load.wait_for(100)
            self.assertEqual(self.run_cli("topic", "list", **self.certificates.environment("app"))[0], 0)
            for number, place in enumerate(places, 1):
                put(place.certificate, fresh.path(f"n{number}.crt"))
            wait_until("the new pairs are used", lambda: well(1))
            self.wait_until_taken(2)
            for node in self.nodes:
                self.assertEqual(self.run_cli("topic", "list", node=node, **fresh.environment("app"))[0], 0)
            load.wait_for(100)
        self.assertEqual(load.retries, 0)
        load.check()

        self.become(fresh.environment("app"))
        put(self.authorities, fresh.path("ca.crt"))
        self.wait_until_taken(3)
        old = Client(self.nodes[0].address, {**self.certificates.environment("app"), "FLOTILLA_CA": str(fresh.path("ca.crt"))})
        self.addCleanup(old.close)
        with self.assertRaises(grpc.RpcError):
            old.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=TIMEOUT_S)
        # Nodes that meet again do so with what they have now.
        self.nodes[0].kill()
        self.cluster.heal()


class TlsMigrationTest(TlsScene):
    """Nodes in plain text, which become encrypted one by one, and ask clients for nothing."""

    SETTINGS = {"mode": "off", "client_auth": "none"}

    @classmethod
    def begin(cls):
        cls.cluster.__enter__()

    def restart_all_with(self, old, new):
        for node in self.nodes:
            node.stop()
            node.close()  # its client, too, which speaks as it did
            node.config_file.write_text(node.config_file.read_text().replace(f"mode: {old}", f"mode: {new}"))
            node.start()
            self.cluster.wait_until_healthy()

    def test_a_running_cluster_migrates_to_tls(self):
        self.create_topic()
        with Load(self.cluster, self.topic) as load:
            load.wait_for(100)
            self.restart_all_with("off", "optional")
            self.assertEqual(self.run_cli("topic", "list")[0], 0)
            load.wait_for(100)
            os.environ.update(self.certificates.environment())
            self.restart_all_with("optional", "required")
            load.wait_for(100)
        load.check()
        self.assertEqual(self.run_cli("topic", "list")[0], 6)
        self.assertEqual(self.run_cli("topic", "list", **self.certificates.environment())[0], 0)


if __name__ == "__main__":
    main()
