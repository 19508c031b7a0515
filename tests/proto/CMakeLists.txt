# The protos themselves: their style, their compatibility with what was promised, and what is written in their comments.
file(GLOB_RECURSE protos CONFIGURE_DEPENDS ${FLOTILLA_PROTO_DIR}/flotilla/*.proto)
set(descriptors ${CMAKE_CURRENT_BINARY_DIR}/flotilla.binpb)
set(golden ${CMAKE_CURRENT_SOURCE_DIR}/golden/flotilla.binpb)

add_custom_command(
  OUTPUT ${descriptors}
  COMMAND
    protobuf::protoc --proto_path=${FLOTILLA_PROTO_DIR} --include_imports --include_source_info
    --descriptor_set_out=${descriptors} ${protos}
  DEPENDS ${protos} protobuf::protoc
  COMMENT "Generating descriptors with comments"
  VERBATIM)

flotilla_test(
  proto_test
  SOURCES catalogue_test.cc compatibility.cc compatibility_test.cc lint.cc lint_test.cc methods_test.cc partitioner_test.cc
          raw_test.cc ${descriptors}
  HEADERS message_tests
  LIBRARIES flotilla_methods flotilla_partitioner flotilla_base)
target_compile_definitions(
  proto_test PRIVATE FLOTILLA_DESCRIPTORS="${descriptors}" FLOTILLA_GOLDEN_DESCRIPTORS="${golden}"
                     FLOTILLA_PROTO_DIR="${FLOTILLA_PROTO_DIR}")

# Makes what the protos are now the promise that later changes are held against; commit the file with the change.
add_custom_target(
  flotilla_update_golden_protos
  COMMAND protobuf::protoc --proto_path=${FLOTILLA_PROTO_DIR} --include_imports --descriptor_set_out=${golden} ${protos}
  COMMENT "Writing ${golden}"
  VERBATIM)
