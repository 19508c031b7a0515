"""The gateway's own credentials: their renewal, their expiry, and what /readyz says about them."""
import os
import struct
import urllib.error

from gateway_scene import SecuredGatewayScene
from kafka_records import raw_produce, record_batch
from nodes import wait_until
from scene import main
from secured import run_cli, said
from tls_test import put

DAY_S = 24 * 3600
CERTIFICATE_LIFE_S = 15


def readiness_problems(gateway):
    """Empty: the gateway is ready."""
    try:
        gateway.get("/readyz")
        return ""
    except urllib.error.HTTPError as error:
        with error:
            return error.read().decode()


class GatewayCredentialsTest(SecuredGatewayScene):
    def issue(self, kind, name, *arguments, life_s=DAY_S):
        """The files of a new certificate."""
        clock = self.folder / "clock"
        clock.write_bytes(struct.pack("=q", life_s - DAY_S))
        shifted = {"LD_PRELOAD": os.environ["FLOTILLA_CLOCK_SHIFT"], "FLOTILLA_CLOCK_SHIFT_FILE": str(clock)}
        files = {"cert": self.secured.directory / f"{name}.crt", "key": self.secured.directory / f"{name}.key"}
        for file in files.values():
            file.unlink(missing_ok=True)
        said(run_cli("cert", kind, name, *arguments, "--days", 1, "--dir", self.secured.directory, environment=shifted))
        return files

    def install(self, files, name):
        copies = {setting: self.folder / f"{name}-{setting}.pem" for setting in files}
        for setting, file in files.items():
            put(copies[setting], file)
        return copies

    def produce_on(self, connection):
        """Kafka's error code."""
        return raw_produce(connection, self.topic, record_batch(b"value")).error

    def test_cluster_cert_is_reloaded_and_a_gateway_whose_certificate_has_expired_is_not_ready(self):
        self.create_topic()
        brief = self.issue("client", "gateway", life_s=CERTIFICATE_LIFE_S)
        early, late = (self.extra_gateway({"cluster": {**self.install(brief, name), "api_key_file": None}}) for name in ("early", "late"))
        # One connection, and so one produce stream to the node, from before the renewal until after the expiry.
        connection = self.raw_connection(early, certificate="root")
        self.assertEqual(self.produce_on(connection), 0)
        renewed = self.issue("client", "gateway")
        self.install(renewed, "early")
        wait_until("the certificate is reloaded", lambda: "new TLS keys" in early.log())

        def late_is_rejected():
            self.assertEqual(self.produce_on(connection), 0)
            return "reject the gateway's credentials" in readiness_problems(late)

        wait_until("the nodes reject the expired certificate", late_is_rejected)
        self.assertIn("cluster.cert", readiness_problems(late))
        self.assertEqual((self.produce_on(connection), readiness_problems(early)), (0, ""))
        self.install(renewed, "late")
        wait_until("the gateway is ready again", lambda: not readiness_problems(late))
        self.assertEqual(self.produce_on(self.raw_connection(late, certificate="root")), 0)

    def test_a_gateway_whose_listener_certificate_has_expired_is_not_ready(self):
        gateway = self.extra_gateway({"tls": self.issue("gateway", "brief", "--address", "127.0.0.1", life_s=1)})
        wait_until("the certificate has expired", lambda: "tls.cert" in readiness_problems(gateway))

    def test_a_gateway_whose_user_is_deleted_is_not_ready(self):
        key_file = self.folder / "deleted.key"
        key_file.write_text(self.make_user("deleted", "impersonate user:*", "read,write path:/flotilla.gateways/*")["FLOTILLA_API_KEY"])
        gateway = self.extra_gateway({"cluster": {"api_key_file": key_file}})
        self.assertEqual(readiness_problems(gateway), "")
        self.do("user delete deleted --yes")
        wait_until("the nodes reject the key", lambda: "reject the gateway's credentials" in readiness_problems(gateway))


if __name__ == "__main__":
    main()
