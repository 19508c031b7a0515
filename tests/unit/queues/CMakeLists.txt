flotilla_test(
  queues_test
  SOURCES queue_export_test.cc queue_log_test.cc queue_model.cc queue_model_test.cc queue_test.cc values_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_queues)
