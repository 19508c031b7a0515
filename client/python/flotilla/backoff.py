"""How long an attempt may take, and how long to wait before the next one."""

from __future__ import annotations

import random
import time

from flotilla.errors import Error
from flotilla.process import log

# The timeout of one attempt, after which another node is tried.
ATTEMPT_S = 5.0
ATTEMPT_S_MAX = 60.0
# A wait is logged once it has lasted so long.
REPORT_AFTER_S = 3.0


class Wait:
    """Logs what the caller is waiting for, once per wait."""

    def __init__(self) -> None:
        self._since: float | None = None
        self._reported = False

    @property
    def seconds(self) -> float:
        return 0.0 if self._since is None else time.monotonic() - self._since

    def goes_on(self, message: str) -> None:
        self._since = self._since or time.monotonic()
        if not self._reported and self.seconds >= REPORT_AFTER_S:
            self._reported = True
            log.warning("%s", message)

    def ended(self) -> None:
        self._since, self._reported = None, False


class Backoff:
    """For a series of calls. Their timeout adapts to a slow link."""

    def __init__(self, who: str) -> None:
        self.attempt_s = ATTEMPT_S
        self.outage = Wait()
        self._who = who
        self._failures = 0

    def failed(self, error: Error) -> float:
        """The seconds to wait before the next attempt."""
        if error.reason == "DEADLINE_EXCEEDED":
            self.attempt_s = min(ATTEMPT_S_MAX, self.attempt_s * 2)
        self.outage.goes_on(f"{self._who} is waiting for the cluster: {error}")
        # Jitter, so that the clients of a failed node do not all retry at once.
        pause = min(2.0, 0.05 * 2.0 ** min(self._failures, 6)) * random.uniform(0.5, 1)
        self._failures += 1
        return max(error.retry_after, pause)

    def succeeded(self, seconds: float) -> None:
        self.attempt_s = min(ATTEMPT_S_MAX, max(ATTEMPT_S, 3 * seconds))
        self._failures = 0
        self.outage.ended()
