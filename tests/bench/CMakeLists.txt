flotilla_python_test(bench_compare_test SCRIPT compare_test.py)

# With sanitizers the figures mean nothing, and ThreadSanitizer has its own operator new, as raft_host_bench does.
if(FLOTILLA_SANITIZE)
  return()
endif()

# The macro BENCHMARK expands to __COUNTER__, which clang's -Wpedantic reports at our line.
set_property(SOURCE raft_core_bench.cc raft_host_bench.cc PROPERTY COMPILE_OPTIONS $<$<CXX_COMPILER_ID:Clang>:-Wno-c2y-extensions>)

flotilla_binary(storage_bench SOURCES storage_bench.cc LIBRARIES flotilla_rocks)
flotilla_binary(raft_core_bench SOURCES raft_core_bench.cc LIBRARIES flotilla_raft_core benchmark::benchmark)
flotilla_binary(raft_host_bench SOURCES raft_host_bench.cc LIBRARIES flotilla_host_cluster benchmark::benchmark)
