# shellcheck shell=bash
# Sourced, in the project's root, by the scripts that build.

# configure PRESET [OPTION...]: prints CMake's output only if it fails.
configure() {
  local log=build/$1.configure.log fresh=()
  mkdir -p build
  # CMake forgets a preset's other variables when it finds another compiler in its cache.
  grep -qs '^CMAKE_CXX_COMPILER:.*clang++-22$' "build/$1/CMakeCache.txt" || fresh=(--fresh)
  cmake --preset "$1" "${fresh[@]}" "${@:2}" >"$log" 2>&1 || { cat "$log" >&2; return 1; }
  remove_stale_precompiled_headers "build/$1"
}

# An upgraded header has its package's modification time. Ninja takes it for unchanged, and clang refuses the precompiled header.
remove_stale_precompiled_headers() {
  local pch header
  for pch in "$1"/CMakeFiles/*_headers.dir/*.pch; do
    [ -e "$pch" ] || continue
    # shellcheck disable=SC2185 # the paths come from standard input
    header=$(ninja -C "$1" -t deps "${pch#"$1"/}" | sed -n 's,^ *\(/usr/.*\),\1,p' | tr '\n' '\0' |
      find -files0-from - -cnewer "$pch" 2>/dev/null) || true
    [ -z "$header" ] || rm "$pch"
  done
}
