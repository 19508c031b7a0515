#!/usr/bin/env bash
# Checks a copy of client/console, against the types of Debian's React and Chart.js.
#
#   tests/console/lint.sh tsc|eslint
set -euo pipefail
cd -P "$(dirname "${BASH_SOURCE[0]}")/../.."

# Debian's ESLint cannot read TSX. typescript-eslint supports TypeScript up to 6.0.
readonly ESLINT_PACKAGES=(eslint@10.17.0 @eslint/js@10.0.1 typescript-eslint@8.80.0 eslint-plugin-react-hooks@7.1.1 typescript@6.0.3)

case ${1:-} in
  tsc) program=/usr/bin/tsc ;;
  eslint) program=npm ;;
  *) sed -n '2,4s/^# \{0,1\}//p' tests/console/lint.sh >&2; exit 2 ;;
esac
if ! command -v "$program" >/dev/null; then
  echo "$program is not installed"
  [ -z "${CI:-}" ] || exit 1 # CI skips no linter
  exit 77
fi

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
mkdir "$scratch/console"
cp -r client/console/{src,tsconfig.json,eslint.config.mjs} "$scratch/console"
ln -s /usr/share/nodejs "$scratch/console/node_modules"

if [ "$1" = tsc ]; then
  /usr/bin/tsc --project "$scratch/console"
else
  cd "$scratch"
  mv console/eslint.config.mjs . # its imports must not find a Debian package of the same name
  echo '{}' >package.json
  npm install --no-audit --no-fund --prefer-offline --ignore-scripts "${ESLINT_PACKAGES[@]}"
  node_modules/.bin/eslint --max-warnings=0 console/src
fi
