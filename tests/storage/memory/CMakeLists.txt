flotilla_test(
  memory_store_test
  SOURCES fair_queue_test.cc
          memory_disk_test.cc
  LIBRARIES flotilla_memory_store flotilla_log)
