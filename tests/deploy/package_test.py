#!/usr/bin/python3
"""The package flotilla-dev and the container image, unpacked and used outside the checkout."""
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import tarfile
import tempfile
import unittest

from daemon import Daemon, FLOTILLA, PATIENCE_S
from files_test import DEPLOY, output

TEMPORARY = tempfile.TemporaryDirectory(prefix="flotilla_package_")
WORK = pathlib.Path(TEMPORARY.name)

PRODUCER = """
#include "client/cpp/producer.h"
extern "C" int Produce(const char* address) {
  flotilla::client::Client client({.brokers = {address}});
  auto producer = flotilla::client::Producer::Open(client, {.topic = "hello"});
  return producer.ok() && (*producer)->Send({.value = "from outside"}).ok() && (*producer)->Close().ok() ? 0 : 1;
}
"""
MAIN = "int main(int, char** argv) { return Produce(argv[1]); }\n"
PLUGIN_HOST = """
#include <dlfcn.h>
#include "flotilla/v1/records.pb.h"
int main(int, char** argv) {
  flotilla::v1::RecordSet::descriptor();
  return reinterpret_cast<int (*)(const char*)>(dlsym(dlopen("./libplugin.so", RTLD_NOW), "Produce"))(argv[1]);
}
"""
PROJECT = """
cmake_minimum_required(VERSION 3.16)
project(app CXX)
find_package(flotilla 0.1 REQUIRED) # as programs that were written against that version ask
add_library(plugin MODULE plugin.cc)
target_link_libraries(plugin PRIVATE flotilla::client)
add_executable(app app.cc google/rpc/status.pb.cc)
target_include_directories(app PRIVATE .)
target_link_libraries(app PRIVATE flotilla::protos)
"""


def setUpModule():
    unittest.addModuleCleanup(TEMPORARY.cleanup)
    output(DEPLOY / "package.sh", "--output", WORK)


class DevelopmentPackageTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(dir=WORK))
        output("dpkg-deb", "--extract", next(WORK.glob("flotilla-dev_*.deb")), self.folder)
        self.libraries = next(self.folder.rglob("libflotilla-client.so")).parent

    def assert_app_produces(self, **environment):
        with Daemon() as daemon:
            daemon.flotilla("topic", "create", "hello", "-p", "1", "-r", "1")
            output("./app", f"127.0.0.1:{daemon.client_port}", cwd=self.folder, env=environment)
            self.assertIn("from outside", daemon.flotilla("consume", "hello", "--until-end"))

    def test_a_program_with_every_header_builds_by_pkg_config(self):
        includes = "".join(f'#include "client/cpp/{header.name}"\n' for header in sorted(DEPLOY.parent.glob("client/cpp/*.h")))
        (self.folder / "app.cc").write_text(includes + PRODUCER + MAIN)
        flags = output("pkg-config", f"--with-path={self.libraries}/pkgconfig", "--cflags", "--libs", "flotilla-client")
        output("g++", "app.cc", "-o", "app", *flags.split(), cwd=self.folder)
        self.assert_app_produces(LD_LIBRARY_PATH=self.libraries)

    def test_a_program_with_stubs_and_google_rpc_loads_a_plugin_with_the_client(self):
        for name, text in {"CMakeLists.txt": PROJECT, "app.cc": PLUGIN_HOST, "plugin.cc": PRODUCER}.items():
            (self.folder / name).write_text(text)
        output("protoc", f"--cpp_out={self.folder}", "google/rpc/status.proto", cwd=DEPLOY.parent / "proto")
        output("cmake", "-G", "Ninja", f"-DCMAKE_PREFIX_PATH={self.folder}/usr", ".", cwd=self.folder)
        output("ninja", cwd=self.folder)
        self.assert_app_produces()


