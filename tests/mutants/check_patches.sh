#!/usr/bin/env bash
# Fails if a patch in this folder no longer applies to the source tree. Builds nothing and changes no file.
set -euo pipefail
cd "$(dirname "$0")/../.."

stale=0
for file in tests/mutants/*.patch tests/mutants/*/*.patch; do
  if ! output=$(patch --dry-run --force -p1 --input "$file" 2>&1); then
    printf '%s does not apply; plant the same bug again and regenerate the diff\n%s\n' "$file" "$output" >&2
    stale=1
  fi
done
exit "$stale"
