#!/usr/bin/python3
"""What flotillad and those who start and watch it say to each other."""
import json
import os
import pty
import re
import signal
import subprocess
import tempfile
import time
import unittest

import grpc

from daemon import FLOTILLA, FLOTILLAD, PATIENCE_S, Daemon


class NotifyTest(unittest.TestCase):
    def test_it_is_ready_when_it_can_be_used_and_says_how_it_ends(self):
        with Daemon() as daemon:
            self.assertIn("STATUS=starting: reading the store", "\n".join(daemon.heard))
            self.assertTrue(any(message.startswith("EXTEND_TIMEOUT_USEC=") for message in daemon.heard))
            daemon.wait_to_hear("STATUS=joined")
            daemon.use()
            daemon.process.send_signal(signal.SIGTERM)
            daemon.wait_to_hear("STOPPING=1")
            self.assertEqual(daemon.process.wait(timeout=PATIENCE_S), 0)
            self.assertNotIn("WATCHDOG=1", daemon.heard)  # nobody asked for it

    def test_the_watchdog_is_fed_in_time(self):
        with Daemon(watchdog_s=3) as daemon:
            daemon.wait_to_hear("WATCHDOG=1")
            for _ in range(3):
                begin = time.monotonic()
                daemon.wait_to_hear("WATCHDOG=1")
                self.assertLess(time.monotonic() - begin, 3)

    def test_a_configuration_that_is_wrong_changes_nothing_and_everybody_can_see_it(self):
        with Daemon() as daemon:
            self.assertEqual(daemon.metric("flotilla_config_reload_success"), 1)
            daemon.configure({"log": {"level": "loud"}})
            daemon.process.send_signal(signal.SIGHUP)
            daemon.wait_to_hear("not reloaded")
            self.assertEqual(daemon.metric("flotilla_config_reload_success"), 0)
            self.assertIn("reload_refused", daemon.log())
            self.assertIn("log.level", daemon.log())

            daemon.configure({"limits": {"max_streams": 77}, "log": {"level": None, "verbosity": 1}})
            daemon.process.send_signal(signal.SIGHUP)
            daemon.wait_to_hear("restart to apply limits.max_streams")
            self.assertEqual(daemon.metric("flotilla_config_reload_success"), 1)


class HealthTest(unittest.TestCase):
    def test_a_tool_that_knows_nothing_can_ask_how_a_node_is(self):
        with Daemon() as daemon:
            daemon.wait_to_hear("STATUS=joined")
            deadline = time.monotonic() + PATIENCE_S
            answer = None
            while answer != {"status": "SERVING"}:
                self.assertLess(time.monotonic(), deadline, answer)
                answer = json.loads(daemon.flotilla("call", "grpc.health.v1.Health/Check"))
            listed = daemon.flotilla("call", "--list").split()
            for method in ("grpc.health.v1.Health/Watch", "grpc.reflection.v1.ServerReflection/ServerReflectionInfo"):
                self.assertIn(method, listed)

    def test_it_tells_how_many_connections_it_has_room_for(self):
        with Daemon(environment={"FLOTILLA_LIMITS__MAX_CONNECTIONS": "321"}) as daemon:
            info = json.loads(daemon.flotilla("call", "flotilla.v1.ClusterService/GetServerInfo"))
            self.assertEqual(info["limits"]["connections_max"], 321)

    def test_a_thousand_who_watch_do_not_hold_up_a_planned_stop(self):
        with Daemon() as daemon, grpc.insecure_channel(f"127.0.0.1:{daemon.client_port}") as channel:
            watch = channel.unary_stream("/grpc.health.v1.Health/Watch")
            watches = [watch(b"", timeout=2 * PATIENCE_S) for _ in range(1000)]
            for one in watches:
                next(one)
            self.assertEqual(daemon.metric("flotilla_client_streams"), 1000)
            begin = time.monotonic()
            daemon.process.send_signal(signal.SIGTERM)
            self.assertEqual(daemon.process.wait(timeout=PATIENCE_S), 0)
            self.assertLess(time.monotonic() - begin, 5)
            with self.assertRaises(grpc.RpcError) as end:
                list(watches[-1])
            self.assertEqual(end.exception.code(), grpc.StatusCode.UNAVAILABLE)


class FailureTest(unittest.TestCase):
    def test_a_node_tells_what_it_died_of_after_its_next_start(self):
        with tempfile.NamedTemporaryFile("w") as disk:
            environment = {"LD_PRELOAD": os.environ["FLOTILLA_SLOW_DISK_LIBRARY"], "FLOTILLA_SLOW_DISK": disk.name}
            with Daemon(environment=environment) as daemon:
                daemon.use()
                self.assertEqual(daemon.metric('flotilla_last_failure_timestamp_seconds{reason=""}'), 0)
                disk.write("-1")
                disk.flush()
                write = [FLOTILLA, "-b", f"127.0.0.1:{daemon.client_port}", "--timeout", "2s", "produce", "used"]
                self.assertNotEqual(subprocess.run(write, input=b"x\n", capture_output=True).returncode, 0)
                self.assertEqual(daemon.process.wait(timeout=PATIENCE_S), 1)
                disk.truncate(0)
                daemon.start()
                daemon.wait_to_hear("READY=1")
                failed_at = daemon.metric('flotilla_last_failure_timestamp_seconds{reason="STORAGE_FAILED"}')
                self.assertLess(abs(time.time() - failed_at), PATIENCE_S)
                self.assertIn("last_failure", daemon.log())


class DevTest(unittest.TestCase):
    def test_it_shows_commands_that_work_and_ends_with_its_terminal(self):
        here, there = pty.openpty()
        process = subprocess.Popen(
            # The terminal is its own, as that of a shell would be.
            ["env", "--default-signal=HUP", "setsid", "--ctty", "--wait", FLOTILLAD, "--dev", "--dev-port", "0"],
            stdin=there,
            stdout=there,
            stderr=subprocess.DEVNULL,
        )
        os.close(there)
        try:
            shown = ""
            while "consume hello" not in shown:
                shown += os.read(here, 4096).decode()
            directory = re.search(r"data in (\S+),", shown)[1]
            commands = re.findall(r"^  (.*flotilla -b .*?)\r?$", shown, re.M)
            self.assertEqual(len(commands), 3, shown)
            self.assertNotRegex(shown, r":965\d\b")
            environment = {**os.environ, "PATH": f"{os.path.dirname(FLOTILLA)}:{os.environ['PATH']}"}
            said = [subprocess.check_output(command, shell=True, text=True, env=environment) for command in commands]
            self.assertIn("hello, world", said[-1])
            self.assertTrue(os.path.isdir(directory))
        finally:
            os.close(here)
        self.assertEqual(process.wait(timeout=PATIENCE_S), 0)
        self.assertFalse(os.path.exists(directory))


if __name__ == "__main__":
    unittest.main(verbosity=2)
