# base and log hold the vocabulary and the contracts; rocks and memory are the two implementations; tls has keys and
# certificates. Only rocks sees RocksDB, and nobody through its headers.
flotilla_library(
  flotilla_base
  SOURCES base/clock.cc base/crc32c.cc base/ids.cc base/status.cc
  PUBLIC glog::glog Threads::Threads)
flotilla_library(
  flotilla_log
  SOURCES log/entry_codec.cc log/log_store.cc log/task_check.cc
  PUBLIC flotilla_base)

add_subdirectory(tls)
if(NOT FLOTILLA_CLIENT_ONLY)
  add_subdirectory(memory)
  add_subdirectory(rocks)
endif()
