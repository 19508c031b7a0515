cmake_minimum_required(VERSION 3.25...4.4) # 3.25 is Debian 12's
project(flotilla VERSION 1.1.0 LANGUAGES CXX DESCRIPTION "A message broker with its own Raft on RocksDB")

# Build through the presets (`cmake --workflow --preset release`, or tests/run.sh, which also installs what is missing):
# they choose the compiler, the build type and the sanitizers, and keep every tree in build/<preset>.
set(FLOTILLA_SANITIZE "" CACHE STRING "Value of -fsanitize= for everything of ours, e.g. address,undefined or thread")
option(FLOTILLA_WERROR "Warnings are errors: for CI. Another compiler than ours may warn of more" OFF)
option(FLOTILLA_CLIENT_ONLY "Build the C++ client library alone: no RocksDB, no programs, no tests" OFF)
option(FLOTILLA_UNITY "Compile several sources as one: a clean build is faster, a small change slower" OFF)
option(FLOTILLA_FUZZ "Instrument for libFuzzer and build the fuzzers as such (clang only)" OFF)

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # we have none, and a scanned source is left out of unity builds and of ccache
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

# Line numbers add a tenth to the build's time, so only the preset `package` has them. Stack traces and profiles name functions without.
# CHECK is on in every build type; DCHECK and assert only where NDEBUG is not defined.
set(CMAKE_CXX_FLAGS_RELEASE "-O2 -DNDEBUG")
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1 -DNDEBUG")
set(CMAKE_CXX_FLAGS_DEBUG "-Og -g")

include(deploy/cmake/ccache.cmake) # flotilla_cache_users_of

find_package(Threads REQUIRED)
find_package(glog CONFIG REQUIRED)
if(NOT FLOTILLA_CLIENT_ONLY)
  find_package(RocksDB CONFIG REQUIRED) # link RocksDB::rocksdb-shared, PRIVATE, in storage/rocks only
endif()
find_package(Protobuf REQUIRED) # Debian's has no config file: found by module
find_package(gRPC CONFIG REQUIRED) # link gRPC::grpc++ in proto, server/rpc and client only

# The programs allocate with tcmalloc: with glibc's malloc threads wait for each other's arenas, and large buffers go back to the kernel
# and come again page by page. Sanitizers bring allocators of their own.
add_library(flotilla_allocator INTERFACE)
if(NOT FLOTILLA_SANITIZE AND NOT FLOTILLA_CLIENT_ONLY)
  find_library(FLOTILLA_TCMALLOC_LIBRARY tcmalloc_minimal REQUIRED)
  target_link_libraries(flotilla_allocator INTERFACE ${FLOTILLA_TCMALLOC_LIBRARY})
  target_compile_definitions(flotilla_allocator INTERFACE FLOTILLA_TCMALLOC)
endif()

# ---- How we compile -------------------------------------------------------------------------------------------------

# Linked PRIVATE into every target of ours by the functions below. Headers of packages are SYSTEM and stay out of it.
add_library(flotilla_options INTERFACE)
target_compile_options(
  flotilla_options
  INTERFACE -Wall -Wextra -Wpedantic
            $<$<BOOL:${FLOTILLA_WERROR}>:-Werror>
            -Wshadow
            -Wnon-virtual-dtor
            -Woverloaded-virtual
            -Wimplicit-fallthrough
            -Wextra-semi
            -Wno-missing-field-initializers # designated initializers that leave the rest at its default are how we call
            $<$<CXX_COMPILER_ID:Clang>:-Wthread-safety>
            -pthread) # some packages ask for it; precompiled headers want it everywhere or nowhere
# Checks operator[] and friends of the standard library: cheap, and an out-of-range read must never become an answer.
target_compile_definitions(flotilla_options INTERFACE _GLIBCXX_ASSERTIONS)
# A timeout must not depend on the wall clock. A libstdc++ that was configured on a glibc before 2.30 would convert each wait on a
# condition variable to it, so that setting the clock back stops the Raft ticks. Our glibc has pthread_cond_clockwait.
target_compile_definitions(flotilla_options INTERFACE _GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT=1)
# The std::stable_sort of libstdc++ 12 calls a function that libstdc++ deprecates, and clang reports that at each use of ours.
target_compile_options(flotilla_options INTERFACE $<$<CXX_COMPILER_ID:Clang>:-U__DEPRECATED>)

# The client's objects also go into shared libraries, and precompiled headers want one kind of code everywhere. The second option lets
# the compiler inline as it does in a program.
add_compile_options(-fPIC -fno-semantic-interposition)
# gRPC's CMake files name some fifty libraries that we never call. Each would slow the start, and be a dependency of the package.
add_link_options(LINKER:--as-needed)

