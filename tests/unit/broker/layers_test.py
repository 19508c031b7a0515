"""The folders of server/broker depend one way."""
import pathlib
import re
import unittest

BROKER = pathlib.Path(__file__).resolve().parents[3] / "server/broker"

# From the bottom up. A folder includes only from itself and from those before it. "." is server/broker itself.
LAYERS = [".", "replicas", "messages", "routing", "data", "service", "disk", "tier", "cluster", "coordinators", "access", "calls",
          "groups", "locks", "transactions", "queues", "wiring"]


def layer_of(path):
    return path.split("/")[0] if "/" in path else "."


def upward_includes(path, text):
    included = re.findall(r'^\s*#\s*include\s*["<]server/broker/([^">]+)', text, re.MULTILINE)
    return [f"{path} includes {header}" for header in included if LAYERS.index(layer_of(header)) > LAYERS.index(layer_of(path))]


class LayersTest(unittest.TestCase):
    def setUp(self):
        self.sources = {path.relative_to(BROKER).as_posix(): path for path in BROKER.rglob("*") if path.suffix in (".h", ".cc")}

    def test_every_folder_has_a_layer(self):
        self.assertEqual({layer_of(name) for name in self.sources}, set(LAYERS))

    def test_no_include_points_up(self):
        self.assertEqual([found for name, path in self.sources.items() for found in upward_includes(name, path.read_text())], [])

    def test_queues_and_locks_include_nothing_of_groups(self):
        for name, path in self.sources.items():
            if layer_of(name) in ("queues", "locks"):
                self.assertNotIn('#include "server/broker/groups/', path.read_text(), name)

    def test_an_upward_include_is_found(self):
        text = '#include "server/broker/limits.h"\n#include "server/broker/wiring/member.h"\n'
        self.assertEqual(upward_includes("data/dispatcher.h", text), ["data/dispatcher.h includes wiring/member.h"])


if __name__ == "__main__":
    unittest.main()
