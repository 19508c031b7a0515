flotilla_test(
  locks_test
  SOURCES keys_test.cc locks_test.cc store_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_locks)
flotilla_test(fence_gate_test SOURCES fence_gate_test.cc LIBRARIES flotilla_broker)
