"""Three CAs: one for clients (tls.ca), one for nodes (tls.peer_ca), and a public one that signed the client port."""
import os
import pathlib
import subprocess
import tempfile
import unittest.mock

from nodes import Cluster, cli, daemon
from scene import ClusterTest, main
from secured import run_cli, said
from tls_test import Certificates

PRERM = pathlib.Path(__file__).resolve().parents[3] / "deploy/debian/flotilla.prerm"


class PeerAuthorityTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_peer_authority_")))
        cls.clients, cls.peers, cls.public = (Certificates(cls.folder / name) for name in ("clients", "peers", "public"))
        cls.clients.make("client", "root")
        cls.peers.make("node", "peer")
        cls.public.make("node", "port")
        tls = {"mode": "required", "ca": cls.clients.path("ca.crt"), "peer_ca": cls.peers.path("ca.crt")}
        tls.update(cert=cls.public.path("port.crt"), key=cls.public.path("port.key"))
        tls.update(peer_cert=cls.peers.path("peer.crt"), peer_key=cls.peers.path("peer.key"))
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, cls.showing(cls.clients, "root")))
        cls.cluster = Cluster(3, settings={"tls": tls})
        cls.cluster.__enter__()
        for command in ("user create root --admin", "auth enable"):
            said(cls.attempt(command, cls.clients, "root"))

    @classmethod
    def showing(cls, authority, name):
        return {**authority.environment(name), **cls.public.environment()}

    @classmethod
    def attempt(cls, command, authority, name):
        return run_cli("-b", cls.cluster.nodes[0].address, *command.split(), environment=cls.showing(authority, name))

    def assert_refused(self, done, text):
        self.assertEqual((done.returncode, text in done.stderr), (6, True), done.stderr)

    def test_only_the_nodes_authority_makes_a_node(self):
        self.clients.make("node", "impostor")
        self.assert_refused(self.attempt("node list", self.clients, "impostor"), "maps to no user")
        said(self.attempt("node list", self.peers, "peer"))
        self.assert_refused(self.attempt("topic list", self.peers, "peer"), "call as a user")

    def test_the_nodes_authority_makes_no_user(self):
        self.peers.make("client", "root")
        self.assert_refused(self.attempt("topic list", self.peers, "root"), "not for this use")

    def test_the_package_drains_a_node_with_its_peer_certificate(self):
        programs = self.folder / "bin"
        programs.mkdir()
        (programs / "flotilla").symlink_to(cli())
        (programs / "flotillad").symlink_to(daemon())
        drained = self.folder / "drained"
        script = '. "$1"; DRAINED=$2; drain "$3"'
        environment = {"PATH": f"{programs}:/usr/bin:/bin", "FLOTILLA_PROFILE": "none"}
        command = ["sh", "-c", script, "prerm", PRERM, drained, self.nodes[1].config_file]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=150, check=False)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        address, node_id, *files, name = drained.read_text().split()
        self.assertIn("NODE_MODE_DRAINING", said(self.attempt(f"-o json node describe {node_id}", self.clients, "root")))
        # As postinst does it.
        noted = dict(zip(("FLOTILLA_CA", "FLOTILLA_CERT", "FLOTILLA_KEY", "FLOTILLA_TLS_NAME"), [*files, name]))
        said(run_cli("-b", address, "node", "undrain", node_id, environment=noted))


if __name__ == "__main__":
    main()
