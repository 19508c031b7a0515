flotilla_test(
  server_rpc_test
  SOURCES byte_buffer_test.cc
          handshakes_test.cc
          listener_test.cc
          peer_codec_test.cc
          refused_connection_test.cc
  LIBRARIES flotilla_peer_codec flotilla_messages flotilla_listener flotilla_grpc_base gRPC::grpc++)
