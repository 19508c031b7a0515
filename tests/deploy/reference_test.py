#!/usr/bin/python3
"""The manual's reference pages, feature levels and limits match the code."""
import math
import pathlib
import re
import sys
import unittest

from daemon import FLOTILLA, FLOTILLAD, GATEWAY

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "deploy/man"))

import reference  # noqa: E402

UNITS = {"": 1, "bytes": 1, "KiB": 1 << 10, "MiB": 1 << 20, "s": 1000}  # the constants are in bytes and milliseconds

# For each folder's limits.h: the row of limits.md, and its constant.
LIMITS = {
    "storage/base": {"Nodes in a cluster": "kReplicasPerGroupMax"},
    "server/metadata": {
        "Replicas on a node, if `node_replicas_max` is raised": "kReplicasPerNodeMax",
        "`kafka.*` settings of a topic": "kKafkaConfigsMax",
        "Partitions of a topic": "kPartitionsPerTopicMax",
        "Name of a topic (`A-Z a-z 0-9 . _ -`)": "kTopicNameBytesMax",
        "Holes of a copy": "kCopyHolesMax",
        "Origin, offsets and holes of a copy (`CopyInfo`)": "kCopyInfoBytesMax",
    },
    "server/rpc/client": {"Request": "kRequestBytesMax", "Items in a request": "kItemsMax"},
    "server/partition": {
        "Record, before compression": "kRecordBytesMax",
        "Headers of a record": "kRecordHeadersMax",
        "Key in a compacted topic": "kKeyBytesMax",
        "Idempotent producers that a partition remembers": "kProducersMax",
        "Open transactions of a partition": "kOpenTransactionsMax",
    },
    "server/coordinator/groups": {
        "Members of a group": "kMembersMax",
        "Partitions of a group": "kPartitionsMax",
        "Topic names and prefixes of a member": "kTopicsPerMemberMax",
        "Shortest session timeout": "kSessionTimeoutMin",
        "Longest session timeout": "kSessionTimeoutMax",
    },
    "server/coordinator/queues": {
        "Queues at a coordinator": "kQueuesMax",
        "Partitions of a queue": "kSourcesMax",
        "Topic names and prefixes of a queue": "kSubscriptionMax",
        "Dead letters of a queue that wait to be written": "kUnwrittenDeadLettersMax",
        "Jobs, or outcomes, of a call": "kCallJobsMax",
        "Attempts of a job": "kDeliveriesMax",
        "Error of a job": "kErrorBytesMax",
        "Unfinished jobs of a queue that a mirror or backup carries": "kExportedJobsMax",
    },
    "server/coordinator/transactions": {
        "Transactional id": "kTransactionalIdBytesMax",
        "Partitions and groups of a transaction": "kParticipantsMax",
        "Writes, or items, of a `Commit`": "kCommitItemsMax",
        "Transactional ids at a coordinator": "kTransactionalIdsMax",
        "Transactions that wait for their markers at a coordinator": "kAwaitingMarkersMax",
        "Transaction outcomes that a coordinator remembers": "kOutcomesMax",
    },
    "server/coordinator/locks": {
        "Shortest lock TTL": "kTtlMsMin",
        "Longest lock TTL": "kTtlMsMax",
        "Path of a lock or key": "kPathBytesMax",
        "Value in the key-value store": "kValueBytesMax",
        "Conditions, or writes, of a key-value transaction": "kTransactionKeysMax",
        "Size of a key-value transaction": "kTransactionBytesMax",
        "Locks of a session": "kSessionClaimsMax",
        "Keys of a session": "kSessionKeysMax",
        "Holders and waiters of a lock": "kLockClaimsMax",
        "Holders and waiters at a coordinator": "kClaimsMax",
        "Lock sessions at a coordinator": "kSessionsMax",
        "Keys at a coordinator": "kKeysMax",
        "Size of the keys at a coordinator": "kKeyBytesMax",
        "Key watches at a node": "kWatchesMax",
    },
    "server/security": {
        "Users and roles": "kSubjectsMax",
        "Grants of a user or role": "kGrantsMax",
        "Roles of a user": "kRolesMax",
        "API keys of a user": "kKeysMax",
        "Identity providers": "kProvidersMax",
        "Role mappings of a provider": "kRoleRulesMax",
        "Required claim values of a provider": "kRequiredClaimsMax",
        "Audiences of a provider, besides the first": "kOtherAudiencesMax",
    },
}


def table_of(page):
    """The rows of the page's only table, without its head."""
    return re.findall(r"^\| (.*) \| (.*) \|$", (ROOT / page).read_text(), re.M)[2:]


def constant(folder, name):
    """Understands products such as 8 * kMiB."""
    found = re.search(rf"\b{name}(?: = |\{{)([^;}}]*)", (ROOT / folder / "limits.h").read_text())
    if found is None:
        raise AssertionError(f"{folder}/limits.h has no {name}")
    return math.prod(UNITS.get(factor.removeprefix("k")) or int(factor.replace("'", "")) for factor in found[1].split(" * "))


class ReferenceTest(unittest.TestCase):
    maxDiff = None

    def test_generated_pages_are_up_to_date(self):
        for path, text in reference.pages(FLOTILLAD, FLOTILLA, GATEWAY).items():
            with self.subTest(path.name):
                self.assertEqual(path.read_text(), text, f"run: deploy/man/reference.py {FLOTILLAD} {FLOTILLA} {GATEWAY}")

    def test_feature_levels_are_those_of_the_code(self):
        features = re.findall(r'constexpr Feature \w+\{\s*(\d+),\s*"(.*)"\}', (ROOT / "server/feature_levels.h").read_text())
        self.assertTrue(features)
        self.assertEqual(table_of("deploy/docs/upgrading.md"), features)

    def test_limits_are_those_of_the_code(self):
        documented = {}
        for row, value in table_of("deploy/docs/limits.md"):
            number, _, unit = value.partition(" ")
            documented[row] = int(number.replace(",", "")) * UNITS[unit]
        self.assertEqual(documented, {row: constant(folder, name) for folder, rows in LIMITS.items() for row, name in rows.items()})


if __name__ == "__main__":
    unittest.main(verbosity=2)
