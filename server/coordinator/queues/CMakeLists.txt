# Work queues as values and rules: no gRPC, no log, no clock of its own.
flotilla_library(
  flotilla_queues
  SOURCES dead_letter.cc job_table.cc queue.cc queue_export.cc queue_rows.cc queue_table.cc receipt.cc record_facts.cc settings.cc
  HEADERS messages
  PUBLIC flotilla_coordinator flotilla_metadata flotilla_refusal flotilla_messages absl::btree
  PRIVATE flotilla_compression absl::time)
