flotilla_test(
  kafka_wire_test
  SOURCES kafka_codec_test.cc kafka_records_test.cc
  LIBRARIES flotilla_kafka_wire flotilla_messages ${FLOTILLA_SNAPPY} ${FLOTILLA_ZLIB} ${FLOTILLA_ZSTD})

flotilla_test(
  gateway_test
  SOURCES acl_mapping_test.cc config_test.cc data_path_test.cc kafka_mapping_test.cc memory_limits_test.cc
          delayed_request_filter_test.cc oldest_batches_test.cc sasl_messages_test.cc session_test.cc task_test.cc
          http_parser_test.cc http_records_test.cc http_router_test.cc http_writer_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_gateway_program flotilla_local_console)

flotilla_test(kafka_topic_configs_test SOURCES topic_configs_test.cc LIBRARIES flotilla_gateway_kafka)
flotilla_test(gateway_port_monitor_test SOURCES port_monitor_test.cc LIBRARIES flotilla_gateway_net)
