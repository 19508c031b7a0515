# The web console in headless Chromium, against real nodes. flotilla_cluster_test is defined in tests/cluster.
if(TARGET flotillad AND TARGET flotilla_cli)
  flotilla_cluster_test(console_tour_test tour_test.py cluster scene)
  foreach(test records schemas actions queues access proxy failure scale)
    flotilla_cluster_test(console_${test}_test ${test}_test.py scenes exclusive)
  endforeach()
endif()

foreach(check tsc eslint)
  flotilla_background_test(console_${check} ${CMAKE_CURRENT_SOURCE_DIR}/lint.sh ${check})
  set_tests_properties(console_${check} PROPERTIES SKIP_RETURN_CODE 77 LABELS lint TIMEOUT 900)
endforeach()
