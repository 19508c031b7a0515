#!/usr/bin/python3
"""The manuals: what they tell a newcomer to type works word for word, links lead somewhere, lines fit, no section repeats."""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import unittest

from daemon import Daemon, FLOTILLA

ROOT = pathlib.Path(__file__).resolve().parents[2]
README = (ROOT / "README.md").read_text()


def manuals():
    listed = subprocess.run(["git", "ls-files", "*.md"], cwd=ROOT, check=True, capture_output=True, text=True)
    return [ROOT / name for name in listed.stdout.split()]


def anchors(manual):
    """As GitHub makes them from headings."""
    headings = re.findall(r"^#+ (.*)$", manual.read_text(), re.M)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def repeated_headings(text):
    """The headings that occur twice under one parent, each with the headings above it."""
    path, seen, repeated = [], set(), []
    for heading in re.findall(r"^#+ .*$", re.sub(r"^```.*?^```", "", text, flags=re.S | re.M), re.M):
        path = [parent for parent in path if parent.index(" ") < heading.index(" ")] + [heading.strip()]
        if tuple(path) in seen:
            repeated.append(" > ".join(path))
        seen.add(tuple(path))
    return repeated


def commands_after(text):
    """The indented lines that follow this sentence of README.md."""
    block = README.split(text + "\n\n", 1)[1].split("\n\n", 1)[0]
    return re.sub(r"^    ", "", block, flags=re.M)


def kill_group(leader):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)


class TextTest(unittest.TestCase):
    def test_lines_fit(self):
        for manual in manuals():
            for number, line in enumerate(manual.read_text().splitlines(), 1):
                if not line.startswith("|"):
                    self.assertLessEqual(len(line), 120, f"{manual}:{number}")

    def test_links_lead_somewhere(self):
        for manual in manuals():
            prose = re.sub(r"```.*?```", "", manual.read_text(), flags=re.S)  # a C++ lambda looks like a link
            for target in re.findall(r"\]\((?!https?:)([^)\s]+)\)", prose):
                path, _, anchor = target.partition("#")
                linked = manual.parent / path if path else manual
                self.assertTrue(linked.exists(), f"{manual}: {target}")
                if anchor:
                    self.assertIn(anchor, anchors(linked), f"{manual}: {target}")

    def test_no_heading_occurs_twice_under_one_parent(self):
        for manual in manuals():
            self.assertEqual(repeated_headings(manual.read_text()), [], manual)

    def test_a_heading_may_repeat_only_under_another_parent_or_in_code(self):
        page = "# Page\n## Go\n### Errors\n## Java\n### Errors\n```sh\n# Page\n```\n"
        self.assertEqual(repeated_headings(page), [])
        self.assertEqual(repeated_headings(page + "## Go\n"), ["# Page > ## Go"])

    def test_editors_are_told_the_line_length_of_the_formatter(self):
        formatter, editors = ((ROOT / name).read_text() for name in (".clang-format", ".editorconfig"))
        columns = re.search(r"^ColumnLimit: (\d+)$", formatter, re.M)[1]
        self.assertIn(f"[*.{{cc,h}}]\nmax_line_length = {columns}\n", editors)


class NewcomerTest(unittest.TestCase):
    """Only the address differs from the manual: the port of --dev may be taken here."""

    def setUp(self):
        daemon = self.enterContext(Daemon())
        self.address = f"127.0.0.1:{daemon.client_port}"
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_newcomer_")))
        # In place of the virtual environment, which needs the network: this interpreter, and the package's sources.
        self.environment = {
            **os.environ,
            "FLOTILLA_BROKERS": self.address,
            "PATH": f"{pathlib.Path(FLOTILLA).parent}:{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}",
            "PYTHONPATH": f"{ROOT / 'client/python'}:{os.environ['PYTHONPATH']}",
        }

    def start(self, script):
        """In a process group of its own, which ends with the test."""
        shell = self.enterContext(subprocess.Popen(["bash", "-ec", script], cwd=self.folder, env=self.environment, text=True,
                                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True))
        self.addCleanup(kill_group, shell.pid)
        return shell

    def shell(self, script, status=0):
        shell = self.start(script)
        output = shell.communicate(timeout=90)[0]
        self.assertEqual(shell.returncode, status, output)
        return output

    def save_program(self, page, name):
        program = re.search(r"```python\n(.*?)```", (ROOT / page).read_text(), re.S)[1]
        self.assertIn("127.0.0.1:9650", program)
        (self.folder / name).write_text(program.replace("127.0.0.1:9650", self.address))

    def test_the_first_record(self):
        self.assertIn("hello, world", self.shell(commands_after("In a second terminal, write a record and read it:")))

    def test_two_workers_of_which_one_is_killed(self):
        self.save_program("README.md", "worker.py")
        self.assertIn("jobs/3", self.shell(commands_after("the other takes over after the session timeout:")))
        self.assertEqual(set(self.shell("flotilla --quiet consume jobs --until-end -f %p")), set("0123"))

    def test_raw_stubs(self):
        self.save_program("client/docs/grpc.md", "stubs.py")
        self.shell("flotilla topic create hello")
        self.assertEqual(self.start("python3 stubs.py").stdout.readline(), "hello\n")
        # A refused record is an error in the result. The program prints the broker's message.
        refused = self.shell("sed 's/ProduceItem(/&partition=99, /' stubs.py | python3 -", status=1)
        self.assertIn("99", refused)
        self.assertNotIn("Traceback", refused)

    def test_retention_and_compaction(self):
        commands = re.findall(r"^    (\S.*)$", (ROOT / "client/docs/retention.md").read_text(), re.M)
        self.assertIn("5", self.shell("\n".join(commands)).splitlines())


if __name__ == "__main__":
    unittest.main(verbosity=2)
