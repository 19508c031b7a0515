"""What only the Java package has. Each scene of Scenes.java runs in a JVM of its own. Exit status 77: Java is missing."""

import pathlib
import re
import socket
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))

import drivers  # noqa: E402
from nodes import Cluster  # noqa: E402
from proxy import Proxy  # noqa: E402
from scene import ClusterTest, main  # noqa: E402

SCENES = re.findall(r"^  void (\w+)\(\)", (drivers.HERE / "java/src/main/java/Scenes.java").read_text(), re.M)
WITHOUT_ZSTD = "aMissingCodecNamesItsLibrary"


class JavaTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        """The node advertises a closed port, so that no client finds a way around a proxy."""
        closed = cls.enterClassContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        cls.cluster = cls.enterClassContext(Cluster(1, settings={"listen": {"advertise_client": "%s:%d" % closed.getsockname()}}))

    def test_a_batch_is_written_although_its_upload_takes_20_seconds(self):
        self.create_topic(replication_factor=1)
        proxy = self.enterContext(Proxy(self.cluster.addresses(), upload_bytes_per_s=50_000))
        producer = self.enterContext(drivers.Driver(drivers.command_of("java"), "send", proxy.address, self.topic, 1_000_000))
        self.assertEqual(producer.hear(timeout_s=150), "written")

    def test_scenes(self):
        self.assertIn(WITHOUT_ZSTD, SCENES)
        for name in SCENES:
            jars = ["driver-jar-with-dependencies.jar"] if name == WITHOUT_ZSTD else ["driver.jar", "dependency/*"]
            command = [*drivers.command_of("java", java_jars=jars)[:-1], "Scenes"]
            with self.subTest(name), drivers.Driver(command, self.cluster.addresses(), name) as scene:
                scene.finish()


if __name__ == "__main__":
    if lacking := drivers.missing(drivers.TOOLS["java"]):
        print(f"skipped: {', '.join(lacking)} is not installed")
        sys.exit(drivers.SKIPPED)
    main()
