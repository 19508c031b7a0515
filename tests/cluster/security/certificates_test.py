"""Certificates in a running cluster: revocation, expiry, and certificates from a third-party CA."""
import queue
import shutil
import socket
import ssl
import struct
import subprocess
import time
import unittest
import urllib.request
import warnings

import grpc

from calls import TIMEOUT_S, Client, failing
from flotilla.v1 import cluster_pb2, cluster_pb2_grpc, consume_pb2
from load import Load
from nodes import daemon, wait_until
from scene import long_scene, main
from tls_test import Certificates, TlsScene, metric, put

DAY_S = 24 * 3600
ENDS_WITHIN_S = 5


def info(client):
    return client.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=TIMEOUT_S)


class CertificateScene(TlsScene):
    def connect(self, environment, address=None):
        client = Client(address or self.nodes[0].address, environment)
        self.addCleanup(client.close)
        return client

    def subscribe(self, client):
        stream = client.consume.Subscribe(consume_pb2.SubscribeRequest(topics=[{"topic": {"name": self.topic}}]), timeout=30)
        next(stream)
        return stream

    def assert_shut_out(self, client, stream, why, by):
        with failing() as ended:
            list(stream)
        self.assertLess(time.monotonic(), by)
        self.assert_error(ended.error, "UNAUTHENTICATED", text=why)
        with failing() as refused:
            info(client)
        self.assert_error(refused.error, "UNAUTHENTICATED", text=why)


class RevocationTest(CertificateScene):
    def test_a_revoked_client_loses_its_open_stream(self):
        self.create_topic()
        self.certificates.make("client", "lost")
        client = self.connect(self.certificates.environment("lost"))
        stream = self.subscribe(client)
        self.certificates.revoke("lost")
        self.assert_shut_out(client, stream, ("'lost'", "was revoked"), by=time.monotonic() + ENDS_WITHIN_S)
        code, said = self.run_cli("topic", "list", **self.certificates.environment("lost"))
        self.assertEqual((code, "was revoked" in said), (6, True), said)
        self.assert_written(self.client.write(self.topic, b"others go on"))

    def test_a_revoked_node_is_cut_off_until_it_has_a_new_certificate(self):
        self.create_topic()
        victim = self.cluster.leader_of(self.topic)
        name, others = f"n{victim.number}", self.cluster.others(victim)
        self.certificates.revoke(name)

        def refuses(log, node):
            return any(f"address={node.peer_address} " in line and "was revoked" in line for line in log.splitlines())

        wait_until("the others have ended its streams", lambda: all(refuses(victim.log(), node) for node in others), ENDS_WITHIN_S)
        wait_until("another node leads", lambda: self.cluster.leader_of(self.topic, via=others[0]) is not victim)
        # A node checks the certificate before each message, and a follower may have none for another follower.
        wait_until("the leader sends it nothing", lambda: refuses(self.cluster.leader_of(self.topic, via=others[0]).log(), victim))
        self.assert_written(others[0].client.write(self.topic, b"without it"))
        impostor = self.connect(self.certificates.environment(name), others[0].peer_address)
        with failing() as refused:
            impostor.channel.unary_unary("/flotilla.internal.v1.PeerService/Handshake")(b"", timeout=TIMEOUT_S)
        self.assert_error(refused.error, "UNAUTHENTICATED", text="was revoked")

        self.certificates.make("node", name, "--replace")
        victim.place.take(self.certificates, name)
        self.cluster.wait_until_healthy()
        self.assertEqual(victim.client.values(self.topic), [b"without it"])