@unittest.skipUnless(os.geteuid() == 0, "namespaces need root")
class ImageTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        made = output(DEPLOY / "image.sh", "--package", next(WORK.glob("flotilla_*.deb")), "--output", WORK)
        with tarfile.open(made.strip()) as archive:
            (manifest,) = json.load(archive.extractfile("manifest.json"))
            cls.image = json.load(archive.extractfile(manifest["Config"]))
            cls.layer = archive.extractfile(manifest["Layers"][0]).read()
        cls.root = WORK / "root"
        cls.root.mkdir()
        subprocess.run(["tar", "-x", "--numeric-owner", "-C", cls.root], input=cls.layer, check=True)

    def start(self, *arguments):
        """As an engine would: process 1 of a container with a network and a host name of its own, as the image's user."""
        config = self.image["config"]
        prepare = 'ip link set lo up && hostname 3f2a9c01b7de && mount --rbind /dev dev && mount -t proc proc proc && exec "$@"'
        container = subprocess.Popen(
            ["unshare", "--net", "--uts", "--mount", "--pid", "--kill-child", "sh", "-c", prepare, "sh", "env", "-i", *config["Env"],
             shutil.which("chroot"), f"--userspec={config['User']}", ".", *config["Entrypoint"], *(arguments or config["Cmd"])],
            cwd=self.root, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(self.stop, container)
        return container

    def start_and_wait(self, *arguments):
        container = self.start(*arguments)
        said = ""
        for line in container.stdout:
            said += line
            if "clients at" in line:
                return container
        self.fail(said)

    def stop(self, container):
        if container.poll() is None:
            output("pkill", "--parent", container.pid)
        container.communicate(timeout=PATIENCE_S)
        return container.returncode

    def flotilla(self, container, *arguments, **options):
        """At an address that a listener on 127.0.0.1 does not serve, and that the node does not know as its own."""
        return output("nsenter", "--net", "--target", container.pid, FLOTILLA, "-b", "127.0.0.2", *arguments, **options)

    def test_the_layer_has_the_digest_that_engines_check(self):
        self.assertEqual(self.image["rootfs"]["diff_ids"], ["sha256:" + hashlib.sha256(self.layer).hexdigest()])

    def test_without_arguments_it_serves_and_ends_at_sigterm(self):
        container = self.start_and_wait()
        self.flotilla(container, "topic", "create", "hello")
        self.assertEqual(self.stop(container), 0)

    def test_records_in_the_data_directory_outlive_the_container(self):
        arguments = ("--dev", "--dev-directory", "/var/lib/flotilla")
        first = self.start_and_wait(*arguments)
        self.flotilla(first, "topic", "create", "hello")
        self.flotilla(first, "produce", "hello", input="kept\n")
        self.stop(first)
        self.assertIn("kept", self.flotilla(self.start_and_wait(*arguments), "consume", "hello", "--until-end"))

    def test_kafka_clients_reach_the_gateway(self):
        container = self.start_and_wait("--dev", "--gateway")
        output("nsenter", "--net", "--target", container.pid, "kcat", "-b", "127.0.0.2", "-P", "-t", "hello", input="from kcat\n")
        self.assertIn("from kcat", self.flotilla(container, "consume", "hello", "--until-end"))
        self.assertEqual(self.stop(container), 0)

    def test_the_first_argument_selects_the_gateway_or_the_cli(self):
        for program in ("flotilla-gateway", "flotilla"):
            printed, _ = self.start(program, "--version").communicate(timeout=PATIENCE_S)
            self.assertRegex(printed, rf"^{program} \d")

    def test_a_configuration_file_does_not_become_insecure(self):
        (self.root / "tmp/open.yaml").write_text("cluster: {name: a, bootstrap: single}\nlisten: {client: 0.0.0.0:9650}\n")
        said, _ = self.start("--config", "/tmp/open.yaml").communicate(timeout=PATIENCE_S)
        self.assertIn("without TLS", said)


if __name__ == "__main__":
    unittest.main(verbosity=2)
