# Forwarded calls as bytes: no gRPC.
flotilla_library(
  flotilla_forward_codec
  SOURCES forward_answer_codec.cc forward_request_codec.cc
  HEADERS messages
  PUBLIC flotilla_partition flotilla_metadata flotilla_base protobuf::libprotobuf
  PRIVATE flotilla_errors flotilla_messages flotilla_peer_codec)

flotilla_library(
  flotilla_peer_rpc
  SOURCES
    call_stream.cc
    client_stream.cc
    connection.cc
    edge_timer.cc
    forward_client.cc
    inbound_calls.cc
    link_log.cc
    live_streams.cc
    peer_call.cc
    peer_guard.cc
    peer_network.cc
    peer_server.cc
    raft_channel.cc
    server_stream.cc
  HEADERS messages
  PUBLIC flotilla_peer_codec flotilla_partition flotilla_metadata flotilla_messages flotilla_grpc_base
          flotilla_listener
  PRIVATE flotilla_forward_codec flotilla_port_guard flotilla_server_port flotilla_grpc_status flotilla_errors gRPC::grpc++)
