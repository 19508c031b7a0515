#!/usr/bin/python3
"""The manuals: what README.md tells a newcomer to type works word for word, links lead somewhere, lines fit."""
import os
import pathlib
import re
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


def commands_after(text):
    """The indented lines that follow this sentence of README.md."""
    block = README.split(text + "\n\n", 1)[1].split("\n\n", 1)[0]
    return re.sub(r"^    ", "", block, flags=re.M)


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

    def test_editors_are_told_the_line_length_of_the_formatter(self):
        formatter, editors = ((ROOT / name).read_text() for name in (".clang-format", ".editorconfig"))
        columns = re.search(r"^ColumnLimit: (\d+)$", formatter, re.M)[1]
        self.assertIn(f"[*.{{cc,h}}]\nmax_line_length = {columns}\n", editors)


class NewcomerTest(unittest.TestCase):
    def test_the_first_record(self):
        """Only the address is another one: the port of --dev may be taken here."""
        with Daemon() as daemon:
            address = f"127.0.0.1:{daemon.client_port}"
            path = f"{pathlib.Path(FLOTILLA).parent}:{os.environ['PATH']}"
            environment = {**os.environ, "FLOTILLA_BROKERS": address, "PATH": path}
            typed = commands_after("In a second terminal, write a record and read it:")
            typed = typed.replace("$PWD/build", "/nowhere")
            told = subprocess.run(["bash", "-ec", typed], env=environment, capture_output=True, text=True, timeout=60)
            self.assertEqual(told.returncode, 0, told.stderr)
            self.assertIn("hello, world", told.stdout)

            program = re.search(r"```python\n(.*?)```", README, re.S)[1]
            self.assertIn("127.0.0.1:9650", program)
            program = program.replace("127.0.0.1:9650", address)
            told = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=60)
            self.assertEqual(told.returncode, 0, told.stderr)
            self.assertRegex(told.stdout, r"^partition \d+ offset \d+\n$")
            # A record that is refused is an error in the result: the program says so, in the broker's words.
            program = program.replace("ProduceItem(", "ProduceItem(partition=99, ")
            refused = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=60)
            self.assertEqual(refused.returncode, 1)
            self.assertIn("99", refused.stderr)
            self.assertNotIn("Traceback", refused.stderr)

    def test_two_workers_of_which_one_is_killed(self):
        with Daemon() as daemon, tempfile.TemporaryDirectory(prefix="flotilla_workers_") as directory:
            address = f"127.0.0.1:{daemon.client_port}"
            (program,) = [text for text in re.findall(r"```python\n(.*?)```", README, re.S) if "PollRequest" in text]
            self.assertIn("127.0.0.1:9650", program)
            (pathlib.Path(directory) / "worker.py").write_text(program.replace("127.0.0.1:9650", address))
            path = f"{pathlib.Path(FLOTILLA).parent}:{os.environ['PATH']}"
            environment = {**os.environ, "FLOTILLA_BROKERS": address, "PATH": path}
            typed = commands_after("Two of them share a topic, and one is killed:")
            told = subprocess.run(["bash", "-c", typed], cwd=directory, env=environment, capture_output=True, text=True, timeout=90)
            self.assertEqual(told.returncode, 0, told.stderr)
            self.assertEqual(told.stdout.splitlines()[-1].strip(), "1000", told.stdout + told.stderr)
            self.assertIn("jobs/3", told.stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
