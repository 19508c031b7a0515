# The set `kafka`: Kafka Connect, Debezium, Kafka Streams and Flink against gateways, a mirror from Kafka, and the comparison with Kafka.
# A test whose tools are missing is reported as skipped.
foreach(test admin_tools client_matrix connect debezium differential group_migration mirror_kafka oauth racks share_clients
             share_differential stream_processing)
  flotilla_python_test(
    kafka_${test}_test
    SCRIPT ${test}_test.py
    LABEL kafka
    TIMEOUT 1800
    ENVIRONMENT FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA=$<TARGET_FILE:flotilla_cli> FLOTILLA_GATEWAY=$<TARGET_FILE:flotilla_gateway>
                FLOTILLA_CLUSTER_EVIDENCE=${CMAKE_CURRENT_BINARY_DIR})
endforeach()
