# The records are protobuf messages, generated here and not with the other protos: this library links no gRPC. Nobody else generates
# metadata_record.proto, because a program cannot hold two copies of one proto file.
find_package(Protobuf REQUIRED)
set(generated_dir ${CMAKE_CURRENT_BINARY_DIR}/generated)
file(MAKE_DIRECTORY ${generated_dir})
set(record_proto ${PROJECT_SOURCE_DIR}/proto/flotilla/internal/v1/metadata_record.proto)
set(record_code ${generated_dir}/flotilla/internal/v1/metadata_record.pb)
add_custom_command(
  OUTPUT ${record_code}.h ${record_code}.cc
  COMMAND protobuf::protoc --proto_path=${PROJECT_SOURCE_DIR}/proto --cpp_out=${generated_dir} ${record_proto}
  DEPENDS ${record_proto} protobuf::protoc
  COMMENT "Generating code from ${record_proto}"
  VERBATIM)
add_library(flotilla_metadata_record_proto STATIC ${record_code}.cc ${record_code}.h)
target_include_directories(flotilla_metadata_record_proto SYSTEM PUBLIC ${generated_dir})
target_link_libraries(flotilla_metadata_record_proto PUBLIC protobuf::libprotobuf)
target_compile_options(flotilla_metadata_record_proto PRIVATE -w -g0)
flotilla_light(flotilla_metadata_record_proto)

flotilla_library(
  flotilla_metadata
  SOURCES access.cc
          balance.cc
          change_feed.cc
          cluster_model.cc
          config_schema.cc
          dead_letter_topics.cc
          difference.cc
          failure_domains.cc
          founding.cc
          healing.cc
          image.cc
          image_codec.cc
          compacted_topics.cc
          leader_balance.cc
          leader_racks.cc
          leader_spread.cc
          liveness.cc
          membership.cc
          mending.cc
          metadata_controller.cc
          metadata_log.cc
          metadata_machine.cc
          move_plan.cc
          moves.cc
          partition_reset.cc
          node_changes.cc
          node_rules.cc
          partition_plan.cc
          placement.cc
          producers.cc
          records.cc
          recovery.cc
          replay.cc
          replay_replicas.cc
          replication.cc
          request_memory.cc
          deleted_topics.cc
          survivors.cc
          tiered_topics.cc
          topic_modes.cc
          topic_rules.cc
          topics.cc
          transactional_topics.cc
          uuid.cc
          voters.cc
  HEADERS light
  PUBLIC flotilla_raft flotilla_refusal flotilla_metadata_record_proto)
# Designated initializers leave out what keeps its default.
