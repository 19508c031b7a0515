"""The steps of differential_scripts.py at which the gateway differs from Kafka. A row is a script, a reason, and the steps."""


def _config(setting):
    return [f"create with {setting}", f"describe {setting}"]


def _acls(case, operations):
    return [f"ACL: {case} {operation}" for operation in operations.split()]


INTENDED = [
    ("transactions", "Transaction markers take no offset, so a consumer's lag counts only records.", ["end offset after commit"]),
]

KNOWN_FAULTS = [
    ("timestamp_limits", "The config has no effect.", ["produce with message.timestamp.before.max.ms=1000"]),
    ("configs", "Kafka accepts these values.",
     _config("cleanup.policy=") + _config("max.message.bytes=0") + _config("max.message.bytes=2147483647")
     + _config("min.compaction.lag.ms=1000")),
    ("acls", "DescribeConfigs and AlterConfigs are operations of their own in Kafka, and Create does not imply Describe.",
     _acls("allow", "Read Write Create Delete Alter Describe DescribeConfigs AlterConfigs")
     + _acls("deny", "Alter Describe DescribeConfigs AlterConfigs")),
    ("acls", "In Kafka, an ACL on the cluster allows only operations on the cluster.", _acls("cluster", "All Create IdempotentWrite")),
]
