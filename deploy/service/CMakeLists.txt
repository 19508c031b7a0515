# What flotillad and flotilla-gateway share as long-running services.
find_package(yaml-cpp CONFIG REQUIRED) # libyaml-cpp-dev

flotilla_library(
  flotilla_config_syntax
  SOURCES address.cc text_form.cc values.cc yaml_document.cc
  PUBLIC flotilla_base
  PRIVATE yaml-cpp)

flotilla_library(
  flotilla_metrics
  SOURCES latency_histogram.cc metrics.cc pages.cc
  PUBLIC flotilla_base)

flotilla_library(
  flotilla_service_manager
  SOURCES service_manager.cc
  PUBLIC flotilla_base)

flotilla_library(
  flotilla_grpc_tuning
  SOURCES grpc_tuning.cc
  PRIVATE absl::synchronization gRPC::gpr glog::glog ${CMAKE_DL_LIBS})
get_target_property(grpc_library_type gRPC::grpc TYPE)
if(gRPC_VERSION MATCHES "^1\\.51\\." AND grpc_library_type STREQUAL "SHARED_LIBRARY")
  target_compile_definitions(flotilla_grpc_tuning PUBLIC FLOTILLA_SHARED_GRPC_1_51)
endif()

add_subdirectory(http)
