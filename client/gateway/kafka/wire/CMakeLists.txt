# Kafka's messages and record batches. No I/O.
find_library(FLOTILLA_SNAPPY snappy REQUIRED) # libsnappy-dev
find_library(FLOTILLA_ZLIB z REQUIRED)        # zlib1g-dev

flotilla_library(
  flotilla_kafka_wire
  SOURCES api.cc
          codec.cc
          compression.cc
          consumer_protocol.cc
          error_code.cc
          fetch_records.cc
          produce_records.cc
          record_formats.cc
  PUBLIC flotilla_base flotilla_client
  PRIVATE flotilla_compression ${FLOTILLA_LZ4} ${FLOTILLA_SNAPPY} ${FLOTILLA_ZLIB} ${FLOTILLA_ZSTD})
