flotilla_library(flotilla_host_cluster SOURCES host_cluster.cc PUBLIC flotilla_raft flotilla_memory_store)

flotilla_test(
  raft_node_test
  SOURCES heartbeat_test.cc
          host_snapshot_test.cc
          host_storage_test.cc
          leader_lost_test.cc
          raft_host_test.cc
          recovery_rate_test.cc
          survivor_test.cc
          thread_executor_test.cc
          thread_pool_test.cc
          threaded_host_test.cc
          timer_wheel_test.cc
          waiting_test.cc
  LIBRARIES flotilla_host_cluster flotilla_raft flotilla_rocks)
