"""Carries W3C trace context in the headers of records, where OpenTelemetry's API is installed."""

from __future__ import annotations

import importlib
from typing import Any, Iterable

from flotilla.v1 import records_pb2

try:
    _context: Any = importlib.import_module("opentelemetry.context")
    _w3c: Any = importlib.import_module("opentelemetry.trace.propagation.tracecontext").TraceContextTextMapPropagator()
except ImportError:
    _w3c = None


def stamp(record: records_pb2.Record) -> None:
    """Adds the current span's traceparent, unless the record has one."""
    if _w3c is None:
        return
    fields: dict[str, str] = {}
    _w3c.inject(fields)
    if fields and not any(header.key == "traceparent" for header in record.headers):
        for name, value in fields.items():
            record.headers.add(key=name, value=value.encode())


class Scope:
    """Makes the trace of one record after the other the current one."""

    def __init__(self) -> None:
        self._outer: Any = None
        self._inner: Any = None

    def enter(self, headers: Iterable[tuple[str, bytes | None]]) -> None:
        if _w3c is None or not headers:
            return
        fields = {name: value.decode("latin-1") for name, value in headers if name in _w3c.fields and value is not None}
        self._outer = _context.get_current()
        self._inner = _w3c.extract(fields, self._outer)
        _context.attach(self._inner)

    def leave(self) -> None:
        # Not detach(): a loop that was left may be cleaned up in another task, or after its caller's span has ended.
        if self._inner is not None and _context.get_current() is self._inner:
            _context.attach(self._outer)
        self._inner = None
