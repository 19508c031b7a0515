# The HTTP API and the console's server, for flotilla-gateway and `flotilla console`. Each library uses only those above it.

flotilla_library(
  flotilla_gateway_http_base
  SOURCES charset.cc errors.cc message.cc
  HEADERS light
  PUBLIC flotilla_gateway_schemas flotilla_text)

# The plain routes.
flotilla_library(
  flotilla_gateway_http_records
  SOURCES cursor.cc
          event_stream.cc
          field_filter.cc
          produce_plan.cc
          produce_queue.cc
          produce_route.cc
          read_page.cc
          read_query.cc
          read_ranges.cc
          read_record.cc
          read_scan.cc
          record_openapi.cc
          record_parameters.cc
          record_renderer.cc
          record_routes.cc
          record_support.cc
          text_search.cc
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
flotilla_library(flotilla_console_files SOURCES console_files.cc HEADERS none)
set_target_properties(flotilla_console_files PROPERTIES CXX_COMPILER_LAUNCHER "") # ccache does not see the embedded files change
add_dependencies(flotilla_console_files flotilla_console_bundle)
target_compile_definitions(flotilla_console_files PRIVATE FLOTILLA_CONSOLE_DIR="${FLOTILLA_CONSOLE_DIR}"
                                                          FLOTILLA_API_DESCRIPTORS="${api_descriptors}")
set_source_files_properties(console_files.cc PROPERTIES OBJECT_DEPENDS "${FLOTILLA_CONSOLE_FILES};${api_descriptors}"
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
          session_routes.cc
          socket_writer.cc
          static_routes.cc
          unary_route.cc
  HEADERS light
  PUBLIC flotilla_gateway_http_records
  PRIVATE flotilla_console_files Boost::headers)

# The server of `flotilla console`.
flotilla_library(
  flotilla_local_console
  SOURCES link_authenticator.cc local_console.cc
  HEADERS light
  PUBLIC flotilla_client
  PRIVATE flotilla_gateway_http flotilla_tls)
