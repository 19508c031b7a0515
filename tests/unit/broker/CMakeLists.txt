# What the broker says about what it knows: pure. The broker as a whole: tests/sim/broker and tests/cluster.
flotilla_test(
  broker_test
  SOURCES backlogs_test.cc
          broker_pair.cc
          broker_test.cc
          cluster_clock_test.cc
          cluster_life_test.cc
          commit_split_test.cc
          committed_entry_test.cc
          dead_letter_test.cc
          disk_fitness_test.cc
          disk_forecast_test.cc
          fence_gate_test.cc
          group_lag_test.cc
          health_hints_test.cc
          leader_table_test.cc
          move_step_test.cc
          move_view_test.cc
          node_view_test.cc
          open_transaction_reporter_test.cc
          pace_test.cc
          queue_admin_test.cc
          read_end_test.cc
          replica_recovery_test.cc
          replicas_test.cc
          routing_test.cc
          stale_metadata_test.cc
          transaction_calls_test.cc
          transaction_gate_test.cc
          worker_calls_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_broker flotilla_metadata_scene flotilla_host_cluster flotilla_memory_store flotilla_partitioner flotilla_produce_split flotilla_security)
flotilla_python_test(broker_layers_test SCRIPT layers_test.py)