@long_scene
class PortTest(CertificateScene):
    def test_a_silent_stream_at_the_peer_port_ends_with_its_certificate(self):
        self.certificates.make("node", "gone")
        gone = self.connect(self.certificates.environment("gone"), self.nodes[0].peer_address)
        silence = queue.Queue()
        self.addCleanup(silence.put, None)
        stream = gone.channel.stream_stream("/flotilla.internal.v1.PeerService/OpenChannel")(iter(silence.get, None), timeout=30)
        self.assertIn("flotilla-open", dict(stream.initial_metadata()))
        self.certificates.revoke("gone")
        self.assertIn("was revoked", stream.exception(timeout=ENDS_WITHIN_S).details())

    def test_a_stream_ends_with_its_certificate(self):
        self.create_topic()
        self.certificates.make("client", "brief", "--days", 1, **self.clock_ahead(5 - DAY_S))
        by = time.monotonic() + 5 + ENDS_WITHIN_S
        client = self.connect(self.certificates.environment("brief"))
        self.assert_shut_out(client, self.subscribe(client), "expired on", by)

    def test_every_kind_of_target_finds_the_shared_name(self):
        files = (self.certificates.path(file).read_bytes() for file in ("ca.crt", "app.key", "app.crt"))
        credentials = grpc.ssl_channel_credentials(*files)
        port = self.nodes[0].client_port
        targets = [f"ipv4:{self.cluster.addresses()}", f"dns:///localhost:{port}", f"127.0.0.1:{port}", f"[::ffff:127.0.0.1]:{port}"]
        options = [("grpc.default_authority", "flotilla.internal"), ("grpc.enable_http_proxy", 0)]
        for target in targets:
            with self.subTest(target), grpc.secure_channel(target, credentials, options) as channel:
                stub = cluster_pb2_grpc.ClusterServiceStub(channel)
                self.assertTrue(stub.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=TIMEOUT_S).node_id)
                self.certificates.run("-b", target, "topic", "list")

    def test_probes_need_no_certificate_and_leave_no_trace(self):
        node = self.nodes[0]
        before = node.log().count("\n")
        for _ in range(100):
            for port in (node.client_port, node.peer_port):
                socket.create_connection(("127.0.0.1", port)).close()
        for path in ("healthz", "readyz"):
            with urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}/{path}", timeout=5) as page:
                self.assertEqual(page.status, 200)
        self.assertLess(node.log().count("\n") - before, 10)

    def test_nothing_older_than_tls_1_2_is_spoken(self):
        def shake_hands(port, version):
            context = ssl.create_default_context(cafile=self.authorities)
            context.load_cert_chain(self.certificates.path("n2.crt"), self.certificates.path("n2.key"))
            context.set_ciphers("ALL:@SECLEVEL=0")
            context.set_alpn_protocols(["h2"])
            with warnings.catch_warnings(action="ignore"):
                context.minimum_version = context.maximum_version = version
            with context.wrap_socket(socket.create_connection(("127.0.0.1", port), 10), server_hostname="flotilla.internal") as secure:
                return secure.version()

        for port in (self.nodes[0].client_port, self.nodes[0].peer_port):
            self.assertEqual(shake_hands(port, ssl.TLSVersion.TLSv1_2), "TLSv1.2")
            with self.assertRaises((ssl.SSLError, ConnectionResetError)):
                shake_hands(port, ssl.TLSVersion.TLSv1_1)


@long_scene
class AuthorityTest(CertificateScene):
    def test_removing_the_old_ca_under_load_ends_its_streams(self):
        self.create_topic(partitions=3)
        fresh = Certificates(self.folder / "fresh")
        fresh.make("client", "app")
        both = self.folder / "both.crt"
        put(both, self.certificates.path("ca.crt"), fresh.path("ca.crt"))
        old = self.connect({**self.certificates.environment("app"), "FLOTILLA_CA": str(both)})
        put(self.authorities, both)
        self.wait_until_taken(1)
        self.become({**fresh.environment("app"), "FLOTILLA_CA": str(both)})
        with Load(self.cluster, self.topic) as load:
            load.wait_for_each(100)
            for node in self.nodes:
                fresh.make("node", f"n{node.number}")
                node.place.take(fresh, f"n{node.number}")
                self.wait_until_taken(2, [node])
                load.wait_for_each(100)
            stream = self.subscribe(old)
            put(self.authorities, fresh.path("ca.crt"))
            by = time.monotonic() + ENDS_WITHIN_S
            with self.subTest("a client of the old authority"):
                self.assert_shut_out(old, stream, "no longer trusted", by)
            self.wait_until_taken(3)
            load.wait_for_each(3000)
        self.assertEqual(load.retries, 0)
        load.check()


