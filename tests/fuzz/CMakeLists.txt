# Everything that parses bytes from disk or network. tests/run.sh --label fuzz lets libFuzzer loose on them; the default set
# replays the corpora.
flotilla_fuzzer(entry_fuzzer SOURCES entry_fuzzer.cc LIBRARIES flotilla_log CORPUS corpus/entry)
flotilla_fuzzer(rows_fuzzer SOURCES rows_fuzzer.cc LIBRARIES flotilla_rocks CORPUS corpus/rows)
flotilla_fuzzer(identity_fuzzer SOURCES identity_fuzzer.cc LIBRARIES flotilla_rocks CORPUS corpus/identity)
flotilla_fuzzer(evidence_fuzzer SOURCES evidence_fuzzer.cc LIBRARIES flotilla_rocks CORPUS corpus/evidence)
flotilla_fuzzer(tier_fuzzer SOURCES tier_fuzzer.cc LIBRARIES flotilla_objects flotilla_tier_format CORPUS corpus/tier)
if(TARGET flotilla_partition)
  flotilla_fuzzer(record_set_fuzzer SOURCES record_set_fuzzer.cc LIBRARIES flotilla_partition CORPUS corpus/record_set)
  flotilla_fuzzer(batch_fuzzer SOURCES batch_fuzzer.cc LIBRARIES flotilla_partition CORPUS corpus/batch)
endif()
if(TARGET flotilla_security)
  flotilla_fuzzer(credentials_fuzzer SOURCES credentials_fuzzer.cc LIBRARIES flotilla_security CORPUS corpus/credentials)
  flotilla_fuzzer(jwt_fuzzer SOURCES jwt_fuzzer.cc LIBRARIES flotilla_security CORPUS corpus/jwt)
endif()
if(TARGET flotilla_config)
  flotilla_fuzzer(config_fuzzer SOURCES config_fuzzer.cc LIBRARIES flotilla_config CORPUS corpus/config)
endif()
if(TARGET flotilla_peer_codec)
  flotilla_fuzzer(
    peer_message_fuzzer
    SOURCES peer_message_fuzzer.cc
    LIBRARIES flotilla_peer_codec flotilla_messages
    CORPUS corpus/peer_message)
endif()
if(TARGET flotilla_client_codec)
  flotilla_fuzzer(
    produce_request_fuzzer
    SOURCES produce_request_fuzzer.cc
    LIBRARIES flotilla_client_codec
    CORPUS corpus/produce_request)
endif()
if(TARGET flotilla_partition)
  flotilla_fuzzer(
    partition_machine_fuzzer SOURCES partition_machine_fuzzer.cc LIBRARIES flotilla_partition CORPUS corpus/partition_machine)
endif()
if(TARGET flotilla_metadata)
  flotilla_fuzzer(metadata_fuzzer SOURCES metadata_fuzzer.cc LIBRARIES flotilla_metadata CORPUS corpus/metadata)
endif()
if(TARGET flotilla_peer_codec AND TARGET flotilla_host_cluster)
  flotilla_fuzzer(
    peer_step_fuzzer SOURCES peer_step_fuzzer.cc LIBRARIES flotilla_peer_codec flotilla_host_cluster CORPUS corpus/peer_step)
endif()
if(TARGET flotilla_forward_codec)
  flotilla_fuzzer(
    forward_fuzzer SOURCES forward_fuzzer.cc LIBRARIES flotilla_forward_codec flotilla_messages CORPUS corpus/forward)
endif()
if(TARGET flotilla_listener)
  flotilla_fuzzer(
    refused_connection_fuzzer SOURCES refused_connection_fuzzer.cc LIBRARIES flotilla_listener CORPUS corpus/refused_connection)
endif()
if(TARGET flotilla_http)
  flotilla_fuzzer(http_fuzzer SOURCES http_fuzzer.cc LIBRARIES flotilla_http CORPUS corpus/http)
endif()
if(TARGET flotilla_text)
  flotilla_fuzzer(fetched_fuzzer SOURCES fetched_fuzzer.cc LIBRARIES flotilla_text CORPUS corpus/fetched)
endif()
if(TARGET flotilla_kafka_wire)
  foreach(parser kafka_consumer_protocol kafka_message kafka_records)
    flotilla_fuzzer(${parser}_fuzzer SOURCES ${parser}_fuzzer.cc LIBRARIES flotilla_kafka_wire CORPUS corpus/${parser})
  endforeach()
  foreach(parser gateway_http gateway_text kafka_sasl kafka_topic_configs)
    flotilla_fuzzer(${parser}_fuzzer SOURCES ${parser}_fuzzer.cc LIBRARIES flotilla_gateway_program CORPUS corpus/${parser})
  endforeach()
endif()
if(TARGET flotilla_schemas)
  foreach(parser schema_avro schema_json schema_protobuf)
    flotilla_fuzzer(${parser}_fuzzer SOURCES ${parser}_fuzzer.cc LIBRARIES flotilla_schemas CORPUS corpus/${parser})
  endforeach()
  flotilla_fuzzer(schema_registry_fuzzer SOURCES schema_registry_fuzzer.cc LIBRARIES flotilla_gateway_http_records CORPUS corpus/schema_registry)
endif()
