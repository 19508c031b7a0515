flotilla_library(
  flotilla_partition_cluster
  SOURCES partition_cluster.cc
  PUBLIC flotilla_partition flotilla_memory_store lz4 zstd)

flotilla_test(
  partition_test
  SOURCES batch_test.cc
          cleanup_change_test.cc
          codec_test.cc
          compaction_lag_test.cc
          compaction_state_test.cc
          copies_test.cc
          fetch_test.cc
          follower_fetch_test.cc
          joined_batches_test.cc
          keys_test.cc
          offset_map_test.cc
          partition_machine_test.cc
          produce_failover_test.cc
          produce_test.cc
          producer_state_test.cc
          record_set_test.cc
          retention_test.cc
          scan_prefetch_test.cc
          segments_test.cc
          ticks_test.cc
          time_index_test.cc
          time_search_test.cc
          transaction_index_test.cc
          transactional_keys_test.cc
          transactions_test.cc
          wrapping_sequences_test.cc
  LIBRARIES flotilla_partition_cluster)
