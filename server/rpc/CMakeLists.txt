# The codec needs protobuf's streams, and no gRPC.
flotilla_library(
  flotilla_peer_codec
  SOURCES peer_codec.cc peer_rules.cc
  HEADERS messages
  PUBLIC flotilla_raft protobuf::libprotobuf)

# Errors as headers; knows no gRPC.
flotilla_library(
  flotilla_error_details
  SOURCES error_details.cc
  HEADERS messages
  PUBLIC flotilla_base flotilla_messages
  PRIVATE flotilla_errors)

# What every gRPC edge uses.
flotilla_library(
  flotilla_grpc_status
  SOURCES grpc_status.cc
  HEADERS messages
  PUBLIC flotilla_base
  PRIVATE flotilla_error_details flotilla_errors flotilla_messages gRPC::grpc++)
flotilla_library(
  flotilla_grpc_base
  SOURCES byte_buffer.cc credentials.cc library_log.cc
  HEADERS messages
  PUBLIC flotilla_base flotilla_tls protobuf::libprotobuf
  PRIVATE flotilla_errors gRPC::grpc++)

# Ports whose connections are counted and limited. The listener knows no gRPC.
flotilla_library(
  flotilla_listener
  SOURCES listener.cc refused_connection.cc socket_reads.cc socket_traffic.cc sockets.cc
  PUBLIC flotilla_base
  PRIVATE flotilla_error_details)
flotilla_library(
  flotilla_server_port
  SOURCES server_port.cc
  HEADERS messages
  PUBLIC flotilla_listener gRPC::grpc++
  PRIVATE flotilla_errors)

add_subdirectory(guard)
add_subdirectory(peer)
add_subdirectory(client)
