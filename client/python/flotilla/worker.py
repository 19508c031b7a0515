"""A worker of a work queue: it runs a handler for each job."""

from __future__ import annotations

import contextvars
import queue
import threading
import time
from typing import Callable

from flotilla import tracing
from flotilla.callbacks import not_run_error
from flotilla.errors import Error
from flotilla.jobs import Job, Reject, RetryAfter, job_of, name_of, outcome_of
from flotilla.leases import Leases
from flotilla.process import log
from flotilla.transport import Transport
from flotilla.v1 import queue_pb2, transaction_pb2

PARALLEL_MAX = 1000  # the outcomes and extensions of all slots fit one call
LEASE_S_MIN, LEASE_S_MAX = 0.1, 12 * 3600
ORDERS = {None: queue_pb2.QUEUE_ORDER_UNSPECIFIED, "none": queue_pb2.QUEUE_ORDER_NONE, "key": queue_pb2.QUEUE_ORDER_KEY}
MISCONFIGURED_REASONS = (
    "TOPIC_NOT_FOUND",
    "PARTITION_NOT_FOUND",
    "TRANSACTIONS_DISABLED",
    "TOPIC_READ_ONLY",
    "TOPIC_IS_COPY",
    "PERMISSION_DENIED",
    "UNAUTHENTICATED",
)


class Worker:
    """Made by Client.worker(). It runs once. stop() may come from any thread, a handler, or a signal handler.

    parallel           how many handlers run at a time, 1 to 1,000. With 1 the handler runs on the thread of run()
    lease              seconds after which the jobs of a dead worker are redelivered. Leases are extended in the background
    start              where the queue starts in topics that are new to it: "earliest", "latest" or a datetime
    order              "key": one job of a key at a time, in the order of the log; or "none". An existing queue must have this order

    These apply only if this worker creates the queue:

    deliveries_max     a job becomes a dead letter when this many attempts have failed. Default: 5
    retry_delay        seconds before the first retry; it doubles with each failed attempt. Default: 1
    retry_delay_max    the delay stops doubling at this. Default: 300
    dead_letter_topic  Default: the queue's name followed by ".dead"
    """

    def __init__(self, transport: Transport, request: queue_pb2.TakeRequest, parallel: int) -> None:
        self._transport = transport
        self._queue = request.queue
        self._parallel = parallel
        self._leases = Leases(transport, request, parallel)
        self._started = False
        self._ended = threading.Event()
        # For the other modules:
        self.callers: set[object] = set()  # the threads and tasks that run() waits for
        self.then: Callable[[], object] | None = None  # called when run() has ended

    def run(self, handler: Callable[[Job], object]) -> None:
        """Calls the handler for each job, until stop(). A job is done when the handler returns, and is retried when the handler raises
        or its transaction fails. See also Reject and RetryAfter.

        Raises an Error that a retry cannot fix, after the running handlers have ended. Once the worker has reached the cluster it waits
        out any outage. A KeyboardInterrupt stops the worker, and releases the job that it has interrupted. So does the Error of a
        misconfigured output topic, and the TypeError for a handler that returns a generator or a coroutine.
        """
        if self._started:
            raise RuntimeError("a worker runs once; make another with client.worker()")
        self._started = True
        self.callers.add(threading.current_thread())
        self._leases.start()
        try:
            self._dispatch(handler)
        except BaseException as failure:
            self._leases.stop(failure)
        try:
            self._leases.close()
        finally:
            self.callers.clear()
            self._ended.set()
            if self.then is not None:
                self.then()

    def stop(self) -> None:
        """Takes no more jobs, and does not wait. run() returns when the running handlers have ended and their outcomes are settled.
        Jobs that have not started are released."""
        self._leases.stop()

    def _dispatch(self, handler: Callable[[Job], object]) -> None:
        ready: queue.SimpleQueue[queue_pb2.Job | None] = queue.SimpleQueue()

        def serve() -> None:
            try:
                while (leased := ready.get()) is not None:
                    self._handle(handler, leased)
            except BaseException as failure:  # or the lease of its job would be extended for ever
                self._leases.stop(failure)

        threads = []
        try:
            for _ in range(self._parallel if self._parallel > 1 else 0):
                thread = threading.Thread(target=contextvars.copy_context().run, args=[serve], name="flotilla worker", daemon=True)
                self.callers.add(thread)
                thread.start()
                threads.append(thread)
            while not self._leases.stopped:
                for leased in self._leases.take():
                    if threads:
                        ready.put(leased)
                    else:
                        self._handle(handler, leased)
        finally:
            self.stop()
            for _ in threads:
                ready.put(None)
            for thread in threads:
                thread.join()

    def _handle(self, handler: Callable[[Job], object], leased: queue_pb2.Job) -> None:
        try:
            outcome = self._attempt(handler, leased)
        except BaseException as failure:
            outcome = outcome_of(failure)
            if not isinstance(failure, Exception):
                self._leases.stop(failure)
            elif not isinstance(failure, (Reject, RetryAfter)):
                log.warning("queue %s: attempt %d of job %s failed", self._queue, leased.attempt, name_of(leased), exc_info=True)
        self._leases.finish(leased, outcome)

    def _attempt(self, handler: Callable[[Job], object], leased: queue_pb2.Job) -> queue_pb2.Outcome | None:
        """None: the job's transaction has taken the place of an outcome."""
        job, trace = job_of(leased), tracing.Scope()
        trace.enter(job.headers)
        try:
            result = handler(job)
        finally:
            trace.leave()
            job.transaction.end()
        if not_run := not_run_error("the handler", result):
            return self._stop_and_release(not_run)
        if not (writes := job.transaction.writes()):
            return queue_pb2.Outcome(kind=queue_pb2.OUTCOME_KIND_DONE)
        request = transaction_pb2.CommitRequest(writes=writes, queue=self._queue, receipts=[leased.receipt])
        try:
            response = self._transport.transactions.Commit(request)
        except Error as error:
            if not _is_misconfigured(error):
                raise
            return self._stop_and_release(error)
        if not response.committed:
            log.warning("queue %s: job %s is stale, and its transaction was not committed", self._queue, name_of(leased))
        return None

    def _stop_and_release(self, failure: Exception) -> queue_pb2.Outcome:
        self._leases.stop(failure)
        return queue_pb2.Outcome(kind=queue_pb2.OUTCOME_KIND_RELEASE)

    # --- For the other modules

    def wait(self, deadline: float) -> None:
        """Until run() has ended, if it has begun."""
        if self._started:
            self._ended.wait(max(0, deadline - time.monotonic()))


def _is_misconfigured(error: Error) -> bool:
    """Whether a commit has failed because of its topic or the worker's credentials, so that the next job would fail too."""
    return error.reason in MISCONFIGURED_REASONS or error.metadata.get("field") in ("topic", "topic.name")


def check_worker_options(parallel: int, lease: float, order: str | None) -> None:
    if not isinstance(parallel, int) or not 1 <= parallel <= PARALLEL_MAX:
        raise ValueError(f"parallel is {parallel!r}; it has to be 1 to {PARALLEL_MAX}")
    if not LEASE_S_MIN <= lease <= LEASE_S_MAX:
        raise ValueError(f"lease is {lease!r}; it has to be {LEASE_S_MIN} to {LEASE_S_MAX} seconds")
    if order not in ORDERS:
        raise ValueError(f"order is {order!r}; it has to be 'key' or 'none'")
