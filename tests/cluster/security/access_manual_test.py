"""The examples of deploy/docs/security.md, run by a shell as they stand there, one after the other."""
import json
import os
import pathlib
import re
import subprocess

from access_scene import AccessScene
from nodes import cli
from scene import main

MANUAL = pathlib.Path(__file__).resolve().parents[3] / "deploy/docs/security.md"


class AccessManualTest(AccessScene):
    @classmethod
    def begin(cls):
        cls.cluster.start()

    def run_example(self, line, who):
        environment = {"PATH": os.environ["PATH"], "FLOTILLA_PROFILE": "none", "FLOTILLA_BROKERS": self.cluster.addresses(), **who}
        script = f'flotilla() {{ "$0" "$@"; }}\n{line}'
        done = subprocess.run(["sh", "-c", script, cli()], cwd=self.folder, env=environment, capture_output=True, text=True, timeout=90)
        expected = re.search(r"exit code (\d+)", line)
        self.assertEqual(done.returncode, int(expected[1]) if expected else 0, f"{line}: {done.stderr}")

    def test_every_example_works(self):
        admin = self.secured.by_key(json.loads(self.do("cluster init -o json"))["admin_api_key"])
        (self.folder / "bill.password").write_text("correct horse\n")
        examples = re.findall(r"^    (flotilla .*)$", MANUAL.read_text(), re.MULTILINE)
        self.assertGreater(len(examples), 10)
        by_certificate = self.secured.by_certificate("admin")
        for line in examples:
            self.run_example(line, by_certificate if "--certificate-rule" in line else admin)
        self.assertEqual(self.do("auth whoami", by_certificate), "admin\n")


if __name__ == "__main__":
    main()
