# The functions with which a test folder declares its tests. README.md beside this folder tells what the labels mean.

include(GoogleTest)
include(${CMAKE_CURRENT_LIST_DIR}/scheduling.cmake) # flotilla_schedule
find_package(GTest CONFIG REQUIRED)
find_package(benchmark CONFIG REQUIRED)

flotilla_precompile(tests LIBRARIES GTest::gmock HEADERS ${standard_headers} ${test_headers})
flotilla_precompile(message_tests LIBRARIES GTest::gmock flotilla_messages HEADERS ${standard_headers} ${message_headers} ${test_headers})

# Optimizing a test takes longer than running it. What it tests, the simulators and the benchmarks stay optimized.
flotilla_unoptimized(flotilla_tests_headers)
flotilla_unoptimized(flotilla_message_tests_headers)

# flotilla_setting(NAME DEFAULT): a setting of a long set, from the environment in which CMake runs. It is not cached, so that a short run
# does not shorten the next one.
function(flotilla_setting name default)
  set(value "$ENV{${name}}")
  if(value STREQUAL "")
    set(value ${default})
  elseif(NOT value MATCHES "^[1-9][0-9]*$")
    message(FATAL_ERROR "${name} is '${value}'; use a number from 1")
  endif()
  set(${name} "${value}" PARENT_SCOPE)
endfunction()

flotilla_setting(FLOTILLA_SEED 1) # tests/run.sh takes it from the commit
flotilla_setting(FLOTILLA_FUZZ_SECONDS 30)

set(timeout_factor 1)
if(FLOTILLA_SANITIZE)
  set(timeout_factor 5) # the programs are that much slower
endif()

# flotilla_test_binary(NAME SOURCES file.cc... [LIBRARIES lib...] [HEADERS set])
#
# A program that only tests run, and whose own code needs no speed, so it is not optimized. HEADERS is `tests` (the
# default), `message_tests` or `none`, because the other sets are precompiled with optimization.
function(flotilla_test_binary name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "HEADERS" "SOURCES;LIBRARIES")
  flotilla_refuse_unknown_arguments(flotilla_test_binary ${name} "${arg_UNPARSED_ARGUMENTS}" "${arg_SOURCES}")
  if(NOT arg_HEADERS)
    set(arg_HEADERS tests)
  endif()
  flotilla_binary(${name} SOURCES ${arg_SOURCES} LIBRARIES ${arg_LIBRARIES} GTest::gmock HEADERS ${arg_HEADERS})
  flotilla_unoptimized(${name})
endfunction()

# flotilla_test(NAME SOURCES file.cc... [LIBRARIES lib...] [LABELS label...] [TIMEOUT seconds] [HEADERS set])
#
# One GoogleTest program; each TEST in it becomes a ctest test of its own, and a process of its own. main, GoogleTest and
# GoogleMock are linked. LABELS defaults to `unit`, the set that runs by default, TIMEOUT to 60 seconds. A folder has one program, because
# only the sources of one program share a unity unit. With a sanitizer, the whole program is one ctest test, because starting a process
# then takes longer than most tests.
#
#   flotilla_test(log_codec_test SOURCES log_codec_test.cc LIBRARIES flotilla_log)
function(flotilla_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "TIMEOUT;HEADERS" "SOURCES;LIBRARIES;LABELS")
  flotilla_refuse_unknown_arguments(flotilla_test ${name} "${arg_UNPARSED_ARGUMENTS}" "${arg_SOURCES}")
  if(NOT arg_LABELS)
    set(arg_LABELS unit)
  endif()
  if(NOT arg_TIMEOUT)
    set(arg_TIMEOUT 60)
  endif()
  math(EXPR arg_TIMEOUT "${arg_TIMEOUT} * ${timeout_factor}")
  flotilla_test_binary(${name} SOURCES ${arg_SOURCES} LIBRARIES ${arg_LIBRARIES} GTest::gmock_main HEADERS ${arg_HEADERS})
  if(FLOTILLA_SANITIZE)
    add_test(NAME ${name} COMMAND ${name} --gtest_brief=1)
    set_tests_properties(${name} PROPERTIES LABELS "${arg_LABELS}" TIMEOUT 1800)
    flotilla_schedule(${name} busy)
    return()
  endif()
  string(REPLACE ";" "\\;" labels "${arg_LABELS}") # gtest_discover_tests takes a list only when escaped
  gtest_discover_tests(
    ${name}
    DISCOVERY_MODE PRE_TEST # a build then never runs what it built
    DISCOVERY_TIMEOUT 60
    PROPERTIES LABELS "${labels}" TIMEOUT ${arg_TIMEOUT} PROCESSORS ${FLOTILLA_BUSY_SLOTS})
