flotilla_library(flotilla_metadata_scene SOURCES scene.cc PUBLIC flotilla_metadata GTest::gmock)

flotilla_test(
  metadata_test
  SOURCES cluster_test.cc
          controller_test.cc
          deleted_topics_test.cc
          failure_domains_test.cc
          leader_racks_test.cc
          healing_test.cc
          image_test.cc
          kafka_topics_test.cc
          leader_balance_test.cc
          machine_test.cc
          mending_test.cc
          move_plan_test.cc
          movement_test.cc
          moves_test.cc
          node_changes_test.cc
          nodes_test.cc
          partition_plan_test.cc
          partition_reset_test.cc
          persistent_map_test.cc
          placement_test.cc
          producers_test.cc
          properties_test.cc
          replication_test.cc
          survivors_test.cc
          topic_modes_test.cc
          topics_test.cc
          transactional_topics_test.cc
          uuid_test.cc
          voters_test.cc
  LIBRARIES flotilla_metadata_scene flotilla_memory_store)