# Inlines only where that makes the code smaller.
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  set(little_inlining -mllvm=-inline-threshold=0 -mllvm=-inlinehint-threshold=0)
endif()

if(FLOTILLA_SANITIZE)
  # A report ends the process, so that a test cannot pass over it.
  add_compile_options(-fsanitize=${FLOTILLA_SANITIZE} -fno-sanitize-recover=all -fno-omit-frame-pointer ${little_inlining})
  if(NOT FLOTILLA_FUZZ)
    # These check every use of a pointer, which slows the build, and AddressSanitizer finds most of the same faults.
    # The fuzzers keep them.
    add_compile_options(-fno-sanitize=alignment,null,object-size,pointer-overflow,vptr)
  endif()
  add_link_options(-fsanitize=${FLOTILLA_SANITIZE})
  # GCC loses track of what is initialized behind the checks that it inserts itself; the release build has the warning.
  target_compile_options(flotilla_options INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>)
endif()
if(FLOTILLA_SANITIZE MATCHES "thread")
  include_directories(BEFORE SYSTEM tests/support/sanitizers/tsan_include) # the header in it says why
endif()
if(FLOTILLA_FUZZ)
  if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    message(FATAL_ERROR "FLOTILLA_FUZZ needs clang for libFuzzer, not ${CMAKE_CXX_COMPILER_ID}; use the preset 'fuzz'")
  endif()
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()

include(deploy/cmake/unity.cmake) # flotilla_unite

# flotilla_light(TARGET): -O1 with little inlining, which compiles in 0.7 of the time. It is for code that runs once per request or less,
# not once per record. Not less than -O1: the linker keeps one copy of an inline function for all callers, maybe this one.
function(flotilla_light target)
  target_compile_options(${target} PRIVATE $<$<NOT:$<CONFIG:Debug>>:-O1> ${little_inlining})
endfunction()

# flotilla_unoptimized(TARGET): for code that only tests run, and that takes longer to optimize than to run.
function(flotilla_unoptimized target)
  target_compile_options(${target} PRIVATE -O0)
endfunction()

# Half of the time of a build went into reading the same headers again. Each set below is compiled once and used by every target
# that names it, so all targets have the same options. A file still includes what it uses: clang-tidy's tree has no precompiled headers.
#
#   standard  the standard library and glog (for every target that names no other)
#   messages  also the generated messages and gRPC
#   light     the same for flotilla_light, which a target gets by naming this set
#   tests     standard and GoogleTest
#   message_tests  messages and GoogleTest
#   none      for what does not link glog, whose definitions belong to all of them
#
# No set has a header of ours: each change to such a header would first wait for the set, and ccache cannot keep a set.
set(standard_headers <algorithm> <array> <atomic> <chrono> <condition_variable> <cstdint> <deque> <filesystem> <fstream> <functional> <future>
                     <map> <memory> <mutex> <optional> <random> <set> <span> <sstream> <string> <string_view> <thread> <unordered_map>
                     <utility> <variant> <vector> <glog/logging.h>)
set(message_headers "\"flotilla/v1/admin.pb.h\"" "\"flotilla/v1/cluster.pb.h\"" "\"flotilla/v1/consume.pb.h\"" "\"flotilla/v1/produce.pb.h\""
                    "\"flotilla/v1/coordination.pb.h\"" "\"flotilla/v1/group.pb.h\"" "\"flotilla/v1/security.pb.h\""
                    "\"flotilla/v1/queue.pb.h\"" "\"flotilla/v1/transaction.pb.h\"" "\"flotilla/internal/v1/peer.pb.h\""
                    <grpcpp/grpcpp.h>)
set(test_headers <gmock/gmock.h> <gtest/gtest.h>)

# flotilla_precompile(NAME LIBRARIES lib... HEADERS header...): a set of headers, and where they come from.
function(flotilla_precompile name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "LIBRARIES;HEADERS")
  set(source ${PROJECT_BINARY_DIR}/headers/${name}.cc)
  file(CONFIGURE OUTPUT ${source} CONTENT "// Nothing but its precompiled headers.\n")
  add_library(flotilla_${name}_headers OBJECT EXCLUDE_FROM_ALL ${source})
  target_link_libraries(flotilla_${name}_headers PRIVATE ${arg_LIBRARIES} glog::glog flotilla_options)
  target_precompile_headers(flotilla_${name}_headers PRIVATE ${arg_HEADERS})
  flotilla_cache_users_of(flotilla_${name}_headers)
endfunction()

flotilla_precompile(standard HEADERS ${standard_headers})
flotilla_precompile(messages LIBRARIES flotilla_messages HEADERS ${standard_headers} ${message_headers})
flotilla_precompile(light LIBRARIES flotilla_messages HEADERS ${standard_headers} ${message_headers})
flotilla_light(flotilla_light_headers)

