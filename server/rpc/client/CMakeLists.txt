# The codecs know no gRPC.
flotilla_library(
  flotilla_client_codec
  SOURCES fetch_codec.cc fetch_budget.cc produce_codec.cc
  HEADERS messages
  PUBLIC flotilla_partition flotilla_metadata flotilla_messages flotilla_errors flotilla_produce_split)

# The port for clients.
flotilla_library(
  flotilla_client_rpc
  SOURCES call_input.cc client_server.cc client_waits.cc edge.cc event_streams.cc health_calls.cc method_table.cc
          port_probe.cc produce_stream.cc reflection_call.cc unary_calls.cc
  HEADERS messages
  PUBLIC flotilla_client_codec flotilla_port_guard
  PRIVATE flotilla_methods flotilla_server_port flotilla_grpc_status flotilla_grpc_base flotilla_standard gRPC::grpc++)
