"""Gateways for an engine that runs on the JVM: its jars, its processes, and the commands of the manual."""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "cluster"))

import scene  # noqa: E402
from gateway_scene import PRINTED_LOG_LINES, GatewayScene  # noqa: E402
from nodes import cli  # noqa: E402
from ports import free_ports  # noqa: E402

SKIPPED = 77
# A JVM on a loaded machine.
ENGINE_TIMEOUT_S = 240
JVM_OPTIONS = "-Xmx768m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dlog4j2.level=INFO"


def download_jars(profile, folder, *more_options):
    options = ["--batch-mode", "--quiet", "--file", HERE / "pom.xml", "--activate-profiles", profile, *more_options]
    subprocess.run(["mvn", *options, "dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={folder}"], check=True,
                   stdout=sys.stderr)  # even a quiet Maven prints color codes, which would precede a benchmark's table


def free_address():
    return f"127.0.0.1:{free_ports(1)[0]}"


def manual_section(page, title):
    return (HERE.parents[1] / "client/docs" / page).read_text().split(f"\n## {title}")[1].split("\n## ")[0]


def code_blocks(text):
    return "\n".join(re.findall(r"^    (.*)$", text, re.M))


class EngineProcess:
    """A process and its children. Their output is appended to `engine.log` in `folder`."""

    def __init__(self, command, folder, environment=None):
        self._log_file = folder / "engine.log"
        with open(self._log_file, "ab") as log:
            self._process = subprocess.Popen(
                command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def stop(self):
        self._process.terminate()
        self._process.wait(timeout=ENGINE_TIMEOUT_S)

    def kill(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()

    def wait_for_success(self):
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(timeout=ENGINE_TIMEOUT_S)
        assert self._process.returncode == 0, f"the exit code is {self._process.returncode}\n{self._log_tail()}"

    def wait_until(self, what, holds):
        """An OSError in `holds`, such as a failed request, counts as not yet. Fails with the end of the log."""
        deadline = time.monotonic() + ENGINE_TIMEOUT_S
        error = None
        while self._process.poll() is None and time.monotonic() < deadline:
            try:
                if holds():
                    return
            except OSError as raised:
                error = raised
            time.sleep(0.5)
        state = "timed out" if self._process.returncode is None else f"the engine exited with {self._process.returncode}"
        raise AssertionError(f"waiting until {what}: {state}; last error: {error}\n{self._log_tail()}")

    def _log_tail(self):
        return "\n".join(self._log_file.read_text(errors="replace").splitlines()[-PRINTED_LOG_LINES:])


class EngineScene(GatewayScene):
    """`self.folder` is laid out as a Kafka installation, with its jars in libs/. `self.work` is an empty directory for one test."""

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_engine_")))
        super().setUpClass()

    def setUp(self):
        super().setUp()
        self.work = pathlib.Path(tempfile.mkdtemp(dir=self.folder))

    def start_process(self, command, environment=None):
        process = EngineProcess(command, self.work, environment)
        self.addCleanup(process.kill)
        return process

    def run_script(self, script):
        """Runs commands of the manual, which must succeed."""
        environment = {**os.environ, "KAFKA_HOME": str(self.folder), "FLOTILLA_BROKERS": self.cluster.addresses(),
                       "PATH": f"{pathlib.Path(cli()).parent}:{os.environ['PATH']}", "JAVA_TOOL_OPTIONS": JVM_OPTIONS}
        shell = self.start_process(["bash", "-ec", script + "\nwait"], environment)
        shell.wait_for_success()


def require_tools(*more_tools):
    for tool in ("java", "mvn", *more_tools):
        if shutil.which(tool) is None:
            print(f"skipped {pathlib.Path(sys.argv[0]).name}: {tool} is not installed")
            sys.exit(SKIPPED)


def main(*more_tools):
    require_tools(*more_tools)
    scene.main()
