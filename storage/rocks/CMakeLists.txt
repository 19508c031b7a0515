flotilla_library(
  flotilla_rocks
  SOURCES ballast.cc
          batch_positions.cc
          compaction_brake.cc
          compaction_guard.cc
          crc_interposition.cc
          data_directory.cc
          deleted_rows.cc
          engine.cc
          engine_observers.cc
          evidence.cc
          group.cc
          janitor.cc
          kept_files.cc
          kept_space.cc
          loader.cc
          log_filter.cc
          log_row.cc
          posix_file.cc
          reader.cc
          recovery.cc
          rocks_status.cc
          rocks_store.cc
          rows.cc
          small_tables.cc
          stopped_store.cc
          sweeper.cc
          table_pointers.cc
          table_usage.cc
          task_batch.cc
          tail_cache.cc
          turns.cc
          wal_file_system.cc
          writer.cc
  PUBLIC flotilla_log
  PRIVATE RocksDB::rocksdb-shared ${CMAKE_DL_LIBS})
