# Designated initializers leave out what keeps its default.

flotilla_library(
  flotilla_partition_cluster
  SOURCES partition_cluster.cc
  PUBLIC flotilla_partition flotilla_memory_store lz4 zstd)

flotilla_test(partition_record_set_test SOURCES record_set_test.cc LIBRARIES flotilla_partition_cluster)
flotilla_test(partition_codec_test SOURCES codec_test.cc LIBRARIES flotilla_partition_cluster)
flotilla_test(partition_batch_test SOURCES batch_test.cc LIBRARIES flotilla_partition_cluster)
flotilla_test(partition_producer_state_test SOURCES producer_state_test.cc LIBRARIES flotilla_partition_cluster)
flotilla_test(partition_produce_test SOURCES produce_test.cc LIBRARIES flotilla_partition_cluster)
flotilla_test(partition_fetch_test SOURCES fetch_test.cc LIBRARIES flotilla_partition_cluster)
flotilla_test(partition_retention_test SOURCES retention_test.cc time_index_test.cc LIBRARIES flotilla_partition_cluster)
flotilla_test(partition_machine_test SOURCES partition_machine_test.cc LIBRARIES flotilla_partition_cluster)
flotilla_test(partition_keys_test SOURCES keys_test.cc offset_map_test.cc cleanup_change_test.cc segments_test.cc
              LIBRARIES flotilla_partition_cluster)
flotilla_test(partition_compaction_state_test SOURCES compaction_state_test.cc LIBRARIES flotilla_partition_cluster)
