"""The examples of client/docs run as they stand there, and print what the manual says.

    manual_test.py pip|go|java|node|cpp [arguments of unittest, such as -k seek]

For C++, FLOTILLA_CPP_MANUAL is the program that was built from `manual.py cpp`.
"""

import os
import pathlib
import re
import sys
import tempfile

import drivers
import grpc
import manual
from calls import TIMEOUT_S
from drivers import Driver, run
from flotilla.v1 import admin_pb2, group_pb2, group_pb2_grpc
from nodes import wait_until
from scene import ClusterTest, main
from tls_test import Certificates

FENCES = {"pip": "python", "node": "js", "java": "java", "go": "go", "cpp": "cpp"}


def build(language, folder):
    """The command of the program with all examples."""
    if language == "cpp":
        return [os.environ["FLOTILLA_CPP_MANUAL"]]
    source = folder / {"pip": "main.py", "node": "main.mjs", "java": "Main.java", "go": "main.go"}[language]
    source.write_text(manual.program(FENCES[language]))
    if language == "pip":
        return [drivers.installed("python") / "venv/bin/python", "-u", source]
    if language == "node":
        (folder / "node_modules").symlink_to(drivers.installed("node") / "node_modules")
        return ["node", source]
    if language == "java":
        path = f"{folder}:{drivers.installed('java')}/jars/dependency/*"
        run(folder, "javac", "-cp", path, source)
        return ["java", "-cp", path, "Main"]
    return [drivers.build_go(folder, drivers.ROOT / "client/go")]


class ManualTest(ClusterTest):
    NODES = 1
    language = None

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="flotilla_manual_")))
        cls.command = build(cls.language, cls.folder)
        certificates = Certificates(cls.folder)
        certificates.make("client", "app")
        cls.command = ["env", "--chdir", certificates.path("ca.crt").parent, *cls.command]
        super().setUpClass()

    def setUp(self):
        """The cluster is as client/docs/README.md describes it."""
        for topic in self.client.admin.ListTopics(admin_pb2.ListTopicsRequest(), TIMEOUT_S).topics:
            self.client.admin.DeleteTopic(admin_pb2.DeleteTopicRequest(topic={"name": topic.topic.name}), TIMEOUT_S)
        try:
            group_pb2_grpc.GroupServiceStub(self.client.channel).DeleteGroup(group_pb2.DeleteGroupRequest(group="billing", force=True))
        except grpc.RpcError as failure:
            self.assertEqual(failure.code(), grpc.StatusCode.NOT_FOUND)
        config = {"transactions": "true"} if self._testMethodName.startswith(("test_transactions_", "test_queue_patterns_write_")) else {}
        for topic in ("orders", "invoices"):
            self.client.create_topic(topic, 1, 1, config=config)
        self.assert_written(self.client.write("orders", b"two apples"))

    def check(self, example):
        self.assertTrue(example.code.get(FENCES[self.language]), "the tab is empty or missing")
        with Driver(self.command, example.name, self.cluster.addresses(), SHOP_API_KEY="example") as program:
            for line in example.prints:
                program.expect(line)
            if not example.prints:
                program.finish()
            if example.name.endswith("_exactly_once"):  # it prints before its commit
                self.await_invoice()

    def await_invoice(self):
        wait_until("the invoice is committed", lambda: self.client.values("invoices") == [b"paid: two apples"])

    def test_transactions_from_a_generated_stub(self):
        if self.language != "pip":
            self.skipTest("the example is in Python")
        section = (manual.DOCS / "transactions.md").read_text().partition("## From a generated stub")[2]
        code = re.search(r"```python\n(.*?)```", section, re.S)[1].replace("127.0.0.1:9650", self.nodes[0].address)
        with Driver([drivers.installed("python") / "venv/bin/python", "-c", code]):
            self.await_invoice()

    def test_queue_patterns_request_and_reply(self):
        if self.language != "pip":
            self.skipTest("the example is in Python")
        for topic in ("quotes", "quotes.shop"):
            self.client.create_topic(topic, 1, 1, config={"transactions": "true"})
        section = (manual.DOCS / "queue-patterns.md").read_text().partition("## Request and reply")[2]
        pricing, shop = re.findall(r"```python\n(.*?)```", section.replace("127.0.0.1:9650", self.nodes[0].address), re.S)[:2]
        python = drivers.installed("python") / "venv/bin/python"
        with Driver([python, "-c", pricing]), Driver([python, "-c", shop]) as caller:
            self.assertEqual(caller.finish(), ["3 euros for two apples"])


if __name__ == "__main__":
    language = ManualTest.language = sys.argv.pop(1) if len(sys.argv) > 1 else ""
    if language not in FENCES:
        sys.exit(f"name one of: {', '.join(FENCES)}")
    if lacking := drivers.missing(drivers.TOOLS[language]):
        print(f"skipped {language}: {', '.join(lacking)} is not installed")
        sys.exit(drivers.SKIPPED)
    for one in manual.examples():
        if not one.name.startswith("languages") or FENCES[language] in one.code:  # that page has a section for each
            setattr(ManualTest, f"test_{one.name}", lambda self, example=one: self.check(example))
    main()
