flotilla_library(
  flotilla_tier
  SOURCES cold_reads.cc guarded_store.cc remote_log.cc
  PUBLIC flotilla_raft flotilla_tier_format)
