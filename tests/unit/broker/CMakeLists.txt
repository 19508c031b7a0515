# What the broker says about what it knows: pure. The broker as a whole: tests/sim/broker and tests/cluster.
flotilla_test(broker_views_test SOURCES backlogs_test.cc cluster_clock_test.cc disk_forecast_test.cc group_lag_test.cc health_hints_test.cc move_view_test.cc node_view_test.cc pace_test.cc read_end_test.cc HEADERS message_tests LIBRARIES flotilla_broker flotilla_metadata_scene)
flotilla_test(broker_leader_table_test SOURCES leader_table_test.cc HEADERS message_tests LIBRARIES flotilla_broker)
flotilla_test(broker_move_step_test SOURCES move_step_test.cc HEADERS message_tests LIBRARIES flotilla_broker)
flotilla_test(broker_replicas_test SOURCES replicas_test.cc HEADERS message_tests LIBRARIES flotilla_broker flotilla_host_cluster flotilla_metadata_scene)
flotilla_test(broker_membership_test SOURCES broker_test.cc cluster_life_test.cc HEADERS message_tests LIBRARIES flotilla_broker flotilla_host_cluster flotilla_metadata_scene)
flotilla_test(broker_disk_fitness_test SOURCES disk_fitness_test.cc HEADERS message_tests LIBRARIES flotilla_broker flotilla_memory_store)
