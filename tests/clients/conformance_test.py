"""What every client package has to do, in one script for all languages.

    conformance_test.py LANGUAGE[,LANGUAGE...] [arguments of unittest]

The languages are those of drivers.TOOLS. Exit status 77: a tool is missing, and the output names it. The steps are in
the files conformance_*.py.
"""

import sys

import drivers
from conformance import COMMANDS
from conformance_consumers import CommitsTest, LoopsTest, RebalanceTest  # noqa: F401
from conformance_failover import DiscoveryTest, FailoverTest, FailureDetectorTest, ProxyTest  # noqa: F401
from conformance_faults import FaultsTest  # noqa: F401
from conformance_locks import LocksTest  # noqa: F401
from conformance_producers import KeysTest, ProducersTest  # noqa: F401
from conformance_queues import QueueFaultsTest, QueuesTest, WorkersTest  # noqa: F401
from conformance_racks import RackOptionTest, RacksTest  # noqa: F401
from conformance_readers import ReadersTest  # noqa: F401
from conformance_records import RecordsTest  # noqa: F401
from conformance_retries import RetriesTest  # noqa: F401
from conformance_tokens import LoginTest, TokenExpiryTest  # noqa: F401
from conformance_transactions import TransactionFaultsTest, TransactionsTest  # noqa: F401
from conformance_wire import OutageTest, PermissionsTest, WireTest  # noqa: F401
from scene import main

if __name__ == "__main__":
    COMMANDS.update(drivers.commands_named(sys.argv))
    main()
