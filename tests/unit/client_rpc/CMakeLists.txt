flotilla_test(
  client_codec_test
  SOURCES produce_codec_test.cc produce_split_test.cc fetch_codec_test.cc fetch_budget_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_client_codec flotilla_partitioner lz4 zstd)
flotilla_test(
  client_port_test
  SOURCES connections_test.cc incomplete_requests_test.cc limits_test.cc port_scene.cc standard_calls_test.cc stream_test.cc unary_test.cc
  HEADERS services
  LIBRARIES flotilla_client_rpc flotilla_grpc_status flotilla_proto flotilla_standard lz4 zstd)
