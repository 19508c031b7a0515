flotilla_test(
  raft_scenarios
  SOURCES cluster.cc
          disk.cc
          expectations.cc
          fields.cc
          forge.cc
          main.cc
          oracle.cc
          runner.cc
          script.cc
          slow_disks_test.cc
  LIBRARIES flotilla_raft_core flotilla_log)
target_compile_definitions(raft_scenarios PRIVATE RAFT_SCENARIOS_DIR="${CMAKE_CURRENT_SOURCE_DIR}/scenarios")
