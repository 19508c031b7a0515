"""What the scenes share: one healthy cluster per class, a topic of its own per test, evidence when a test failed."""
import os
import re
import sys
import traceback
import unittest

from calls import reason_name, text_of
from nodes import Cluster

SKIPPED = 77  # the exit status that ctest counts as skipped


class ClusterTest(unittest.TestCase):
    NODES = 3

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.NODES)
        cls.cluster.__enter__()

    @classmethod
    def tearDownClass(cls):
        cls.cluster.close()

    def setUp(self):
        self.topic = re.sub(r"[^A-Za-z0-9._-]", "_", self.id())[-200:]

    def tearDown(self):
        self.cluster.check_alive()

    @property
    def nodes(self):
        return self.cluster.nodes

    @property
    def client(self):
        return self.nodes[0].client

    def create_topic(self, partitions=1, replication_factor=3, **options):
        self.client.create_topic(self.topic, partitions, replication_factor, **options)
        return self.topic

    def assert_written(self, result, base_offset=None):
        self.assertFalse(result.HasField("error"), text_of(result.error))
        if base_offset is not None:
            self.assertEqual(result.placements[0].base_offset, base_offset)
        return result.placements[0]

    def assert_error(self, error, reason, text=(), **metadata):
        """The reason, the details that programs look at, and what the text has to say (words or numbers)."""
        self.assertEqual(reason_name(error), reason, text_of(error))
        self.assertTrue(error.message, text_of(error))
        for key, value in metadata.items():
            self.assertEqual(error.metadata.get(key), str(value), f"{key} of {text_of(error)}")
        for part in text if isinstance(text, (list, tuple)) else [text]:
            self.assertIn(str(part), error.message)


class _Result(unittest.TextTestResult):
    passed = 0

    def addSuccess(self, test):
        super().addSuccess(test)
        self.passed += 1

    def addFailure(self, test, err):
        super().addFailure(test, err)
        self._report(test, err)

    def addError(self, test, err):
        super().addError(test, err)
        self._report(test, err)

    def addSubTest(self, test, subtest, err):
        super().addSubTest(test, subtest, err)
        if err is not None:
            self._report(test, err)

    def _report(self, test, err):
        """At once: a run that times out never prints its summary."""
        traceback.print_exception(*err, file=self.stream)
        cluster = getattr(test, "cluster", None)
        if cluster is not None and cluster.directory.exists():
            cluster.keep_evidence(test.id())


def long_scene(test):
    """Moves a test, or a class of tests, from the default set to the set `scenes`."""
    test.length = "long"
    return test


class _Loader(unittest.TestLoader):
    """FLOTILLA_SCENES=short or long loads only those scenes."""

    def getTestCaseNames(self, case):
        wanted = os.environ.get("FLOTILLA_SCENES")
        usual = getattr(case, "length", "short")
        return [name for name in super().getTestCaseNames(case) if wanted in (None, getattr(getattr(case, name), "length", usual))]


def main():
    """Exits with 0 only if a test passed and none failed."""
    result = unittest.main(testLoader=_Loader(), testRunner=unittest.TextTestRunner(resultclass=_Result, verbosity=2), exit=False).result
    if not result.wasSuccessful():
        sys.exit(1)
    if not result.passed:
        sys.exit(SKIPPED if result.skipped else "no test ran")
    sys.exit(0)
