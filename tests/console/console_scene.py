"""A cluster, a gateway and a browser, shared by the tests of a class. Import this module first."""
import json
import pathlib
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "cluster"))

from browser import Browser  # noqa: E402
from gateway_scene import GatewayScene, SecuredGatewayScene  # noqa: E402
from http_api_test import HTTP, HttpCalls, port_of  # noqa: E402
from nodes import PATIENCE_S, wait_until  # noqa: E402

PRINTED_PAGE_CHARACTERS = 2000


class _Console(HttpCalls):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.downloads = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_console_")))
        cls.browser = Browser(cls.downloads)
        cls.addClassCleanup(cls.browser.close)

    def setUp(self):
        self.topic = self._testMethodName.removeprefix("test_")[:40]

    def tearDown(self):
        print(f"\n--- the page at the end of {self.id()}\n{self.browser.text()[:PRINTED_PAGE_CHARACTERS]}")
        self.assertEqual(self.browser.errors(), [])
        super().tearDown()

    def address(self, gateway=None):
        return f"http://127.0.0.1:{port_of(gateway or self.gateway)}/"

    def open(self, route="", gateway=None):
        self.browser.open(f"{self.address(gateway)}#/{route}")
        return self.browser

    def produce(self, *records, topic=None):
        """Each record is a line of `produce --jsonl`, or a string for its value."""
        lines = "\n".join(json.dumps({"value": record} if isinstance(record, str) else record) for record in records)
        self.ok(self.request("POST", f"/topics/{topic or self.topic}/records", lines, {"Content-Type": "application/x-ndjson"}))

    def run_shown_command(self, part, shell="sh"):
        """Copies the shown command, which must contain `part`, and runs it."""
        self.browser.clipboard()
        self.browser.click("Copy command")
        wait_until("the command is in the clipboard", lambda: part in self.browser.clipboard())
        function = f'flotilla() {{ "$FLOTILLA" --profile none -b {self.cluster.addresses()} "$@"; }}'
        subprocess.run([shell, "-c", f"{function}; {self.browser.clipboard()}"], check=True, timeout=PATIENCE_S)

    def stored(self):
        return [json.loads(line) for line in self.flotilla("consume", self.topic, "--until-end", "--json").splitlines()]

    def commit(self, group, offset, topic=None):
        offsets = [{"topic": {"name": topic or self.topic}, "offset": offset}]
        self.ok(self.call("GroupService/CommitOffsets", {"group": group, "offsets": offsets}))

    def committed(self, group):
        return [int(row["offset"]) for row in self.ok(self.call("GroupService/GetGroup", {"group": group}))["partitions"]]


class ConsoleScene(_Console, GatewayScene):
    GATEWAY_SETTINGS = HTTP


class SecuredConsoleScene(_Console, SecuredGatewayScene):
    """Permissions are on. The browser reaches the gateway in plain text, as behind a proxy that ends TLS."""

    GATEWAY_SETTINGS = {**HTTP, "tls": dict.fromkeys(("ca", "cert", "key", "client_auth"))}
