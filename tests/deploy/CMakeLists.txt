# What is shipped in deploy/, and what flotillad and systemd say to each other: quick. Real machines: the label `deploy`.
if(TARGET flotillad AND TARGET flotilla_cli)
  set(programs FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA=$<TARGET_FILE:flotilla_cli> FLOTILLA_BUILD_DIR=${CMAKE_BINARY_DIR})
  flotilla_python_test(deploy_files_test SCRIPT files_test.py LABEL cluster KIND scene TIMEOUT 180 ENVIRONMENT ${programs})
  flotilla_python_test(
    deploy_daemon_test
    SCRIPT daemon_test.py
    LABEL cluster
    KIND scene
    ENVIRONMENT ${programs} FLOTILLA_SLOW_DISK_LIBRARY=$<TARGET_FILE:flotilla_slow_disk>)
  flotilla_python_test(deploy_gateway_test SCRIPT gateway_test.py LABEL cluster KIND scene TIMEOUT 180 ENVIRONMENT ${programs})
  flotilla_python_test(deploy_manual_test SCRIPT manual_test.py LABEL cluster KIND scene TIMEOUT 120 ENVIRONMENT ${programs})
  flotilla_python_test(deploy_reference_test SCRIPT reference_test.py LABEL cluster KIND scene TIMEOUT 240 ENVIRONMENT ${programs})
  flotilla_python_test(deploy_build_cache_test SCRIPT build_cache_test.py LABEL deploy TIMEOUT 900)
  flotilla_python_test(deploy_package_test SCRIPT package_test.py LABEL deploy TIMEOUT 900 ENVIRONMENT ${programs})
  flotilla_python_test(deploy_machines_test SCRIPT deploy_test.py LABEL deploy TIMEOUT 900 ENVIRONMENT ${programs})
  flotilla_python_test(deploy_torture_test SCRIPT torture_test.py ARGUMENTS --rounds 10 LABEL deploy TIMEOUT 900 ENVIRONMENT ${programs})

  # The timeouts allow for building the earlier commit.
  foreach(commit 2a479698 bd453d27 8998e06)
    flotilla_python_test(upgrade_from_${commit}_test SCRIPT upgrade_test.py ARGUMENTS ${commit} LABEL upgrade TIMEOUT 3600
                         ENVIRONMENT ${programs})
  endforeach()
  flotilla_python_test(upgrade_mixed_versions_test SCRIPT ../cluster/maintenance/mixed_versions_test.py ARGUMENTS 2a479698 LABEL upgrade
                       TIMEOUT 3600 ENVIRONMENT ${programs})
endif()
