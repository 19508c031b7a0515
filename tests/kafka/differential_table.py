"""The steps of differential_scripts.py at which the gateway differs from Kafka. A row is a script, a reason, and the steps."""


def _config(setting):
    return [f"create with {setting}", f"describe {setting}"]


INTENDED = [
    ("transactions", "Transaction markers take no offset, so a consumer's lag counts only records.", ["end offset after commit"]),
    ("configs", "Ignoring an empty policy could let the cluster's default retention delete records; retention.ms=-1 does the same job.",
     _config("cleanup.policy=")),
]
