# A file system for RocksDB that fails when it is told to.
flotilla_library(flotilla_faults SOURCES fault_file_system.cc PUBLIC RocksDB::rocksdb-shared glog::glog)
# Groups that are written to at random, and what they have to look like afterwards.
flotilla_library(flotilla_workload SOURCES group_workload.cc PUBLIC flotilla_log)
# The main function of a fuzzer that is built without libFuzzer.
flotilla_library(flotilla_replay_corpus SOURCES replay_corpus.cc PUBLIC glog::glog)
