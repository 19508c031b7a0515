#!/usr/bin/python3
"""The Kafka gateway as it is shipped: `flotillad --dev --gateway`, the README's kcat, the example configuration, the man page."""
import os
import pathlib
import re
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
import urllib.request

from daemon import Daemon, FLOTILLA, FLOTILLAD, GATEWAY, PATIENCE_S, free_ports
from files_test import DEPLOY, output
from manual_test import commands_after
from processes import spawn

sys.path.append(str(DEPLOY / "man"))

import gateway_help  # noqa: E402
import make  # noqa: E402


class DevNode:
    """`flotillad --dev --gateway` on free ports, with its temporary files in `directory`."""

    def __init__(self, directory, *arguments, program=FLOTILLAD, port=None):
        self.directory = directory
        node_port, free_port = free_ports(2)
        self.address = f"127.0.0.1:{node_port}"
        self.port = free_port if port is None else port
        listeners = {"FLOTILLA_LISTEN__CLIENT": self.address} | {f"FLOTILLA_LISTEN__{name}": "127.0.0.1:0" for name in ("PEER", "HTTP")}
        self._log = directory / "log"
        if self.port != 0:  # or it would take port 9653
            arguments = ("--gateway-set", "http.listen=127.0.0.1:0", *arguments)
        with open(self._log, "w") as log:
            self.process = spawn(
                [program, "--dev", "--gateway", "--gateway-port", str(self.port), *arguments],
                env={**os.environ, **listeners, "TMPDIR": str(directory)}, stdout=subprocess.PIPE, stderr=log, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()

    def log(self):
        return self._log.read_text()

    def wait_until_ready(self):
        """The Kafka address that it prints."""
        for line in self.process.stdout:
            if found := re.fullmatch(r"  Kafka clients at (\S+)\n", line):
                return found[1]
        raise AssertionError(f"flotillad exited before it was ready:\n{self.log()}")

    def gateway_pidfd(self):
        return os.pidfd_open(int(output("pgrep", "--parent", self.process.pid, "flotilla")))  # a sanitizer's symbolizer is a child too

    def wait(self):
        """The exit code."""
        return self.process.wait(timeout=PATIENCE_S)

    def data_directories(self):
        return list(self.directory.glob("flotilla-dev-*"))


class DevGatewayTest(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_dev_gateway_")))

    def start(self, *arguments, **options):
        return self.enterContext(DevNode(self.directory, *arguments, **options))

    def start_and_find_gateway(self):
        node = self.start()
        self.assertEqual(node.wait_until_ready(), f"127.0.0.1:{node.port}")
        gateway = node.gateway_pidfd()
        self.addCleanup(os.close, gateway)
        return node, gateway

    def assert_exits(self, pidfd, timeout_s):
        self.assertTrue(select.select([pidfd], [], [], timeout_s)[0], "the gateway is still running")

    def test_the_commands_of_the_readme_work(self):
        node = self.start("--gateway-set", "kafka.broker_id=7", port=0)
        kafka_address = node.wait_until_ready()
        script = commands_after("In a second terminal, write a record and read it:") + "\n"
        script += commands_after("Kafka's clients use the same topics, on port 9092:").replace("127.0.0.1:9092", kafka_address)
        self.assertEqual(script.count("kcat "), script.count(f"kcat -b {kafka_address} "))
        environment = {**os.environ, "FLOTILLA_BROKERS": node.address, "PATH": f"{pathlib.Path(FLOTILLA).parent}:{os.environ['PATH']}"}
        printed = output("bash", "-ec", script, cwd=self.directory, env=environment, timeout=2 * PATIENCE_S).splitlines()
        self.assertEqual((printed.count("hello, world"), printed.count("hello from Kafka")), (2, 1), printed)
        self.assertIn(f"broker 7 at {kafka_address}", output("kcat", "-b", kafka_address, "-L", timeout=PATIENCE_S))

    def test_it_prints_the_address_of_the_console_which_also_serves_the_schema_registry(self):
        node = self.start(port=0)
        node.wait_until_ready()
        console = re.fullmatch(r"  console: (http://127\.0\.0\.1:\d+/)\n", node.process.stdout.readline())[1]
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(console, timeout=PATIENCE_S) as page:
            self.assertEqual(page.headers.get_content_type(), "text/html")
        request = urllib.request.Request(f"{console}subjects/a/versions", rb'{"schema": "\"long\""}', {"Content-Type": "application/json"})
        with opener.open(request, timeout=PATIENCE_S) as response:
            self.assertRegex(response.read(), rb'"id":1\b')

    def test_sigterm_stops_the_gateway_before_the_node(self):
        node, gateway = self.start_and_find_gateway()
        self.assertTrue(node.data_directories())
        node.process.terminate()
        self.assertEqual(node.wait(), 0, node.log())
        self.assert_exits(gateway, timeout_s=0)
        self.assertNotIn("cannot deregister", node.log())
        self.assertEqual(node.data_directories(), [])

    def test_the_gateway_exits_when_the_node_is_killed(self):
        node, gateway = self.start_and_find_gateway()
        node.process.kill()
        self.assert_exits(gateway, PATIENCE_S)

    def test_the_node_stops_when_the_gateway_is_killed(self):
        node, gateway = self.start_and_find_gateway()
        signal.pidfd_send_signal(gateway, signal.SIGKILL)
        self.assertEqual(node.wait(), 1)
        self.assertIn("flotilla-gateway was killed by signal 9", node.log())

    def test_a_port_in_use_is_reported_with_the_option_that_changes_it(self):
        port = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        node = self.start(port=port)
        self.assertEqual(node.wait(), 1)
        self.assertIn(f"cannot listen on 127.0.0.1:{port}", node.log())
        self.assertIn("--gateway-port", node.log().splitlines()[-1])
        self.assertEqual(node.data_directories(), [])

    def test_a_missing_program_is_reported(self):
        node = self.start(program=shutil.copy(FLOTILLAD, self.directory))
        self.assertEqual(node.wait(), 1)
        self.assertIn(f"--gateway needs {self.directory.resolve()}/flotilla-gateway, which is missing", node.log())

    def test_the_option_needs_dev(self):
        done = subprocess.run([FLOTILLAD, "--config", self.directory / "none.yaml", "--gateway"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 64)
        self.assertIn("--dev", done.stderr)


class SystemdTest(unittest.TestCase):
    def test_the_gateway_notifies_readiness_and_feeds_the_watchdog(self):
        daemon = self.enterContext(Daemon())
        systemd = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        systemd.bind(str(daemon.directory / "gateway-notify"))
        systemd.settimeout(PATIENCE_S)
        gateway = self.enterContext(subprocess.Popen(
            [GATEWAY, "--brokers", f"127.0.0.1:{daemon.client_port}", "--kafka", "127.0.0.1:0"],
            env={**os.environ, "NOTIFY_SOCKET": systemd.getsockname(), "WATCHDOG_USEC": "600000"}))
        self.addCleanup(gateway.kill)
        for message in (b"READY=1", b"WATCHDOG=1"):
            while systemd.recv(4096) != message:
                pass
        gateway.terminate()
        self.assertEqual(gateway.wait(timeout=PATIENCE_S), 0)


class GatewayFilesTest(unittest.TestCase):
    def setUp(self):
        self.defaults = {setting.name: setting.default for setting in gateway_help.read(GATEWAY).settings}

    def test_the_example_configuration_is_valid(self):
        output(GATEWAY, "--check-config", "--config", DEPLOY / "gateway.yaml")

    def test_the_commented_keys_of_the_example_show_the_defaults(self):
        sections = re.findall(r"^(\w+):\n((?: .*\n)+)", (DEPLOY / "gateway.yaml").read_text(), re.M)
        commented = {f"{name}.{key}": value for name, body in sections for key, value in re.findall(r"^  #(\w+): (.*)$", body, re.M)}
        self.assertTrue(commented)
        self.assertEqual(commented, {name: self.defaults.get(name) for name in commented})

    def test_the_man_page_has_every_setting(self):
        names = re.findall(r'^ +\{"(\w+\.\w+)",', (DEPLOY.parent / "client/gateway/config_schema.cc").read_text(), re.M)
        self.assertEqual(list(self.defaults), names)
        page = make.gateway_page(GATEWAY)
        for name in [*names, r"\-\-check\-config"]:
            self.assertIn(f".B {name}", page)


if __name__ == "__main__":
    unittest.main(verbosity=2)
