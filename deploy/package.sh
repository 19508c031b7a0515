#!/usr/bin/env bash
# Makes the Debian packages flotilla and flotilla-dev, with debhelper, in a copy: nothing in the source tree changes.
#
#   deploy/package.sh                              # builds, and writes build/packages/flotilla{,-dev}_VERSION_ARCH.deb
#   deploy/package.sh --build-dir DIR --output DIR # from programs that are built already
set -euo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
readonly ROOT
# shellcheck source=deploy/messages.sh
. "$ROOT/deploy/messages.sh"
# shellcheck source=deploy/packages.sh
. "$ROOT/deploy/packages.sh"
# shellcheck source=deploy/cmake/configure.sh
. "$ROOT/deploy/cmake/configure.sh"

build='' output=$ROOT/build/packages
while (($# > 0)); do
  case $1 in
    --build-dir | --output)
      (($# > 1)) || fail "$1 needs a directory"
      if [ "$1" = --output ]; then output=$(realpath -m "$2"); else build=$(realpath -m "$2"); fi
      shift 2
      ;;
    -h | --help) sed -n '2,5s/^# \{0,1\}//p' "$0"; exit ;;
    *) fail "unknown argument $1; see --help" ;;
  esac
done

cd "$ROOT"
version=$(deploy/version.sh)
ensure_packages "${PACKAGING_PACKAGES[@]}"
if [ -z "$build" ]; then
  ensure_packages "${BUILD_PACKAGES[@]}"
  build=$ROOT/build/package
  step "build" configure package
  cmake --build --preset package --target flotillad flotilla flotilla_gateway
fi
built=$("$build/client/cli/flotilla" --version)
[ "$built" = "flotilla $version" ] || fail "$build has $built, and the sources are $version; build again"
cmake --build "$build" --target flotilla_shared_client

copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
mkdir "$copy/flotilla"
cp -a --parents client/docs deploy proto LICENSE "$copy/flotilla"
mv "$copy/flotilla/deploy/debian" "$copy/flotilla/debian"
(cd "$copy/flotilla" && FLOTILLA_BUILD_DIR=$build LC_ALL=C.UTF-8 dpkg-buildpackage --build=binary --no-sign --no-check-builddeps \
  >"$copy/log" 2>&1) || { cat "$copy/log" >&2; fail "dpkg-buildpackage failed; what it said is above"; }
# dpkg-shlibdeps only warns of this, and the programs would not start where the package is installed.
if grep -E '@(GLIBCXX|CXXABI)_.* found in none of the libraries' "$copy/log" >&2; then
  fail "the programs in $build need a newer libstdc++ than Debian's; leave out --build-dir"
fi
mkdir -p "$output"
cp "$copy"/*.deb "$output/"
ls -1 "$output"/flotilla-dev_"$version"-1_*.deb
ls -1 "$output"/flotilla_"$version"-1_*.deb
