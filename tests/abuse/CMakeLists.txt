# Clients and peers that do what none should, against real nodes. See README.md.
if(TARGET flotillad AND TARGET flotilla_cli)
  set(environment FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA=$<TARGET_FILE:flotilla_cli>
                  FLOTILLA_CLUSTER_EVIDENCE=${CMAKE_CURRENT_BINARY_DIR} FLOTILLA_PEER_STUBS=${FLOTILLA_PYTHON_PEER_STUBS})
  foreach(test cancel connections garbage handshakes overload readers uploads)
    flotilla_python_test(
      abuse_${test}_test
      SCRIPT ${test}_test.py
      LABEL abuse
      TIMEOUT 300
      ENVIRONMENT ${environment})
  endforeach()

  # The default set's share. Not with sanitizers, whose memory is of another size.
  if(NOT FLOTILLA_SANITIZE)
    flotilla_python_test(
      abuse_first_scenes
      SCRIPT cancel_test.py
      ARGUMENTS CancelTest.test_calls_that_are_reset_as_soon_as_they_begin CancelTest.test_calls_that_are_reset_with_their_request
                CancelTest.test_calls_that_arrive_expired_count_as_resets
      LABEL cluster
      TIMEOUT 120
      ENVIRONMENT ${environment})
    set_tests_properties(abuse_first_scenes PROPERTIES RUN_SERIAL ON) # it checks the latency of a well-behaved client
  endif()
endif()
