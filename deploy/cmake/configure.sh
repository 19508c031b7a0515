# shellcheck shell=bash
# Sourced, in the project's root, by the scripts that build.

# configure PRESET [OPTION...]: prints CMake's output only if it fails.
configure() {
  local log=build/$1.configure.log fresh=()
  mkdir -p build
  # CMake forgets a preset's other variables when it finds another compiler in its cache.
  grep -qs '^CMAKE_CXX_COMPILER:.*clang++-22$' "build/$1/CMakeCache.txt" || fresh=(--fresh)
  cmake --preset "$1" "${fresh[@]}" "${@:2}" >"$log" 2>&1 || { cat "$log" >&2; return 1; }
}
