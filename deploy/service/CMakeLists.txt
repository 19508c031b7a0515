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
  SOURCES grpc_tuning.cc process_exit.cc
  PRIVATE absl::synchronization gRPC::gpr glog::glog ${CMAKE_DL_LIBS})
get_target_property(grpc_library_type gRPC::grpc TYPE)
if(gRPC_VERSION MATCHES "^1\\.51\\." AND grpc_library_type STREQUAL "SHARED_LIBRARY")
  target_compile_definitions(flotilla_grpc_tuning PUBLIC FLOTILLA_SHARED_GRPC_1_51)
endif()

set(version_source ${CMAKE_CURRENT_BINARY_DIR}/version.cc)
add_custom_target(
  flotilla_version_source
  COMMAND ${CMAKE_COMMAND} -DVERSION=${PROJECT_VERSION} -DROOT=${PROJECT_SOURCE_DIR} -DOUTPUT=${version_source}
          -P ${PROJECT_SOURCE_DIR}/deploy/cmake/version.cmake
  BYPRODUCTS ${version_source}
  COMMENT "Reading the commit"
  VERBATIM)
add_library(flotilla_version STATIC ${version_source})
target_include_directories(flotilla_version PUBLIC ${PROJECT_SOURCE_DIR})
add_dependencies(flotilla_version flotilla_version_source)

add_subdirectory(http)
