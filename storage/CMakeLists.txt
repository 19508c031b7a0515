# README.md says what each folder is for.
# Only rocks sees RocksDB, and nobody through its headers.
flotilla_library(
  flotilla_base
  SOURCES base/clock.cc base/crc32c.cc base/ids.cc base/status.cc
  PUBLIC glog::glog Threads::Threads)
find_library(FLOTILLA_LZ4 lz4 REQUIRED)   # liblz4-dev
find_library(FLOTILLA_ZSTD zstd REQUIRED) # libzstd-dev
flotilla_library(
  flotilla_compression
  SOURCES base/compression.cc
  PUBLIC flotilla_base
  PRIVATE ${FLOTILLA_LZ4} ${FLOTILLA_ZSTD})
flotilla_library(
  flotilla_log
  SOURCES log/batch_header.cc log/entry_codec.cc log/log_store.cc log/task_check.cc
  PUBLIC flotilla_base)

add_subdirectory(tls)
if(NOT FLOTILLA_CLIENT_ONLY)
  add_subdirectory(http)
  add_subdirectory(kafka)
  add_subdirectory(memory)
  add_subdirectory(objects)
  add_subdirectory(oidc)
  add_subdirectory(rocks)
  add_subdirectory(tier)
endif()
