flotilla_test(peer_codec_test SOURCES peer_codec_test.cc LIBRARIES flotilla_peer_codec flotilla_messages)
# Designated initializers leave out what keeps its default.
flotilla_test(listener_test SOURCES handshakes_test.cc listener_test.cc refused_connection_test.cc LIBRARIES flotilla_listener)