endfunction()

# flotilla_long_test(NAME LABEL sim|crash|bench|mutants SOURCES file.cc... [LIBRARIES lib...] [TIMEOUT seconds])
#
# As flotilla_test, for what takes more than seconds: not in the default set, run by `tests/run.sh --label LABEL`.
# TIMEOUT defaults to half an hour.
#
#   flotilla_long_test(raft_sim_test LABEL sim SOURCES raft_sim_test.cc LIBRARIES flotilla_raft)
function(flotilla_long_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "LABEL;TIMEOUT" "SOURCES;LIBRARIES")
  if(NOT arg_LABEL OR arg_LABEL STREQUAL "unit")
    message(FATAL_ERROR "flotilla_long_test(${name}): LABEL is '${arg_LABEL}'; name the set it belongs to, e.g. sim")
  endif()
  if(NOT arg_TIMEOUT)
    set(arg_TIMEOUT 1800)
  endif()
  flotilla_test(${name} ${arg_UNPARSED_ARGUMENTS} SOURCES ${arg_SOURCES} LIBRARIES ${arg_LIBRARIES}
                LABELS ${arg_LABEL} TIMEOUT ${arg_TIMEOUT})
endfunction()

# flotilla_fuzzer(NAME SOURCES file.cc... [LIBRARIES lib...] [CORPUS directory])
#
# SOURCES define LLVMFuzzerTestOneInput. In the preset `fuzz` this is a libFuzzer program that runs for
# FLOTILLA_FUZZ_SECONDS (label `fuzz`); what it finds stays in the build tree. Everywhere else the same function is fed
# every file of CORPUS once (label `unit`), so that a crash that was found and saved there stays fixed.
#
#   flotilla_fuzzer(log_codec_fuzzer SOURCES log_codec_fuzzer.cc LIBRARIES flotilla_log CORPUS corpus/log_codec)
function(flotilla_fuzzer name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "CORPUS" "SOURCES;LIBRARIES")
  flotilla_refuse_unknown_arguments(flotilla_fuzzer ${name} "${arg_UNPARSED_ARGUMENTS}" "${arg_SOURCES}")
  set(corpus "")
  if(arg_CORPUS)
    cmake_path(ABSOLUTE_PATH arg_CORPUS BASE_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR} OUTPUT_VARIABLE corpus)
  endif()
  if(FLOTILLA_FUZZ)
    set(found ${CMAKE_CURRENT_BINARY_DIR}/${name}.found)
    file(MAKE_DIRECTORY ${found})
    flotilla_binary(${name} SOURCES ${arg_SOURCES} LIBRARIES ${arg_LIBRARIES})
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    # The first directory receives new inputs, the second only seeds.
    add_test(NAME ${name} COMMAND ${name} -max_total_time=${FLOTILLA_FUZZ_SECONDS} -seed=${FLOTILLA_SEED} -timeout=10 -print_final_stats=1
                                  -artifact_prefix=${found}/ ${found} ${corpus})
    math(EXPR timeout "${FLOTILLA_FUZZ_SECONDS} + 120")
    set_tests_properties(${name} PROPERTIES LABELS fuzz TIMEOUT ${timeout})
    add_dependencies(flotilla_fuzzers ${name})
  else()
    flotilla_test_binary(${name} SOURCES ${arg_SOURCES} LIBRARIES flotilla_replay_corpus ${arg_LIBRARIES})
    add_test(NAME ${name}.Corpus COMMAND ${name} ${corpus})
    set_tests_properties(${name}.Corpus PROPERTIES LABELS unit TIMEOUT 60)
    flotilla_schedule(${name}.Corpus busy)
  endif()
endfunction()

if(FLOTILLA_FUZZ)
  add_custom_target(flotilla_fuzzers) # what the preset `fuzz` builds
endif()

# flotilla_background_test(NAME program argument...)
#
# A test of the default set that only computes, on one processor, and checks no time. It gives way to every other process.
function(flotilla_background_test name program)
  if(TARGET ${program})
    set(program $<TARGET_FILE:${program}>)
  endif()
  # Its wall time depends on the other tests. So a CPU limit ends a process that spins, and the timeout only one that blocks.
  math(EXPR cpu_seconds "1200 * ${timeout_factor}")
  math(EXPR timeout "3 * ${cpu_seconds}")
  add_test(NAME ${name} COMMAND prlimit --cpu=${cpu_seconds} nice -n 19 ${program} ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS unit TIMEOUT ${timeout})
  flotilla_schedule(${name} background)
endfunction()
