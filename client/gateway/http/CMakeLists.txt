# The HTTP API and the console's server, for flotilla-gateway and `flotilla console`. Each library uses only those above it.

flotilla_library(
  flotilla_gateway_http_base
  SOURCES charset.cc errors.cc message.cc
  HEADERS light
  PUBLIC flotilla_gateway_schemas flotilla_text)

# The plain routes.
flotilla_library(
  flotilla_gateway_http_records
  SOURCES records/cursor.cc
          records/event_stream.cc
          records/field_filter.cc
          records/produce_plan.cc
          records/produce_queue.cc
          records/produce_route.cc
          records/read_page.cc
          records/read_query.cc
          records/read_ranges.cc
          records/read_record.cc
          records/read_scan.cc
          records/record_openapi.cc
          records/record_parameters.cc
          records/record_renderer.cc
          records/record_routes.cc
          records/record_support.cc
          records/text_search.cc
  HEADERS messages
  PUBLIC flotilla_gateway_http_base
  PRIVATE flotilla_partitioner)

# The descriptors in generated code lack the comments of the .proto files, which the OpenAPI document quotes.
file(GLOB api_protos CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/proto/flotilla/v1/*.proto)
set(api_descriptors ${CMAKE_CURRENT_BINARY_DIR}/api_descriptors.bin)
add_custom_command(
  OUTPUT ${api_descriptors}
  COMMAND protobuf::protoc --proto_path=${PROJECT_SOURCE_DIR}/proto --include_imports --include_source_info
          --descriptor_set_out=${api_descriptors} ${api_protos}
  DEPENDS ${api_protos} protobuf::protoc
  VERBATIM)

# A library of its own, so that a change to the console recompiles one small file.
flotilla_library(flotilla_console_files SOURCES console/console_files.cc HEADERS none)
set_target_properties(flotilla_console_files PROPERTIES CXX_COMPILER_LAUNCHER "") # ccache does not see the embedded files change
add_dependencies(flotilla_console_files flotilla_console_bundle)
target_compile_definitions(flotilla_console_files PRIVATE FLOTILLA_CONSOLE_DIR="${FLOTILLA_CONSOLE_DIR}"
                                                          FLOTILLA_API_DESCRIPTORS="${api_descriptors}")
set_source_files_properties(console/console_files.cc PROPERTIES OBJECT_DEPENDS "${FLOTILLA_CONSOLE_FILES};${api_descriptors}"
                                                        SKIP_UNITY_BUILD_INCLUSION ON)

# Beast's templates stay out of the other sources' unit.
set_source_files_properties(request_parser.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
flotilla_library(
  flotilla_gateway_http
  SOURCES api_methods.cc
          cluster_authenticator.cc
          connection.cc
          openapi.cc
          origin.cc
          registry_route.cc
          request_parser.cc
          router.cc
          server.cc
          console/session_routes.cc
          socket_writer.cc
          console/static_routes.cc
          unary_route.cc
  HEADERS light
  PUBLIC flotilla_gateway_http_records
  PRIVATE flotilla_console_files Boost::headers)

# The server of `flotilla console`.
flotilla_library(
  flotilla_local_console
  SOURCES console/link_authenticator.cc console/local_console.cc
  HEADERS light
  PUBLIC flotilla_client
  PRIVATE flotilla_gateway_http flotilla_tls)
