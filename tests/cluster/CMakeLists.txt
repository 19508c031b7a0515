# Three real nodes on loopback and clients on generated code. Each file is a test with a cluster of its own.
flotilla_python_test(cluster_history_test SCRIPT history_test.py)
flotilla_python_test(cluster_linearizable_test SCRIPT linearizable_test.py)

# flotilla_cluster_test(NAME SCRIPT LABEL KIND [variable=value...])
function(flotilla_cluster_test name script label kind)
  flotilla_python_test(
    ${name}
    SCRIPT ${script}
    LABEL ${label}
    KIND ${kind}
    TIMEOUT 600
    ENVIRONMENT FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA=$<TARGET_FILE:flotilla_cli>
                FLOTILLA_GATEWAY=$<TARGET_FILE:flotilla_gateway>
                FLOTILLA_CLOCK_SHIFT=$<TARGET_FILE:flotilla_clock_shift>
                FLOTILLA_SLOW_DISK_LIBRARY=$<TARGET_FILE:flotilla_slow_disk>
                FLOTILLA_CLUSTER_EVIDENCE=${CMAKE_CURRENT_BINARY_DIR} ${ARGN})
endfunction()

# flotilla_scenes(KIND name...): adds each NAME_test.py to the default set, and its long scenes to the set `scenes`.
function(flotilla_scenes kind)
  foreach(test IN LISTS ARGN)
    file(STRINGS ${test}_test.py long_scenes REGEX "@long_scene")
    if(long_scenes)
      flotilla_cluster_test(cluster_${test}_test ${test}_test.py cluster ${kind} FLOTILLA_SCENES=short)
      flotilla_cluster_test(cluster_${test}_long_test ${test}_test.py scenes exclusive FLOTILLA_SCENES=long)
    else()
      flotilla_cluster_test(cluster_${test}_test ${test}_test.py cluster ${kind})
    endif()
  endforeach()
endfunction()

if(TARGET flotillad AND TARGET flotilla_cli)
  # A wall clock that is wrong, for one node.
  add_library(flotilla_clock_shift MODULE clock_shift.cc)
  # A disk that is slow for as long as the test wants it, for one node.
  add_library(flotilla_slow_disk MODULE slow_disk.cc)
  foreach(preloaded flotilla_clock_shift flotilla_slow_disk)
    target_link_libraries(${preloaded} PRIVATE ${CMAKE_DL_LIBS})
    target_compile_options(${preloaded} PRIVATE -fno-sanitize=all) # wrappers such as setpriv load them too, and have no sanitizer
  endforeach()

  # These check how long a failover takes, and which disk is the slowest.
  flotilla_scenes(exclusive failures failure_detector disk)
  flotilla_scenes(light access access_calls access_manual access_revoke bad_input certificates classic_groups command_line consume
                  impersonation kafka_topics keeping keys leaderless locks peer_authority pipes produce profiles released retention topics)
  flotilla_scenes(light console_command installation listings one_node_down self_healing)
  flotilla_scenes(light group_transactions isolation transaction_commands transactional_keys transactions)
  flotilla_scenes(light queues queue_commands)
  flotilla_scenes(light http_api http_records)
  flotilla_scenes(light schema_access schema_commands schema_copies schema_faults schema_records schema_registry)
  flotilla_scenes(light access_transfer copies providers provider_refresh provider_shapes)
  flotilla_scenes(light backup backup_manual backup_s3)
  flotilla_scenes(light mirror mirror_manual mirror_streams)
  flotilla_scenes(light tier tier_copies tier_store tier_accounts)
  flotilla_scenes(light copy_chains)
  # The longest first.
  flotilla_scenes(scene nodes moves groups tls life producers recovery growth consumers metadata_recovery until_end upheaval bank
                  volumes)
  # Kafka clients against gateways (gateway_scene.py): every gateway_NAME_test.py.
  file(GLOB gateway_tests CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} gateway_*_test.py)
  list(TRANSFORM gateway_tests REPLACE "_test\\.py$" "")
  flotilla_scenes(light ${gateway_tests})
  foreach(test access_life full_disk lock_faults crowd mirror_faults queue_backlog queue_faults tier_faults tier_mounts)
    flotilla_cluster_test(cluster_${test}_test ${test}_test.py scenes exclusive)
  endforeach()
endif()
