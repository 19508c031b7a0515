# Sessions, locks and small keys as values and rules: no gRPC, no log, no clock of its own.
flotilla_library(
  flotilla_locks
  SOURCES checks.cc history.cc keys.cc locks.cc rows.cc sessions.cc store.cc
  HEADERS light
  PUBLIC flotilla_coordinator flotilla_refusal flotilla_messages)
