#!/usr/bin/env bash
# Runs one linter on the files that git knows. README.md tells which files each linter reads.
#
#   tests/lint/run.sh clang-format|shellcheck|flake8|mypy
#   tests/lint/run.sh clang-tidy [FILE...]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly FIRST_RELEASE=b9e0cde

skip() {
  echo "skipped: $*"
  exit 77
}
need() { command -v "$1" >/dev/null || skip "$1 is not installed"; }

# files PATHSPEC...: without the exempt ones.
files() { git ls-files -- "$@" | grep -vxFf tests/lint/exempt.txt; }

run_mypy() {
  local folder sources status=0
  # One folder at a time: scripts import their neighbours by names that other folders use too.
  for folder in $(files '*.py' ':!tests' ':!client/python' | xargs dirname | sort -u); do
    mapfile -t sources < <(files ":(glob)$folder/*.py")
    /usr/bin/mypy --cache-dir=/dev/null --disallow-untyped-defs --ignore-missing-imports --follow-imports=silent "${sources[@]}" || status=1
  done
  return "$status"
}

# In a tree of its own: clang reads neither GCC's precompiled headers nor a source that is part of a unit.
run_clang_tidy() {
  local sources=("$@")
  if (($# == 0)); then
    git cat-file -e "$FIRST_RELEASE" || skip "this clone's history does not reach $FIRST_RELEASE"
    mapfile -t sources < <(git diff --name-only --diff-filter=A "$FIRST_RELEASE" -- '*.cc')
  fi
  cmake -S . -B build/tidy -G Ninja -DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON >/dev/null
  ninja -C build/tidy -t targets all | sed -n 's/^\([^/].*\.pb\.h\): .*/\1/p' | xargs ninja -C build/tidy >/dev/null
  # Findings in a header count with the source of the same name.
  printf '%s\n' "${sources[@]%.cc}" | xargs -P "$(nproc)" -I {} clang-tidy-14 -p build/tidy --quiet '--header-filter={}\.h$' {}.cc
}

need git
[ -e .git ] || skip "this is no git clone"
case ${1:-} in
  clang-format) need clang-format-14 && files '*.h' '*.cc' | xargs clang-format-14 --dry-run -Werror ;;
  shellcheck) need shellcheck && files '*.sh' .ci/run | xargs shellcheck --external-sources ;;
  flake8) need /usr/bin/flake8 && files '*.py' | xargs /usr/bin/flake8 --jobs 1 --max-line-length 140 ;;
  mypy) need /usr/bin/mypy && run_mypy ;;
  clang-tidy) need clang-tidy-14 && run_clang_tidy "${@:2}" ;;
  *) sed -n '2,5s/^# \{0,1\}//p' tests/lint/run.sh >&2; exit 2 ;;
esac
