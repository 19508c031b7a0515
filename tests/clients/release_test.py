"""deploy/release.sh, and the README's commands that install from its folder."""

import pathlib
import re
import sys
import tarfile
import tempfile

import drivers
from drivers import ROOT, run
from install_test import GO_FRAME, JAVA_FRAME, InstallScene
from scene import main

JAVA_PROJECT = """<project><modelVersion>4.0.0</modelVersion><groupId>shop</groupId><artifactId>shop</artifactId><version>1</version>
<dependencies>%s</dependencies></project>"""


class ReleaseTest(InstallScene):
    @classmethod
    def setUpClass(cls):
        cls.release = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla release ")))
        run(ROOT, "deploy/release.sh", "--output", cls.release)
        cls.version = run(ROOT, "deploy/version.sh").strip()
        super().setUpClass()

    def install(self, what, prepare="true"):
        """Runs the README's command in the test's folder."""
        command = re.search(rf"^\| {what} \| `(.*?)` \|", (ROOT / "README.md").read_text(), re.M)[1]
        run(self.folder, "env", f"R={self.release}", "bash", "-ec", f"{prepare}; {command}")

    def test_every_artifact_has_the_version_and_a_checksum(self):
        checked = {line.removesuffix(": OK") for line in run(self.release, "sha256sum", "-c", "SHA256SUMS").splitlines()}
        self.assertEqual(checked | {"SHA256SUMS"}, {file.name for file in self.release.iterdir()})
        self.assertEqual({name for name in checked if self.version not in name}, {"compose.yaml"})

    def test_each_pattern_of_the_readme_matches_one_file(self):
        patterns = re.findall(r'"\$R"/([^\s)`]+)', (ROOT / "README.md").read_text())
        self.assertGreater(len(patterns), 8)
        for pattern in patterns:
            self.assertEqual(len(list(self.release.glob(pattern))), 1, pattern)

    def test_the_chart_is_that_of_the_clone(self):
        with tarfile.open(self.release / f"flotilla-{self.version}.tgz") as chart:
            packed = {member.name for member in chart if member.isfile()}
        self.assertEqual(packed, {f"flotilla/{name}" for name in run(ROOT / "deploy/helm", "git", "ls-files").split()})

    def test_python(self):
        program = self.program("python", "pip", "main.py")
        self.install("Python client", f"{sys.executable} -m venv venv; . venv/bin/activate")
        self.assert_it_reads_what_it_wrote(self.folder / "venv/bin/python", "-I", "-u", program)

    def test_node(self):
        program = self.program("js", "node", "main.mjs")
        self.install("Node client", "echo {} > package.json")
        self.assert_it_reads_what_it_wrote("node", program)

    def test_java(self):
        program = self.program("java", "java", "Main.java", JAVA_FRAME)
        self.install("Java client")
        dependency = re.search("```xml\n(.*?)```", (ROOT / "client/java/README.md").read_text(), re.S)[1]
        (self.folder / "pom.xml").write_text(JAVA_PROJECT % dependency)
        run(self.folder, "mvn", "--batch-mode", "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies")
        self.assert_it_reads_what_it_wrote("java", "-cp", self.folder / "target/dependency/*", program)

    def test_go(self):
        self.program("go", "go", "main.go", GO_FRAME)
        self.install("Go client", "go mod init shop")
        run(self.folder, "bash", "-ec", "go mod tidy; go build")
        self.assert_it_reads_what_it_wrote(self.folder / "shop")


if __name__ == "__main__":
    drivers.require(["git", "mvn", "javac", "npm"], "the release")
    main()
