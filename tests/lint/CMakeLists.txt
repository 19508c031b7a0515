# The label `lint` is on every linter, also on those of the client packages (tests/clients). The quick ones are in the default set too.
foreach(linter clang-format shellcheck flake8 mypy lists clang-tidy)
  flotilla_background_test(lint.${linter} ${CMAKE_CURRENT_SOURCE_DIR}/run.sh ${linter})
  set_tests_properties(lint.${linter} PROPERTIES SKIP_RETURN_CODE 77 LABELS "unit;lint")
endforeach()
# The longest background test starts before the others.
set_tests_properties(lint.clang-tidy PROPERTIES LABELS lint TIMEOUT 3600 COST -3.5)
