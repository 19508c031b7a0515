"""The commands of deploy/docs/disaster-recovery.md, run by a shell as they stand there, one after the other.

Only addresses and directories are replaced. This test plays sudo, and runs the unit's ExecStart in place of systemd.
"""
import os
import pathlib
import re
import subprocess

from mirror_scene import MirrorScene, RunningCommand, commit, committed
from nodes import cli, wait_until
from scene import main

DEPLOY = pathlib.Path(__file__).resolve().parents[3] / "deploy"
MANUAL = (DEPLOY / "docs/disaster-recovery.md").read_text()
SHELL = """
set -e -o pipefail
flotilla() { "$0" "$@"; }
sudo() { if [ "$1" = -u ]; then HOME=$HOME/$2 "${@:3}"; else "$@"; fi; }
systemctl() { echo "systemctl $*"; }
"""


class MirrorManualTest(MirrorScene):
    def localize(self, text):
        replacements = {
            "east1.example.org:9650": self.east.addresses(),
            "west1.example.org:9650": self.west.addresses(),
            "0.0.0.0:9655": "127.0.0.1:0",
            "/etc/flotilla": str(self.folder),
            "/srv": str(self.folder),
        }
        for old, new in replacements.items():
            text = text.replace(old, new)
        return text

    def follow(self, heading):
        """Runs the section's commands. What they print."""
        script = self.localize("\n".join(self.sections.pop(heading)))
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder)}
        done = subprocess.run(["bash", "-c", SHELL + script, cli()], cwd=self.folder, env=environment, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300)
        self.assertEqual(done.returncode, 0, f"{heading}: {done.stdout}")
        return done.stdout

    def start_unit(self, instance):
        unit = dict(re.findall(r"^(\w+)=(.*)$", (DEPLOY / "systemd/flotilla-mirror@.service").read_text(), re.M))
        name, _, value = pathlib.Path(self.localize(unit["EnvironmentFile"].replace("%i", instance))).read_text().partition("=")
        program, *arguments = unit["ExecStart"].replace(f"${name}", value).split()
        self.assertEqual(program, "/usr/bin/flotilla")
        mirror = RunningCommand(self.folder, arguments, {"HOME": str(self.folder / unit["User"]), "XDG_CONFIG_HOME": ""})
        self.addCleanup(mirror.kill)
        return mirror

    def test_every_command_works(self):
        parts = re.split(r"^## (.*)$", MANUAL, flags=re.M)
        self.sections = {heading: re.findall(r"^    (.*)$", text, re.M) for heading, text in zip(parts[1::2], parts[2::2])}
        self.topic = "orders"
        (self.folder / "flotilla-mirror").mkdir()
        self.source.create_topic("orders", 2, 1)
        self.write(self.source, b"first")
        self.follow("Start a mirror")
        self.assert_equal_sites()

        service = self.start_unit(re.search(r"systemctl enable --now flotilla-mirror@(\w+)", self.follow("Run it as a service"))[1])
        service.wait_for_log("copying topic=orders")
        self.assertEqual(self.follow("Watch it").split()[:8], re.search(r"```\n(.*?)```", MANUAL, re.S)[1].split()[:8])
        documented = set(re.findall(r"`(flotilla_mirror_\w+)`", MANUAL))
        wait_until("the metrics are those of the manual", lambda: {name.partition("{")[0] for name in service.metrics()} == documented)
        self.assertEqual(service.stop(), 0)

        self.assertIn("equal", self.follow("Compare the sites"))
        self.follow("Holes")
        self.write(self.source, b"second")
        commit(self.source, "billing", "orders", 1)
        self.follow("Planned failover")
        self.assert_equal_sites()

        self.write(self.source, b"only at east")
        self.east.nodes[0].kill()
        self.follow("Unplanned failover")
        self.write(self.sink, b"third")
        self.east.heal()
        self.assertIn("offsets 2 to 2", self.follow("Fail back after an unplanned failover"))
        self.assertEqual(self.write(self.source, b"fourth"), 3)
        self.assertEqual(self.source.values("orders"), [b"first", b"second", b"third", b"fourth"])
        self.assertEqual(self.source.values("saved-orders"), [b"first", b"second", b"only at east"])
        self.assertEqual(committed(self.source, "billing")["orders", 0], 1)
        self.assertEqual([heading for heading, commands in self.sections.items() if commands], [])


if __name__ == "__main__":
    main()
