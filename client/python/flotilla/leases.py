"""The jobs that a worker holds: taking them, extending their leases, and settling them."""

from __future__ import annotations

import threading
import time
from typing import Iterable, Sequence

from flotilla.backoff import Backoff
from flotilla.errors import Error, Retry
from flotilla.jobs import name_of
from flotilla.process import log
from flotilla.transport import Transport
from flotilla.v1 import queue_pb2

# A Take is never cancelled, because the jobs of a lost response wait for their leases to expire. So a stop takes up to this long.
TAKE_WAIT_S = 1.0


class Leases:
    """One thread takes jobs; any thread may finish one, or stop. A background thread extends the leases, and sends the outcomes that
    no Take is about to carry. `request`: what all Takes have in common."""

    def __init__(self, transport: Transport, request: queue_pb2.TakeRequest, slots: int) -> None:
        self._transport = transport
        self._request = request
        self._slots = slots
        self._backoff = Backoff(f"a worker of queue {request.queue}")
        self._connected = False
        self._notices: list[str] = []
        self._settler = threading.Thread(target=self._settle_until_closed, name=f"flotilla leases {request.queue}", daemon=True)

        self._changed = threading.Condition()  # guards the rest; signal handlers may re-enter
        self._held: dict[bytes, queue_pb2.Job] = {}  # by receipt
        self._outcomes: list[tuple[str, queue_pb2.Outcome]] = []  # not sent yet, with the names of their jobs
        self._extend_at = 0.0
        self._taking = False
        self._has_suspect = False
        self._drain_until = 0.0  # a suspect waits no longer for the running jobs, so that a long job does not idle the other slots
        self._stopped = False
        self._closed = False
        self._failure: BaseException | None = None

    @property
    def stopped(self) -> bool:
        return self._stopped

    def start(self) -> None:
        self._settler.start()

    def stop(self, failure: BaseException | None = None) -> None:
        """close() raises the first failure."""
        with self._changed:
            self._stopped = True
            self._failure = self._failure or failure
            self._changed.notify_all()

    def take(self) -> Sequence[queue_pb2.Job]:
        """Waits for a free slot, and makes one attempt. Returns jobs that may start now; each must be finished."""
        with self._changed:
            self._changed.wait_for(lambda: self._stopped or self._may_take())
            if self._stopped:
                return []
            self._taking = True
            free = self._slots - len(self._held)
            outcomes, self._outcomes = self._outcomes, []
        jobs = self._call_take(free, outcomes)
        with self._changed:
            now = time.monotonic()
            if not self._held:
                self._extend_at = now + self._request.lease_ms / 3000
            self._held.update((job.receipt, job) for job in jobs)
            self._taking = False
            self._has_suspect = any(job.suspect for job in jobs)
            self._changed.notify_all()
            if self._has_suspect:
                self._changed.wait_for(lambda: self._stopped or len(self._held) == len(jobs), self._drain_until - now)
            elif jobs:
                self._drain_until = now + self._request.lease_ms / 3000
            if not self._stopped:
                return jobs
            self._release(jobs)
            return []

    def finish(self, job: queue_pb2.Job, outcome: queue_pb2.Outcome | None) -> None:
        """None: a transaction has settled the job."""
        with self._changed:
            if self._held.pop(job.receipt, None) is not None and outcome is not None:
                outcome.receipt = job.receipt
                self._outcomes.append((name_of(job), outcome))
            self._has_suspect = self._has_suspect and not job.suspect
            self._changed.notify_all()

    def close(self) -> None:
        """After the handlers have ended. Sends the last outcomes within the client's timeout."""
        with self._changed:
            self._release(list(self._held.values()))  # a KeyboardInterrupt has come between take() and finish()
            self._closed = True
            self._changed.notify_all()
        self._settler.join()
        try:
            if self._outcomes:
                request = queue_pb2.SettleRequest(queue=self._request.queue, outcomes=[outcome for _, outcome in self._outcomes])
                self._report(self._outcomes, self._transport.queues.Settle(request).results)
        except Error as error:
            self.stop(error)
        if self._failure is not None:
            raise self._failure

    def _may_take(self) -> bool:
        return not (self._stopped or self._taking or self._has_suspect) and len(self._held) < self._slots

    def _release(self, jobs: Iterable[queue_pb2.Job]) -> None:
        for job in jobs:
            self.finish(job, queue_pb2.Outcome(kind=queue_pb2.OUTCOME_KIND_RELEASE))

    def _put_back(self, outcomes: list[tuple[str, queue_pb2.Outcome]]) -> None:
        with self._changed:
            self._outcomes.extend(outcomes)
            self._changed.notify_all()

    def _call_take(self, free: int, outcomes: list[tuple[str, queue_pb2.Outcome]]) -> Sequence[queue_pb2.Job]:
        request = queue_pb2.TakeRequest(max_jobs=free, max_wait_ms=int(TAKE_WAIT_S * 1000), outcomes=[outcome for _, outcome in outcomes])
        request.MergeFrom(self._request)
        request.existing_only = self._connected
        began = time.monotonic()
        try:
            response: queue_pb2.TakeResponse = self._transport.queues.Take(request, TAKE_WAIT_S + self._backoff.attempt_s, repeat=False)
        except BaseException as failure:
            self._put_back(outcomes)
            if not isinstance(failure, Error) or failure.retry is Retry.NEVER:
                raise
            pause = self._backoff.failed(failure)
            if not self._connected and self._backoff.outage.seconds >= self._transport.timeout:
                raise
            with self._changed:
                self._changed.wait_for(lambda: self._stopped, pause)
            return []
        self._connected = True
        self._backoff.succeeded(time.monotonic() - began)
        self._report(outcomes, response.results)
        logged, self._notices = self._notices, [notice.message for notice in response.notices]
        for message in self._notices:
            if message not in logged:
                log.warning("queue %s: %s", request.queue, message)
        return list(response.jobs)

    def _settle_until_closed(self) -> None:
        backoff = Backoff(f"a worker of queue {self._request.queue}")
        while self._await_settle():
            began = time.monotonic()
            with self._changed:
                outcomes, self._outcomes = self._outcomes, []
                extended = list(self._held) if began >= self._extend_at else []
            request = queue_pb2.SettleRequest(queue=self._request.queue, outcomes=[outcome for _, outcome in outcomes])
            for receipt in extended:
                request.outcomes.add(receipt=receipt, kind=queue_pb2.OUTCOME_KIND_EXTEND, lease_ms=self._request.lease_ms)
            if not request.outcomes:
                continue
            try:
                self._report(outcomes, self._transport.queues.Settle(request, backoff.attempt_s, repeat=False).results)
                backoff.succeeded(time.monotonic() - began)
            except Error as error:
                if error.retry is not Retry.NEVER:
                    self._put_back(outcomes)
                    pause = backoff.failed(error)
                    with self._changed:
                        self._changed.wait_for(lambda: self._closed, pause)
                    continue
                self.stop(error)
            if extended:
                with self._changed:
                    self._extend_at = began + self._request.lease_ms / 3000

    def _await_settle(self) -> bool:
        """Waits until a Settle is due. False: closed."""
        with self._changed:
            while not self._closed:
                left = self._extend_at - time.monotonic() if self._held else None
                if (self._outcomes and not self._may_take()) or (left is not None and left <= 0):
                    return True
                self._changed.wait(left)
            return False

    def _report(self, outcomes: list[tuple[str, queue_pb2.Outcome]], results: Iterable[int]) -> None:
        """A stale extension is not logged: the job may have finished meanwhile, and otherwise its outcome is logged."""
        for (name, _), result in zip(outcomes, results):
            if result == queue_pb2.OUTCOME_RESULT_STALE:
                log.warning("queue %s: the outcome of job %s is stale; the job may run again", self._request.queue, name)
