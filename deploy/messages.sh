# shellcheck shell=bash
# How the scripts that build packages report progress and errors.
say() { printf '==> %s\n' "$*"; }
step() { # TEXT COMMAND...
  say "$1"
  "${@:2}"
}
fail() {
  printf 'deploy/%s: %s\n' "${0##*/}" "$*" >&2
  exit 1
}
