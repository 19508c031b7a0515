# Transactions as values and rules: no gRPC, no log, no clock of its own.
flotilla_library(
  flotilla_transactions
  SOURCES transaction.cc transaction_store.cc transaction_table.cc
  HEADERS light
  PUBLIC flotilla_coordinator flotilla_metadata flotilla_refusal flotilla_messages)
