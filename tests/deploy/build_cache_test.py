#!/usr/bin/python3
"""Two clones share their objects through ccache, and never share a stale one."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
# A small unit that gets the generated messages only from the precompiled headers.
OBJECT = "server/config/CMakeFiles/flotilla_config.dir/units/flotilla_config_2.cc.o"


class BuildCacheTest(unittest.TestCase):
    def setUp(self):
        self.work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_build_cache_")))

    def run_in(self, clone, *command):
        environment = dict(os.environ, CCACHE_DIR=str(self.work / "cache"), CCACHE_STATSLOG=str(clone / "results"))
        done = subprocess.run(command, cwd=clone, env=environment, text=True, capture_output=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def clone(self, name):
        clone = shutil.copytree(ROOT, self.work / name, ignore=shutil.ignore_patterns("build", ".git", "node_modules", "tests"))
        self.run_in(clone, "cmake", "--preset", "release", "-DBUILD_TESTING=OFF")
        return clone

    def compile(self, clone):
        """Returns what ccache says of the object."""
        self.run_in(clone, "ninja", "-C", "build/release", OBJECT)
        return (clone / "results").read_text().rsplit("#", 1)[1].split()

    def test_another_clone_hits_until_a_precompiled_message_changes(self):
        self.assertIn("cache_miss", self.compile(self.clone("first")))
        second = self.clone("another/depth")
        self.assertIn("direct_cache_hit", self.compile(second))
        with (second / "proto/flotilla/v1/admin.proto").open("a") as proto:
            proto.write("message Added {}\n")
        self.assertIn("cache_miss", self.compile(second))


if __name__ == "__main__":
    unittest.main()
