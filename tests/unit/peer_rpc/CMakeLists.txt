flotilla_test(
  peer_rpc_test
  SOURCES call_stream_test.cc
          forward_codec_test.cc
          grpc_status_test.cc
          grpc_tuning_test.cc
          peer_network_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_forward_codec flotilla_errors flotilla_messages flotilla_peer_rpc flotilla_grpc_status flotilla_grpc_tuning
            flotilla_listener gRPC::grpc++)
