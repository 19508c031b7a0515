#!/usr/bin/env bash
# Runs one linter. README.md lists the files that each linter reads.
#
#   tests/lint/run.sh clang-format|shellcheck|flake8|mypy|lists
#   tests/lint/run.sh clang-tidy [FILE...]     FILE: a path from the project's root
set -euo pipefail
cd -P "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly EXEMPT=tests/lint/exempt.txt FIRST_RELEASE=tests/lint/first_release.txt

fail() {
  echo "$*" >&2
  exit 1
}

# need PROGRAM...: a missing program fails CI, and skips the test elsewhere.
need() {
  local program
  for program in "$@"; do
    command -v "$program" >/dev/null && continue
    [ -z "${CI:-}" ] || fail "$program is not installed, and CI skips no linter"
    echo "skipped: $program is not installed"
    exit 77
  done
}

# all_files PATHSPEC...: what git tracks. In a copy of the tree that is no clone, what .gitignore does not exclude.
all_files() {
  if git ls-files --error-unmatch tests/lint/run.sh &>/dev/null; then
    git ls-files -- "$@"
  else
    local empty
    empty=$(mktemp -d)
    git init --quiet --bare "$empty"
    git --git-dir="$empty" --work-tree=. ls-files --others --exclude-standard -- "$@"
    rm -rf "$empty"
  fi
}

# files PATHSPEC...: without the exempt ones.
files() { all_files "$@" | grep -vxFf "$EXEMPT"; }

run_mypy() {
  local folder sources status=0
  # One folder at a time: scripts import their neighbours by names that other folders use too.
  for folder in $(files '*.py' ':!tests' ':!client/python' | xargs dirname | sort -u) tests/lint; do
    mapfile -t sources < <(files ":(glob)$folder/*.py")
    /usr/bin/mypy --cache-dir=/dev/null --disallow-untyped-defs --ignore-missing-imports --follow-imports=silent "${sources[@]}" || status=1
  done
  return "$status"
}

check_lists() {
  local list file status=0
  for list in "$EXEMPT" "$FIRST_RELEASE"; do
    while read -r file; do
      [ -e "$file" ] && continue
      echo "$list: $file does not exist; write its new path if it moved, or remove the line"
      status=1
    done <"$list"
  done
  return "$status"
}

# Runs only the protoc commands. Asked for these headers, ninja would first compile the libraries that their targets link.
generate_headers() {
  local headers
  mapfile -t headers < <(ninja -t targets all | sed -n 's/^\([^/].*\.pb\.h\): .*/\1/p')
  dirname "${headers[@]}" | xargs mkdir -p
  ninja -t commands -s "${headers[@]}" | sh -e
}

# clang-tidy has a build tree of its own, in which nothing is compiled. It reads Debian's libstdc++, as the preset `package` does.
run_clang_tidy() {
  local file sources=("$@")
  for file in "$@"; do
    [ -f "$file" ] || fail "$file does not exist; name files from the project's root"
  done
  if (($# == 0)); then mapfile -t sources < <(all_files '*.cc' '*.h' | grep -vxFf "$FIRST_RELEASE"); fi
  cmake -S . -B build/tidy -G Ninja -DCMAKE_CXX_COMPILER=clang++-22 -DCMAKE_BUILD_TYPE=RelWithDebInfo -DFLOTILLA_UNITY=ON \
    -DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON -DCMAKE_CXX_FLAGS=--no-default-config >/dev/null
  (cd build/tidy && generate_headers)
  /usr/bin/python3 tests/lint/tidy.py build/tidy "${sources[@]}"
}

need git
case ${1:-} in
  clang-format) need clang-format-22 && files '*.h' '*.cc' | xargs clang-format-22 --dry-run -Werror ;;
  shellcheck) need shellcheck && files '*.sh' .ci/run | xargs shellcheck --external-sources ;;
  flake8) need /usr/bin/flake8 && files '*.py' | xargs /usr/bin/flake8 --jobs 1 --max-line-length 140 ;;
  mypy) need /usr/bin/mypy && run_mypy ;;
  lists) check_lists ;;
  clang-tidy) need clang-tidy-22 clang-scan-deps-22 clang++-22 && run_clang_tidy "${@:2}" ;;
  *) sed -n '2,5s/^# \{0,1\}//p' tests/lint/run.sh >&2; exit 2 ;;
esac
