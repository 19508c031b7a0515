"""Each package installs outside the checkout, from a built package and from a git address, and runs the program of
client/docs/installing.md as it stands there. drivers.py has the other two ways: Python from git, and Node from a tarball."""

import importlib.metadata
import pathlib
import re
import shutil
import sys
import tempfile

import drivers
from drivers import Driver, run
from scene import ClusterTest, main

GO_FRAME = """package main
import ("context"; "fmt"; "flotilla.internal/flotilla")
var ctx = context.Background()
func check(err error) { if err != nil { panic(err) } }
func must[T any](value T, err error) T { check(err); return value }
func main() { %s }
"""
JAVA_FRAME = "import flotilla.client.*; class Main { public static void main(String[] words) { %s } }"


class InstallScene(ClusterTest):
    NODES = 1

    def program(self, fence, language, file, frame="%s"):
        """Writes the manual's program into a folder of its own, with this test's node and topic."""
        if lacking := drivers.missing(["git", *drivers.TOOLS[language]]):
            self.skipTest(f"{', '.join(lacking)} is not installed")
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_manual_")))
        text = re.search(f"```{fence}\n(.*?)```", (drivers.ROOT / "client/docs/installing.md").read_text(), re.S)[1]
        self.assertIn("127.0.0.1:9650", text)
        text = text.replace("127.0.0.1:9650", self.cluster.addresses())
        text = re.sub('"orders"|"billing"', f'"{self.create_topic(replication_factor=1)}"', text)
        (self.folder / file).write_text(frame % text)
        return self.folder / file

    def assert_it_reads_what_it_wrote(self, *command):
        self.enterContext(Driver(command)).expect("two apples")


class InstallTest(InstallScene):
    def repository(self, package):
        source = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="flotilla_git_"))) / "flotilla"
        drivers.copy_sources(package, source)
        drivers.commit(source)
        return source

    def clone(self, package):
        """npm and Maven take no subfolder of a git address."""
        run(self.folder, "git", "clone", "--quiet", self.repository(package).as_uri(), "clone")
        return self.folder / "clone"

    def test_python_from_a_wheel(self):
        program = self.program("python", "pip", "main.py")
        pip = [sys.executable, "-m", "pip"]
        run(self.folder, *pip, "wheel", "--no-index", "--no-deps", "--no-build-isolation", self.repository("python") / "client/python")
        run(self.folder, *pip, "install", "--no-index", "--no-deps", "--target", ".", *self.folder.glob("*.whl"))
        self.assert_it_reads_what_it_wrote(sys.executable, "-u", program)

    def test_python_with_the_oldest_libraries_that_the_package_allows(self):
        program = self.program("python", "pip", "main.py")
        (metadata,) = drivers.installed("python").glob("venv/lib/*/site-packages/flotilla_client-*.dist-info")
        oldest = [text.replace(">=", "==") for text in importlib.metadata.Distribution.at(metadata).requires]
        python = drivers.installed("python") / "venv/bin/python"
        run(self.folder, python, "-m", "pip", "install", "--target", ".", *oldest)
        shutil.copytree(metadata.parent / "flotilla", self.folder / "flotilla")
        self.assert_it_reads_what_it_wrote(python, "-S", "-u", program)

    def test_node_as_a_bundle_beside_another_grpc_and_without_opentelemetry(self):
        program = self.program("js", "node", "main.mjs")
        program.write_text('import "@grpc/grpc-js";\n' + program.read_text())
        (self.folder / "package.json").write_text("{}")
        packages = [*drivers.installed("node").glob("*.tgz"), "@grpc/grpc-js@1.10", "esbuild@0.28"]
        run(self.folder, "npm", "install", "--no-audit", "--ignore-scripts", *packages)
        banner = "--banner:js=import { createRequire } from 'module'; const require = createRequire(import.meta.url);"
        options = ["--bundle", "--platform=node", "--format=esm", "--outfile=bundle.mjs", banner]
        run(self.folder, "node_modules/.bin/esbuild", program, *options)
        shutil.rmtree(self.folder / "node_modules")
        self.assert_it_reads_what_it_wrote("node", self.folder / "bundle.mjs")

    def test_node_from_a_git_address(self):
        program = self.program("js", "node", "main.mjs")
        package = self.clone("node") / "client/node"
        install = ["npm", "install", "--no-audit", "--prefer-offline", "--ignore-scripts"]
        run(package, *install)
        run(package, "npm", "pack", "--pack-destination", self.folder)
        shutil.rmtree(package)
        (self.folder / "package.json").write_text("{}")
        run(self.folder, *install, *self.folder.glob("*.tgz"))
        self.assert_it_reads_what_it_wrote("node", program)

    def test_java_from_a_git_address(self):
        program = self.program("java", "java", "Main.java", JAVA_FRAME)
        package = self.clone("java") / "client/java"
        run(package, "mvn", "--batch-mode", "--quiet", "package")
        libraries = [jar for jar in drivers.installed("java").glob("jars/dependency/*.jar") if not jar.name.startswith("flotilla")]
        self.assert_it_reads_what_it_wrote("java", "-cp", ":".join(map(str, [*package.glob("target/*.jar"), *libraries])), program)

    def test_java_from_the_local_maven_repository(self):
        program = self.program("java", "java", "Main.java", JAVA_FRAME)
        self.assert_it_reads_what_it_wrote("java", "-cp", drivers.installed("java") / "jars/dependency/*", program)

    def test_go_from_an_archive_of_the_module(self):
        self.program("go", "go", "main.go", GO_FRAME)
        run(self.repository("go"), "git", "archive", "--output", self.folder / "module.zip", "main:client/go")
        shutil.unpack_archive(self.folder / "module.zip", self.folder / "module")
        self.assert_it_reads_what_it_wrote(drivers.build_go(self.folder, self.folder / "module"))

    def test_go_from_a_git_address(self):
        self.program("go", "go", "main.go", GO_FRAME)
        # git takes the server's address for the local repository, and may use no other protocol.
        settings = self.folder / "gitconfig"
        settings.write_text(f'[url "{self.repository("go").as_uri()}"]\ninsteadOf = https://git.example.org/team/flotilla\n')
        # Without GOINSECURE, go finds https missing in GIT_ALLOW_PROTOCOL and does not run git at all.
        private = ["GOPRIVATE=git.example.org", "GOINSECURE=git.example.org"]
        go = ["env", f"GIT_CONFIG_GLOBAL={settings}", "GIT_ALLOW_PROTOCOL=file", *private, "go"]
        run(self.folder, *go, "mod", "init", "shop")
        run(self.folder, *go, "mod", "edit", "-replace", "flotilla.internal/flotilla=git.example.org/team/flotilla.git/client/go@main")
        run(self.folder, *go, "mod", "tidy")
        run(self.folder, *go, "build")
        self.assert_it_reads_what_it_wrote(self.folder / "shop")


if __name__ == "__main__":
    main()
