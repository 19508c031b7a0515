# Real nodes under a nemesis, see README.md. Each run has a seed of its own, which its output names.
flotilla_python_test(torture_checker_test SCRIPT checker_test.py)
flotilla_python_test(torture_summary_test SCRIPT summary_test.py)
flotilla_python_test(torture_growth_test SCRIPT growth_test.py)

if(TARGET flotillad)
  flotilla_setting(FLOTILLA_TORTURE_MINUTES 20)
  flotilla_setting(FLOTILLA_TORTURE_SEED "") # empty: another one each time
  set(seed "")
  if(FLOTILLA_TORTURE_SEED)
    set(seed --seed ${FLOTILLA_TORTURE_SEED})
  endif()
  math(EXPR timeout "${FLOTILLA_TORTURE_MINUTES} * 60 + 600")
  flotilla_python_test(
    torture
    SCRIPT torture.py
    ARGUMENTS --rounds 100000 --minutes ${FLOTILLA_TORTURE_MINUTES} ${seed}
    LABEL torture
    TIMEOUT ${timeout}
    ENVIRONMENT FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA_CLOCK_SHIFT=$<TARGET_FILE:flotilla_clock_shift>)

  flotilla_python_test(
    torture_with_auth
    SCRIPT torture.py
    ARGUMENTS --auth --rounds 100000 --minutes 5 ${seed}
    LABEL torture
    TIMEOUT 900
    ENVIRONMENT FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA=$<TARGET_FILE:flotilla_cli>)

  flotilla_setting(FLOTILLA_SOAK_MINUTES 90)
  math(EXPR timeout "${FLOTILLA_SOAK_MINUTES} * 75 + 600")
  flotilla_python_test(
    torture_soak
    SCRIPT soak.py
    ARGUMENTS --minutes ${FLOTILLA_SOAK_MINUTES} ${seed}
    LABEL torture
    TIMEOUT ${timeout}
    ENVIRONMENT FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA=$<TARGET_FILE:flotilla_cli> FLOTILLA_GATEWAY=$<TARGET_FILE:flotilla_gateway>)

  # The default set's share, a minute: always the same faults, and none that only root can do.
  flotilla_python_test(
    torture_first_rounds
    SCRIPT torture.py
    ARGUMENTS --rounds 3 --seed 1 --fault kill_leader,pause_and_kill,storm
    LABEL cluster
    TIMEOUT 300
    ENVIRONMENT FLOTILLAD=$<TARGET_FILE:flotillad> FLOTILLA_CLOCK_SHIFT=$<TARGET_FILE:flotilla_clock_shift>)
endif()
