"""TLS handshakes that stop in the middle, at both ports."""
import contextlib
import socket
import ssl

import http2
from abuse import AbuseTest, mib, raise_descriptor_limit, wait_until
from calls import Client
from flotilla.v1 import cluster_pb2
from scene import main
from tls_test import TlsScene

HANDSHAKES_MAX = 512
HALF_OPEN = 4000
BYTES_MAX = 96 << 20
HANDSHAKE_S = 10


def client_hello():
    said = ssl.MemoryBIO()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_alpn_protocols(["h2"])
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), said, server_hostname="flotilla.internal").do_handshake()
    return said.read()


class HandshakesTest(AbuseTest, TlsScene):
    REPLICAS = 3

    def leave_half_open(self, address, port):
        if raise_descriptor_limit() < 2 * HALF_OPEN:
            self.skipTest("this process may have too few file descriptors")
        before, hello = self.metric("flotilla_connections", port=port), client_hello()
        for number in range(HALF_OPEN):
            connection = socket.create_connection(http2.to_address(address))
            self.keep(connection)
            connection.sendall(hello if number % 2 else hello[:50])
        wait_until("some have given way", lambda: self.metric("flotilla_connections_broken_off_total", port=port) > 0)
        # Those that have just given way may still be counted.
        self.assertLessEqual(self.metric("flotilla_connections", port=port), before + 2 * HANDSHAKES_MAX)
        self.told(f"{mib(self.assert_lighter_than(BYTES_MAX, 'half-open handshakes') - self.calm.rss)} more")

    def test_a_new_client_gets_past_them_and_they_are_closed_in_time(self):
        self.leave_half_open(self.node.address, "client")
        late = Client(self.node.address)
        self.keep(late)
        late.cluster.GetServerInfo(cluster_pb2.GetServerInfoRequest(), timeout=HANDSHAKE_S / 2, wait_for_ready=True)
        wait_until("the node has closed them", lambda: self.metric("flotilla_connections", port="client") < 10, 3 * HANDSHAKE_S)
        self.assert_honest_was_served(longest_s=5)

    def test_they_do_not_keep_a_node_from_the_peer_port(self):
        self.leave_half_open(self.node.peer_address, "peer")
        peer = Client(self.node.peer_address, self.certificates.environment("n2"))
        self.keep(peer)
        call = peer.channel.stream_stream("/flotilla.internal.v1.PeerService/OpenChannel")
        self.assertIn("flotilla-open", dict(call(iter([]), timeout=HANDSHAKE_S / 2, wait_for_ready=True).initial_metadata()))
        self.assert_honest_was_served(longest_s=5)


if __name__ == "__main__":
    main()
