"""Exactly-once processing: each batch's results and its offsets are committed in one transaction."""

from __future__ import annotations

import contextlib
from typing import Any, Iterator

from flotilla.consumer import Consumer
from flotilla.errors import Error, Retry
from flotilla.process import log
from flotilla.records import Record
from flotilla.transaction import Transaction
from flotilla.transport import Transport
from flotilla.v1 import transaction_pb2


class Processor:
    """Made by Client.process(). For one thread; only stop() and close() may come from others, or from a signal handler.

    A loop over it yields a batch and a transaction, which is committed when the loop asks for the next batch. A loop that is
    left by `break`, `return` or an exception commits nothing of the current batch, and leaves the group.
    """

    def __init__(self, transport: Transport, consumer: Consumer) -> None:
        self._transport = transport
        self.consumer = consumer  # for the other modules

    def __iter__(self) -> Iterator[tuple[list[Record], Transaction]]:
        with contextlib.closing(self.consumer.batches()) as batches:
            for batch in batches:
                if (request := self.consumer.commit_request(batch)) is None:
                    return
                transaction = Transaction()
                try:
                    yield batch, transaction
                finally:
                    transaction.end()
                self.commit(request, transaction)

    def stop(self) -> None:
        """Ends the loop after the current batch is committed."""
        self.consumer.stop()

    def close(self) -> None:
        """Leaves the group at once, without waiting for the current batch."""
        self.consumer.close()

    def __enter__(self) -> Processor:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()

    # --- For the other modules

    def commit(self, request: transaction_pb2.CommitRequest, transaction: Transaction) -> None:
        """Raises only a failure of send(), or a permanent error. Whatever the outcome, the next poll starts at the committed offsets."""
        if self.consumer.closed:
            return
        request.writes.extend(transaction.writes())
        try:
            response = self._transport.transactions.Commit(request)
        except Error as error:
            if error.retry is Retry.NEVER:
                raise
            log.warning("group %s: a commit failed; its batch is redelivered unless it was committed: %s", request.group, error)
            return
        if not response.committed:
            log.warning("group %s: a batch was not committed: %s", request.group, response.message)
