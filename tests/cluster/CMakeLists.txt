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

# flotilla_scenes(KIND path...): adds each PATH_test.py to the default set, and its long scenes to the set `scenes`.
function(flotilla_scenes kind)
  foreach(test IN LISTS ARGN)
    cmake_path(GET test FILENAME name)
    file(STRINGS ${test}_test.py long_scenes REGEX "@long_scene")
    if(long_scenes)
      flotilla_cluster_test(cluster_${name}_test ${test}_test.py cluster ${kind} FLOTILLA_SCENES=short)
      flotilla_cluster_test(cluster_${name}_long_test ${test}_test.py scenes exclusive FLOTILLA_SCENES=long)
    else()
      flotilla_cluster_test(cluster_${name}_test ${test}_test.py cluster ${kind})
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
  flotilla_scenes(exclusive failures disk maintenance/failure_detector)
  # The longest first.
  flotilla_scenes(scene nodes moves groups/groups tls life records/producers recovery maintenance/growth records/consumers metadata_recovery
                  records/until_end upheaval transactions/bank maintenance/volumes)
  foreach(test security/access_life maintenance/full_disk locks/lock_faults groups/crowd copies/mirror_faults queues/queue_backlog
          queues/queue_faults tiering/tier_faults tiering/tier_mounts)
    cmake_path(GET test FILENAME name)
    flotilla_cluster_test(cluster_${name}_test ${test}_test.py scenes exclusive)
  endforeach()
  flotilla_scenes(light bad_input command_line consume http_api http_records produce topics)
  # Every other test in a subject's folder. mixed_versions is in the set `upgrade`.
  file(GLOB tests CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} */*_test.py)
  list(TRANSFORM tests REPLACE "_test\\.py$" "")
  list(REMOVE_ITEM tests maintenance/mixed_versions)
  foreach(test IN LISTS tests)
    cmake_path(GET test FILENAME name)
    if(NOT TEST cluster_${name}_test)
      flotilla_scenes(light ${test})
    endif()
  endforeach()
endif()
