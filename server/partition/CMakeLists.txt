# The broker's partition logic: no gRPC, no generated code.
find_library(FLOTILLA_LZ4 lz4 REQUIRED)   # liblz4-dev
find_library(FLOTILLA_ZSTD zstd REQUIRED) # libzstd-dev

flotilla_library(
  flotilla_partition
  SOURCES
    append_chains.cc
    batch.cc
    codec.cc
    compacted_positions.cc
    compacted_records.cc
    compacted_segments.cc
    compaction_codec.cc
    compaction_entries.cc
    compaction_state.cc
    compactor.cc
    context.cc
    fetch.cc
    fetch_parts.cc
    fetched_batch.cc
    gather.cc
    joined_batches.cc
    key_index.cc
    key_indexer.cc
    key_maintenance.cc
    key_mode.cc
    key_reads.cc
    lagging_keys.cc
    log_front.cc
    offset_map.cc
    partition.cc
    partition_machine.cc
    pending_batches.cc
    pending_transactions.cc
    produce.cc
    produce_checks.cc
    producer_state.cc
    record_finder.cc
    record_set.cc
    record_walk.cc
    repeated_batch.cc
    retention.cc
    scan_prefetch.cc
    time_index.cc
    time_search.cc
    topic_mode.cc
    transaction_index.cc
    transaction_marker.cc
    unapplied_keys.cc
  PUBLIC flotilla_raft flotilla_refusal
  PRIVATE ${FLOTILLA_LZ4} ${FLOTILLA_ZSTD})
