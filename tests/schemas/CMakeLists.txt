# The schema registry and the three formats against other implementations. A test whose tools are missing is reported as skipped.
if(NOT TARGET flotillad OR NOT TARGET flotilla_cli)
  return()
endif()

set(programs FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA=$<TARGET_FILE:flotilla_cli> FLOTILLA_GATEWAY=$<TARGET_FILE:flotilla_gateway>
             FLOTILLA_CLUSTER_EVIDENCE=${CMAKE_CURRENT_BINARY_DIR})

flotilla_python_test(schemas_karapace_test SCRIPT karapace_test.py LABEL cluster KIND light TIMEOUT 600 ENVIRONMENT ${programs})

foreach(test avro confluent json_schema protobuf)
  flotilla_python_test(schemas_${test}_test SCRIPT ${test}_test.py LABEL kafka TIMEOUT 1800 ENVIRONMENT ${programs})
endforeach()