@long_scene
class CertificateExpiryTest(CertificateScene):
    @classmethod
    def begin(cls):
        cls.clock = cls.clock_ahead(0)
        for node in cls.cluster.nodes:
            node.place.clock = cls.clock
        super().begin()

    def move_clocks(self, days):
        with open(self.clock["FLOTILLA_CLOCK_SHIFT_FILE"], "r+b") as file:
            file.write(struct.pack("=q", days * DAY_S))

    def renew_all(self, name, *arguments):
        """What a client of the new authority needs, at the nodes' time."""
        fresh = Certificates(self.folder / name, *arguments, **self.clock)
        fresh.make("client", "app", **self.clock)
        for node in self.nodes:
            fresh.make("node", f"n{node.number}", **self.clock)
            node.place.take(fresh, f"n{node.number}")
        put(self.authorities, fresh.path("ca.crt"))
        return {**fresh.environment("app"), **self.clock}

    def test_health_warns_and_running_nodes_come_back_with_new_files(self):
        def health_says(words, client):
            wait_until(f"health says {words!r}", lambda: words in self.run_cli("cluster", "health", **client)[1])

        client = self.renew_all("short", "--days", 80)
        health_says("the CA certificate of its client port expires on", client)
        self.move_clocks(60)
        health_says("the certificate of its client port", client)
        self.move_clocks(81)
        wait_until("the nodes refuse each other", lambda: any("expired on" in node.log() for node in self.nodes))
        self.assertLess(metric(self.nodes[0], "flotilla_certificate_end_timestamp_seconds", "peer"), time.time() + 81 * DAY_S)
        client = self.renew_all("next")
        wait_until("the cluster is healthy", lambda: self.run_cli("cluster", "health", **client)[0] == 0)
        self.assertEqual(self.run_cli("topic", "create", "afterwards", "-r", 3, **client)[0], 0)


@unittest.skipUnless(shutil.which("openssl"), "the program openssl is missing")
@long_scene
class OwnPkiTest(CertificateScene):
    def openssl(self, words, check=True):
        return subprocess.run(["openssl", *words.split()], cwd=self.folder, capture_output=True, text=True, check=check)

    def issue(self, name, issuer, *extensions):
        signer = f"-CA {issuer}.crt -CAkey {issuer}.key" if issuer else ""
        added = " ".join(f"-addext {extension}" for extension in extensions)
        self.openssl(f"req -x509 -newkey rsa:2048 -noenc -days 400 -subj /CN={name} -keyout {name}.key -out {name}.crt {signer} {added}")

    def test_a_certificate_for_servers_alone_is_refused_for_peers(self):
        node = self.nodes[0]
        self.issue("public", "ours/ca", "basicConstraints=CA:FALSE", "extendedKeyUsage=serverAuth", "subjectAltName=DNS:flotilla.internal")
        put(node.place.certificate, self.folder / "public.crt")
        put(node.place.key, self.folder / "public.key")
        why = "may not be used by clients"
        wait_until("the node says why it keeps the old one", lambda: why in node.log())
        self.assertEqual(metric(node, "flotilla_certificate_reload_success", "peer"), 0)
        command = [daemon(), "--check-config", node.config_file]
        checked = subprocess.run(node.place.wrapper() + command, capture_output=True, text=True)
        self.assertEqual((checked.returncode, why in checked.stderr), (78, True), checked.stderr)
        self.create_topic()
        node.place.take(self.certificates, "n1")

    def test_revoking_an_intermediate_ca_revokes_all_that_it_signed(self):
        self.create_topic()
        self.issue("ca", None)
        self.issue("team", "ca")
        self.issue("job", "team", "basicConstraints=CA:FALSE")
        put(self.folder / "chain.crt", self.folder / "job.crt", self.folder / "team.crt")
        put(self.authorities, self.certificates.path("ca.crt"), self.folder / "ca.crt")
        files = {"FLOTILLA_CERT": str(self.folder / "chain.crt"), "FLOTILLA_KEY": str(self.folder / "job.key")}
        client = self.connect({**self.certificates.environment(), **files})
        wait_until("the authority is trusted", lambda: info(client))
        stream = self.subscribe(client)
        self.certificates.cert("revoke", "team", "--dir", self.folder)
        self.assertIn("certificate revoked", self.openssl("verify -crl_check -CAfile ca.crt -CRLfile ca.crl team.crt", False).stderr)
        self.openssl("crl -in ca.crl -outform DER -out ours/ca.crl")
        self.assert_shut_out(client, stream, "was revoked", by=time.monotonic() + ENDS_WITHIN_S)


if __name__ == "__main__":
    main()
