flotilla_test(
  kafka_wire_test
  SOURCES kafka_codec_test.cc kafka_records_test.cc
  LIBRARIES flotilla_kafka_wire flotilla_messages ${FLOTILLA_SNAPPY} ${FLOTILLA_ZLIB} ${FLOTILLA_ZSTD})
