"""The client of the message broker Flotilla.

for record in flotilla.connect("a:9650,b:9650").consume("orders", group="billing"):
    handle(record.key, record.value)

with flotilla.connect("a:9650,b:9650") as client, client.producer("orders") as producer:
    producer.send(b"value", key=b"key")
"""

from pkgutil import extend_path

# Generated code may lie elsewhere: in a checkout it is made into a folder of its own, which is on the path.
__path__ = extend_path(__path__, __name__)

from flotilla import aio  # noqa: E402
from flotilla.client import Client, connect  # noqa: E402
from flotilla.compacted import CompactedTopic  # noqa: E402
from flotilla.consumer import Consumer  # noqa: E402
from flotilla.delivery import Delivery  # noqa: E402
from flotilla.errors import Error, Retry  # noqa: E402
from flotilla.jobs import Job, Reject, RetryAfter, delay, not_before  # noqa: E402
from flotilla.lock import Lock  # noqa: E402
from flotilla.processor import Processor  # noqa: E402
from flotilla.producer import Producer  # noqa: E402
from flotilla.reader import Reader  # noqa: E402
from flotilla.records import Record, RecordMetadata, TopicPartition  # noqa: E402
from flotilla.transaction import Transaction  # noqa: E402
from flotilla.worker import Worker  # noqa: E402

__all__ = [
    "Client",
    "CompactedTopic",
    "Consumer",
    "Delivery",
    "Error",
    "Job",
    "Lock",
    "Processor",
    "Producer",
    "Reader",
    "Record",
    "RecordMetadata",
    "Reject",
    "Retry",
    "RetryAfter",
    "TopicPartition",
    "Transaction",
    "Worker",
    "aio",
    "connect",
    "delay",
    "not_before",
]
