if(TARGET flotillad AND TARGET flotilla_cli AND TARGET flotilla_gateway)
  set(programs FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA=$<TARGET_FILE:flotilla_cli> FLOTILLA_GATEWAY=$<TARGET_FILE:flotilla_gateway>
               FLOTILLA_BUILD_DIR=${CMAKE_BINARY_DIR})
  flotilla_python_test(kubernetes_templates_test SCRIPT templates_test.py LABEL kubernetes ENVIRONMENT ${programs})
  flotilla_python_test(kubernetes_pods_test SCRIPT pods_test.py LABEL kubernetes TIMEOUT 2400 ENVIRONMENT ${programs})
endif()
