flotilla_test(
  store_suite_test
  SOURCES append_test.cc
          group_test.cc
          memory_machine.cc
          random_test.cc
          read_test.cc
          rocks_machine.cc
          writer_test.cc
  TIMEOUT 300
  LIBRARIES flotilla_memory_store flotilla_rocks flotilla_faults)
