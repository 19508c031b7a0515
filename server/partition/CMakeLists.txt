# The broker's partition logic: no gRPC, no generated code.
find_library(FLOTILLA_LZ4 lz4 REQUIRED)   # liblz4-dev
find_library(FLOTILLA_ZSTD zstd REQUIRED) # libzstd-dev

flotilla_library(
  flotilla_partition
  SOURCES
    append_chains.cc
    batch.cc
    clean_codec.cc
    clean_entries.cc
    clean_state.cc
    cleaner.cc
    codec.cc
    context.cc
    fetch.cc
    fetch_parts.cc
    gather.cc
    joined_batches.cc
    kept_places.cc
    kept_records.cc
    kept_segments.cc
    key_census.cc
    key_index.cc
    key_mode.cc
    key_reads.cc
    key_upkeep.cc
    landmarks.cc
    log_front.cc
    partition.cc
    partition_machine.cc
    pending_batches.cc
    produce.cc
    producer_state.cc
    record_set.cc
    record_walk.cc
    repeated_batch.cc
    retention.cc
    unapplied_keys.cc
  PUBLIC flotilla_raft flotilla_refusal
  PRIVATE ${FLOTILLA_LZ4} ${FLOTILLA_ZSTD})
