"""The future that send() returns."""

from __future__ import annotations

import asyncio
from concurrent.futures import Future
from typing import Any, Callable, Generator, Protocol

from flotilla.errors import Error
from flotilla.records import RecordMetadata

#: Why a record failed, or what tells the partition and offset of a record by its index in the batch.
Outcome = Error | Callable[[int], RecordMetadata]


class _Sender(Protocol):
    def was_asked(self, delivery: Delivery) -> None:
        ...


class Delivery(Future):  # type: ignore[type-arg]
    """result() and `await` wait until the record is written and return its RecordMetadata, or raise Error."""

    asked = counted = watched = False
    outcome: Outcome | None = None
    index = 0

    def __init__(self, producer: _Sender) -> None:
        # Most deliveries are never looked at, and a Future costs as much as all the rest of sending a record.
        self._producer = producer

    def __getattr__(self, name: str) -> Any:
        """The Future's state is created on first access."""
        with object.__getattribute__(self, "_producer")._lock:
            if not self.watched:
                state: Future[RecordMetadata] = Future()
                self.complete(state)
                vars(self).update(vars(state), watched=True)
        return object.__getattribute__(self, name)

    def cancel(self) -> bool:
        """Not possible: the record may be in flight."""
        return False

    def result(self, timeout: float | None = None) -> RecordMetadata:
        self._producer.was_asked(self)
        return super().result(timeout)  # type: ignore[no-any-return]

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._producer.was_asked(self)
        return super().exception(timeout)

    def __await__(self) -> Generator[Any, None, RecordMetadata]:
        return asyncio.wrap_future(self).__await__()

    # --- For the producer

    def complete(self, future: Future[RecordMetadata]) -> None:
        if isinstance(self.outcome, Error):
            future.set_exception(self.outcome)
        elif self.outcome is not None:
            future.set_result(self.outcome(self.index))

    def abandon(self, error: Error) -> None:
        """In the child of a fork, where whoever held the lock does not exist."""
        super().__init__()
        self.watched = True
        self.set_exception(error)
