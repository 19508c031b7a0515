# Loads, writes and trims the log of one coordinator, for every kind of state.
flotilla_library(
  flotilla_coordinator
  SOURCES kind.cc runtime.cc
  HEADERS light
  PUBLIC flotilla_refusal flotilla_messages)
