# What keeps a port's memory bounded, whatever its callers do. Only the intake knows gRPC.
flotilla_library(
  flotilla_port_guard
  SOURCES connections.cc incomplete_requests.cc intake.cc
  HEADERS messages
  PUBLIC flotilla_listener
  PRIVATE gRPC::grpc++)
