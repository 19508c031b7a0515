flotilla_test(
  client_rpc_test
  SOURCES connections_test.cc
          fetch_budget_test.cc
          fetch_codec_test.cc
          incomplete_requests_test.cc
          limits_test.cc
          port_scene.cc
          produce_codec_test.cc
          produce_split_test.cc
          standard_calls_test.cc
          stream_test.cc
          unary_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_client_codec flotilla_partitioner lz4 zstd flotilla_client_rpc flotilla_grpc_status flotilla_proto
            flotilla_standard)
