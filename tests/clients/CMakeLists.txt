# The client packages as their users have them. What needs more than Debian's packages has the label `clients`, and is reported as skipped
# where its tools are missing.
if(NOT TARGET flotillad OR NOT TARGET flotilla_cli)
  return()
endif()
flotilla_test_binary(flotilla_cpp_driver SOURCES cpp/driver.cc LIBRARIES flotilla_client flotilla_methods)

# The C++ examples of the manual, as one program.
file(GLOB manual_pages ${PROJECT_SOURCE_DIR}/client/docs/*.md)
set(manual_source ${CMAKE_CURRENT_BINARY_DIR}/manual_examples.cc)
add_custom_command(OUTPUT ${manual_source} COMMAND ${FLOTILLA_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/manual.py cpp ${manual_source}
                   DEPENDS manual.py ${manual_pages} VERBATIM)
flotilla_test_binary(flotilla_cpp_manual SOURCES ${manual_source} LIBRARIES flotilla_client)

set(programs FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA=$<TARGET_FILE:flotilla_cli>
             FLOTILLA_CPP_DRIVER=$<TARGET_FILE:flotilla_cpp_driver> FLOTILLA_DRIVERS=${CMAKE_CURRENT_BINARY_DIR}/drivers
             FLOTILLA_CPP_MANUAL=$<TARGET_FILE:flotilla_cpp_manual>)
function(flotilla_client_test name)
  flotilla_python_test(${name} ${ARGN} ENVIRONMENT ${programs})
endfunction()

# The default set.
flotilla_client_test(client_python_test SCRIPT python/client_test.py LABEL cluster KIND scene TIMEOUT 180)
flotilla_client_test(client_python_edges_test SCRIPT python/edges_test.py LABEL cluster KIND scene TIMEOUT 180)
flotilla_client_test(client_conformance_test SCRIPT conformance_test.py ARGUMENTS python,cpp FaultsTest
                     LABEL cluster TIMEOUT 240)
flotilla_client_test(client_conformance_features_test SCRIPT conformance_test.py
                     ARGUMENTS python,cpp CommitsTest ReadersTest ProducersTest KeysTest RetriesTest LABEL cluster TIMEOUT 180)
flotilla_client_test(client_conformance_transactions_test SCRIPT conformance_test.py ARGUMENTS python,cpp TransactionsTest
                     LABEL cluster TIMEOUT 180)
flotilla_client_test(client_conformance_queues_test SCRIPT conformance_test.py ARGUMENTS python,cpp QueuesTest
                     LABEL cluster TIMEOUT 180)
flotilla_client_test(client_protos_test SCRIPT protos_test.py)
if(NOT FLOTILLA_SANITIZE) # it only compiles
  flotilla_client_test(client_cpp_headers_test SCRIPT cpp/headers_test.py TIMEOUT 300)
endif()
flotilla_client_test(client_mypy SCRIPT checks.py ARGUMENTS mypy TIMEOUT 180)

# The set `clients`. Its tests are exclusive, which also keeps two of them from installing one package at the same time.
flotilla_client_test(client_python_package_test SCRIPT python/package_test.py LABEL clients)
flotilla_client_test(clients_python_newest_test SCRIPT python/newest_test.py LABEL clients TIMEOUT 900)
flotilla_client_test(clients_java_test SCRIPT java/client_test.py LABEL clients TIMEOUT 900)
foreach(language python cpp pip asyncio go java node)
  flotilla_client_test(clients_conformance_${language} SCRIPT conformance_test.py ARGUMENTS ${language}
                       LABEL clients TIMEOUT 1200)
  flotilla_client_test(clients_dns_${language} SCRIPT dns_test.py ARGUMENTS ${language} LABEL clients TIMEOUT 900)
endforeach()
foreach(language pip cpp go java node)
  flotilla_client_test(clients_manual_${language} SCRIPT manual_test.py ARGUMENTS ${language} LABEL clients TIMEOUT 900)
endforeach()
foreach(script install_test moved_brokers_test)
  flotilla_client_test(clients_${script} SCRIPT ${script}.py LABEL clients TIMEOUT 900)
endforeach()
flotilla_client_test(clients_release_test SCRIPT release_test.py LABEL clients TIMEOUT 1200)
foreach(check go_test node_test go_stubs go_lint javac_lint tsc eslint)
  flotilla_client_test(clients_${check} SCRIPT checks.py ARGUMENTS ${check} LABEL clients TIMEOUT 900)
endforeach()

# The linters are also in the set `lint`, which CI runs.
set_property(TEST client_mypy clients_go_stubs clients_go_lint clients_javac_lint clients_tsc clients_eslint APPEND PROPERTY LABELS lint)
# CI runs the whole conformance test of each package, in place of the default set's parts of it.
foreach(language python cpp go java node)
  set_property(TEST clients_conformance_${language} APPEND PROPERTY LABELS conformance)
endforeach()
