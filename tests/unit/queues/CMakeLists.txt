flotilla_test(
  queues_test
  SOURCES queue_export_test.cc queue_log_test.cc queue_model.cc queue_model_test.cc queue_test.cc values_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_queues)

flotilla_long_test(queue_memory_test LABEL sim SOURCES queue_memory_test.cc HEADERS message_tests LIBRARIES flotilla_queues)
add_test(NAME sim.QueueModelLong COMMAND queues_test --gtest_filter=QueueModelTest.*)
set_tests_properties(sim.QueueModelLong PROPERTIES LABELS sim TIMEOUT 1800 ENVIRONMENT QUEUE_MODEL_SEEDS=250)
