# Mirror, backup and restore. Only the CLI links this, so librdkafka and libsodium stay out of the C++ client and the daemon.
find_library(FLOTILLA_RDKAFKA rdkafka REQUIRED) # librdkafka-dev
find_library(FLOTILLA_SODIUM sodium REQUIRED)   # libsodium-dev

# The stored formats. They are no API, so they are not in proto/.
set(generated_dir ${CMAKE_CURRENT_BINARY_DIR}/generated)
file(MAKE_DIRECTORY ${generated_dir})
set(format_code "")
foreach(name backup/manifest mirror/status)
  set(proto ${CMAKE_CURRENT_SOURCE_DIR}/${name}.proto)
  set(code ${generated_dir}/client/copy/${name}.pb)
  add_custom_command(
    OUTPUT ${code}.h ${code}.cc
    COMMAND protobuf::protoc --proto_path=${PROJECT_SOURCE_DIR}/proto --proto_path=${PROJECT_SOURCE_DIR} --cpp_out=code_size:${generated_dir}
            ${proto}
    DEPENDS ${proto} protobuf::protoc
    COMMENT "Generating code from ${proto}"
    VERBATIM)
  list(APPEND format_code ${code}.h ${code}.cc)
endforeach()
add_library(flotilla_copy_formats STATIC ${format_code})
target_include_directories(flotilla_copy_formats SYSTEM PUBLIC ${generated_dir})
target_link_libraries(flotilla_copy_formats PUBLIC flotilla_messages)
target_compile_options(flotilla_copy_formats PRIVATE -w -g0)
flotilla_light(flotilla_copy_formats)

set(engine_sources account.cc chunk.cc commit_markers.cc engine.cc holes.cc patterns.cc queue_state.cc record_digests.cc)

# The clusters that the engine reads and writes.
set(flotilla_sources copy_requests.cc flotilla_calls.cc flotilla_queues.cc flotilla_reader.cc flotilla_sink.cc flotilla_source.cc
                     flotilla_writer.cc node_calls.cc sink_changes.cc)
list(TRANSFORM flotilla_sources PREPEND flotilla/)
set(kafka_sources kafka/kafka_client.cc kafka/kafka_reader.cc kafka/kafka_records.cc kafka/kafka_source.cc)

# mirror/
set(mirror_sources mirror/compare.cc mirror/decisions.cc mirror/hidden_consumers.cc mirror/mirror.cc mirror/needed_grants.cc
    mirror/offset_sync.cc mirror/promote.cc mirror/queue_sync.cc mirror/resolve.cc mirror/site.cc mirror/status.cc mirror/topic_copier.cc)

# backup/
set(backup_sources backup_plan.cc backup_reader.cc backup_writer.cc catalog.cc checkpoints.cc coordinator_backup.cc create.cc
                   encryption.cc format.cc job_runner.cc object_store.cc prune.cc restore.cc restore_choice.cc restore_offsets.cc
                   store_lock.cc verify.cc)
list(TRANSFORM backup_sources PREPEND backup/)

set(tier_sources tier/cluster_comparison.cc tier/histories.cc tier/tier_catalog.cc tier/tier_source.cc tier/tier_verify.cc)
set(export_sources export/export.cc export/parquet_writer.cc)

flotilla_library(
  flotilla_copy
  SOURCES ${engine_sources} ${flotilla_sources} ${kafka_sources} ${mirror_sources} ${backup_sources} ${tier_sources} ${export_sources}
  HEADERS light
  PUBLIC flotilla_client flotilla_messages flotilla_copy_formats flotilla_objects flotilla_tier_format
  PRIVATE flotilla_kafka_batch flotilla_kafka_topic_configs flotilla_tls ${FLOTILLA_RDKAFKA} ${FLOTILLA_SODIUM})
