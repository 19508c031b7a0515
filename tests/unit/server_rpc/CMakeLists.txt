flotilla_test(
  server_rpc_test
  SOURCES handshakes_test.cc
          listener_test.cc
          peer_codec_test.cc
          refused_connection_test.cc
  LIBRARIES flotilla_peer_codec flotilla_messages flotilla_listener)
