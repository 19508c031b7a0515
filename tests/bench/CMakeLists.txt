
flotilla_binary(storage_bench SOURCES storage_bench.cc LIBRARIES flotilla_rocks)
flotilla_binary(raft_core_bench SOURCES raft_core_bench.cc LIBRARIES flotilla_raft_core benchmark::benchmark)
flotilla_binary(coordination_load SOURCES coordination_load.cc LIBRARIES flotilla_client flotilla_messages absl::synchronization)
flotilla_binary(http_load SOURCES http_load.cc LIBRARIES flotilla_client HEADERS none)
include(raft_host.cmake)
flotilla_python_test(bench_compare_test SCRIPT compare_test.py)
