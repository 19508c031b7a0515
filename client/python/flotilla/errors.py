"""Errors: the broker's catalogue (flotilla/v1/errors.proto), and the client's own reasons."""

from __future__ import annotations

import enum
import re
from typing import Any, Iterable, Mapping

import grpc

from flotilla.v1 import errors_pb2


class Retry(enum.Enum):
    """Whether the same request may be retried."""

    SAFE = "safe"  # nothing was done
    IF_IDEMPOTENT = "if idempotent"  # it may have been done
    NEVER = "never"  # it fails again until something is changed


_RETRIES = {errors_pb2.RETRY_SAFE: Retry.SAFE, errors_pb2.RETRY_NEVER: Retry.NEVER}

# gRPC status codes without a broker error, where the outcome is unknown.
_UNCLEAR = ("UNAVAILABLE", "UNKNOWN", "DEADLINE_EXCEEDED", "INTERNAL", "CANCELLED")

_HINTS = {
    "UNREACHABLE": "is a broker up there, is it the port for clients (9650), and does the cluster want TLS (ca=...)?",
    "TOPIC_NOT_FOUND": "create it: flotilla topic create NAME, or client.create_topic(NAME)",
    "COORDINATORS_MISSING": "flotilla cluster upgrade",
    "NOT_INITIALIZED": "flotilla cluster init",
    "NO_LEADER": "flotilla cluster health tells which nodes are missing",
    "UNAUTHENTICATED": "connect with api_key=..., token_file=... or token_callback=..., or with cert=... and key=...",
    "RECORD_TOO_LARGE": "the topic's record_bytes_max is the limit",
}


class Error(Exception):
    """Why a call, or a record, failed. Decide by `reason` or `retry`; `message` and `hint` are human-readable."""

    def __init__(
        self,
        reason: str,
        message: str,
        retry: Retry = Retry.NEVER,
        metadata: Mapping[str, str] | None = None,
        retry_after: float = 0.0,
    ) -> None:
        super().__init__(reason, message, retry, dict(metadata or {}), retry_after)
        self.reason = reason  # a name of the catalogue, without ERROR_REASON_; or UNREACHABLE, CLOSED, OTHER_PROCESS
        self.message = message
        self.retry = retry
        self.metadata = dict(metadata or {})
        self.retry_after = retry_after  # seconds

    @property
    def hint(self) -> str:
        """What to do next. May be empty."""
        if self.reason == "UNREACHABLE" and re.search("ping timeout|keepalive|does not answer", self.message, re.I):
            return "the node is frozen, or the link is down or very slow"
        return _HINTS.get(self.reason, "")

    def __str__(self) -> str:
        return f"{self.reason}: {self.message}" + (f" ({self.hint})" if self.hint else "")


def error_of(error: errors_pb2.Error) -> Error:
    """Of an answer."""
    try:
        reason = errors_pb2.ErrorReason.Name(error.reason)
    except ValueError:  # a newer broker's
        reason = str(error.reason)
    return Error(
        reason.replace("ERROR_REASON_", "", 1),
        error.message,
        _RETRIES.get(error.retry, Retry.IF_IDEMPOTENT),
        error.metadata,
        error.retry_after_ms / 1000,
    )


def raise_first_error(results: Iterable[Any]) -> None:
    for result in results:
        if result.HasField("error"):
            raise error_of(result.error)


def error_of_call(failure: grpc.RpcError, address: str = "") -> Error:
    """Converts a failed call: the broker's error if there is one, else the gRPC status."""
    call: Any = failure
    for key, value in call.trailing_metadata() or ():
        if key == "flotilla-error-bin":
            return error_of(errors_pb2.Error.FromString(value))
    code = call.code().name
    retry = Retry.IF_IDEMPOTENT if code in _UNCLEAR else Retry.NEVER
    return Error("UNREACHABLE" if code == "UNAVAILABLE" else code, f"{address}: {call.details() or code}", retry)