# flotilla_library(NAME SOURCES file.cc... [PUBLIC lib...] [PRIVATE lib...] [HEADERS set])
#
# A static library of ours. Headers need no listing. Includes are written from the project's root: #include
# "storage/base/ids.h". PUBLIC holds what our headers include, PRIVATE what only our .cc files use: a library that is not
# listed does not link, which is how the direction of dependencies is kept (storage <- raft <- server).
#
#   flotilla_library(flotilla_base SOURCES base/status.cc base/crc.cc PUBLIC glog::glog)
#   flotilla_library(flotilla_rocks SOURCES rocks/log_store.cc PUBLIC flotilla_log PRIVATE RocksDB::rocksdb-shared)
function(flotilla_library name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "HEADERS" "SOURCES;PUBLIC;PRIVATE")
  flotilla_refuse_unknown_arguments(flotilla_library ${name} "${arg_UNPARSED_ARGUMENTS}" "${arg_SOURCES}")
  add_library(${name} STATIC ${arg_SOURCES})
  target_include_directories(${name} PUBLIC ${PROJECT_SOURCE_DIR})
  target_link_libraries(${name} PUBLIC ${arg_PUBLIC} PRIVATE ${arg_PRIVATE} flotilla_options)
  flotilla_use_headers(${name} "${arg_HEADERS}")
  if(FLOTILLA_UNITY)
    flotilla_unite(${name})
  endif()
endfunction()

# flotilla_binary(NAME SOURCES file.cc... [LIBRARIES lib...] [HEADERS set])
#
# A program of ours, compiled as the libraries are. Also for benchmarks: LIBRARIES benchmark::benchmark.
function(flotilla_binary name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "HEADERS" "SOURCES;LIBRARIES")
  flotilla_refuse_unknown_arguments(flotilla_binary ${name} "${arg_UNPARSED_ARGUMENTS}" "${arg_SOURCES}")
  add_executable(${name} ${arg_SOURCES})
  target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR})
  target_link_libraries(${name} PRIVATE ${arg_LIBRARIES} flotilla_options)
  flotilla_use_headers(${name} "${arg_HEADERS}")
  if(FLOTILLA_UNITY)
    flotilla_unite(${name})
  endif()
  if(FLOTILLA_SANITIZE)
    # Options and suppressions live in the program, so that they hold under ctest, by hand and in a debugger alike.
    target_sources(${name} PRIVATE ${PROJECT_SOURCE_DIR}/tests/support/sanitizers/defaults.cc)
  endif()
  if(FLOTILLA_SANITIZE MATCHES "thread")
    target_sources(${name} PRIVATE ${PROJECT_SOURCE_DIR}/tests/support/sanitizers/c11_threads.cc)
    target_sources(${name} PRIVATE ${PROJECT_SOURCE_DIR}/tests/support/sanitizers/grpc_completions.cc)
    target_link_options(${name} PRIVATE LINKER:--version-script=${PROJECT_SOURCE_DIR}/tests/support/sanitizers/tsan.map)
  endif()
endfunction()

function(flotilla_use_headers name set)
  if(set STREQUAL "none")
    return()
  elseif(NOT set)
    set(set standard)
  elseif(set STREQUAL "light")
    flotilla_light(${name})
  endif()
  if(NOT CMAKE_DISABLE_PRECOMPILE_HEADERS)
    target_precompile_headers(${name} REUSE_FROM flotilla_${set}_headers)
  endif()
endfunction()

# A misspelt keyword would silently drop a source or a dependency: stop instead.
function(flotilla_refuse_unknown_arguments function name unknown sources)
  if(NOT unknown STREQUAL "")
    message(FATAL_ERROR "${function}(${name}): unknown argument '${unknown}'; see its comment for the keywords")
  endif()
  if(sources STREQUAL "")
    message(FATAL_ERROR "${function}(${name}): SOURCES is empty; list at least one .cc file")
  endif()
endfunction()

# ---- What we build --------------------------------------------------------------------------------------------------

if(FLOTILLA_CLIENT_ONLY)
  add_subdirectory(proto EXCLUDE_FROM_ALL)
  add_subdirectory(storage EXCLUDE_FROM_ALL)
  add_subdirectory(client/cpp)
  add_subdirectory(client/cpp/package)
  return()
endif()

option(BUILD_TESTING "Build the tests" ON)
if(BUILD_TESTING)
  enable_testing()
  include(tests/support/testing.cmake) # flotilla_test, flotilla_long_test, flotilla_fuzzer
endif()

# In the order of their dependencies: storage knows no Raft, raft knows no topic and no proto.
foreach(folder proto storage deploy/service raft server client)
  if(EXISTS ${PROJECT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()

if(BUILD_TESTING)
  add_subdirectory(tests)
endif()
