# Three real nodes on loopback and clients on generated code. A program per file; one at a time, because each is a cluster.
flotilla_python_test(cluster_history_test SCRIPT history_test.py)
flotilla_python_test(cluster_linearizable_test SCRIPT linearizable_test.py)

# flotilla_cluster_test(NAME SCRIPT LABEL [variable=value...])
function(flotilla_cluster_test name script label)
  flotilla_python_test(
    ${name}
    SCRIPT ${script}
    LABEL ${label}
    LOCK cluster
    TIMEOUT 600
    ENVIRONMENT FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA=$<TARGET_FILE:flotilla_cli>
                FLOTILLA_CLOCK_SHIFT=$<TARGET_FILE:flotilla_clock_shift>
                FLOTILLA_SLOW_DISK_LIBRARY=$<TARGET_FILE:flotilla_slow_disk>
                FLOTILLA_CLUSTER_EVIDENCE=${CMAKE_CURRENT_BINARY_DIR} ${ARGN})
endfunction()

if(TARGET flotillad AND TARGET flotilla_cli)
  # A wall clock that is wrong, for one node.
  add_library(flotilla_clock_shift MODULE clock_shift.cc)
  target_link_libraries(flotilla_clock_shift PRIVATE ${CMAKE_DL_LIBS})
  # A disk that is slow for as long as the test wants it, for one node.
  add_library(flotilla_slow_disk MODULE slow_disk.cc)
  target_link_libraries(flotilla_slow_disk PRIVATE ${CMAKE_DL_LIBS})
  flotilla_cluster_test(cluster_access_test access_test.py cluster)
  flotilla_cluster_test(cluster_access_calls_test access_calls_test.py cluster)
  flotilla_cluster_test(cluster_access_life_test access_life_test.py scenes)
  flotilla_cluster_test(cluster_access_manual_test access_manual_test.py cluster)
  flotilla_cluster_test(cluster_access_revoke_test access_revoke_test.py cluster)
  set_tests_properties(cluster_access_manual_test cluster_access_revoke_test PROPERTIES RESOURCE_LOCK light_cluster
                                                                                        COST ${FLOTILLA_LIGHT_SCENE_COST})
  foreach(test produce producers consume topics bad_input failures disk life nodes moves recovery metadata_recovery upheaval groups growth
               consumers keys pipes retention tls certificates)
    file(STRINGS ${test}_test.py long_scenes REGEX "@long_scene")
    if(long_scenes AND NOT FLOTILLA_SANITIZE)
      flotilla_cluster_test(cluster_${test}_test ${test}_test.py cluster FLOTILLA_SCENES=short)
      flotilla_cluster_test(cluster_${test}_long_test ${test}_test.py scenes FLOTILLA_SCENES=long)
    else()
      flotilla_cluster_test(cluster_${test}_test ${test}_test.py cluster)
    endif()
  endforeach()
  flotilla_cluster_test(cluster_profiles_test profiles_test.py cluster)
  flotilla_cluster_test(cluster_until_end_test until_end_test.py cluster)
  flotilla_cluster_test(cluster_leaderless_test leaderless_test.py cluster)
  flotilla_cluster_test(cluster_peer_authority_test peer_authority_test.py cluster)
  flotilla_cluster_test(cluster_command_line_test command_line_test.py cluster)
  flotilla_cluster_test(cluster_keeping_test keeping_test.py cluster)
  flotilla_cluster_test(cluster_released_test released_test.py cluster)
  flotilla_cluster_test(cluster_full_disk_test full_disk_test.py scenes)
  flotilla_cluster_test(cluster_locks_test locks_test.py cluster)
  flotilla_cluster_test(cluster_lock_faults_test lock_faults_test.py scenes)
  flotilla_cluster_test(cluster_crowd_test crowd_test.py scenes)
  set_tests_properties(cluster_pipes_test PROPERTIES RESOURCE_LOCK light_cluster COST ${FLOTILLA_LIGHT_SCENE_COST})
  # These put little load on the machine. They run beside the others, once the background tests have begun.
  foreach(test access access_calls bad_input certificates command_line consume keeping keys leaderless locks peer_authority produce profiles released retention topics)
    set_tests_properties(cluster_${test}_test PROPERTIES RESOURCE_LOCK light_cluster COST ${FLOTILLA_LIGHT_SCENE_COST})
  endforeach()
endif()
