flotilla_test(
  paths_test
  SOURCES keys_test.cc locks_test.cc table_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_paths)
flotilla_test(fence_gate_test SOURCES fence_gate_test.cc LIBRARIES flotilla_broker)
