flotilla_test(
  locks_test
  SOURCES keys_test.cc locks_test.cc store_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_locks)
