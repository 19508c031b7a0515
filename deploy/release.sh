#!/usr/bin/env bash
# Builds everything that users install into one folder, with SHA256SUMS. Needs a git clone, JDK 25, Maven 3.10 and Node.js 26.
#
#   deploy/release.sh                              # builds, and writes build/flotilla-VERSION/
#   deploy/release.sh --build-dir DIR --output DIR # from programs that are built already
#
# The Debian packages are for the release of Debian that this runs on. Everything else is the same for all.
set -euo pipefail
umask 022
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
readonly ROOT
# shellcheck source=deploy/messages.sh
. "$ROOT/deploy/messages.sh"
# shellcheck source=deploy/packages.sh
. "$ROOT/deploy/packages.sh"

build_option=() output=''
while (($# > 0)); do
  case $1 in
    --build-dir | --output)
      [ -n "${2:-}" ] || fail "$1 needs a directory"
      if [ "$1" = --output ]; then output=$(realpath -m "$2"); else build_option=(--build-dir "$(realpath -m "$2")"); fi
      [ "$1" = --output ] || [ -x "$2/client/cli/flotilla" ] || fail "$2 has no programs; build them, or leave out --build-dir"
      shift 2
      ;;
    -h | --help) sed -n '2,7s/^# \{0,1\}//p' "$0"; exit ;;
    *) fail "unknown argument $1; see --help" ;;
  esac
done

# quietly DIRECTORY COMMAND...: shows the command's output only if it fails.
quietly() { (cd "$1" && "${@:2}") >"$work/log" 2>&1 || { cat "$work/log" >&2; fail "${*:2} failed; its output is above"; }; }

make_clients() {
  local client=$source/client
  cp "$source/LICENSE" "$client/go/"
  cp "$source/LICENSE" "$client/python/"
  quietly "$client/python" /usr/bin/python3 -m pip wheel --no-index --no-deps --no-build-isolation --wheel-dir "$made" .
  quietly "$client/node" npm install --no-audit --ignore-scripts
  quietly "$client/node" npm pack --pack-destination "$made"
  quietly "$client/java" mvn --batch-mode package
  cp "$client/java/target/flotilla-client-$version.jar" "$made/"
  cp "$client/java/pom.xml" "$made/flotilla-client-$version.pom"
  archive "$client/go" flotilla-go "$made/flotilla-go-$version.tar.gz"
}

# archive DIRECTORY NAME FILE: in the archive, the directory is called NAME.
archive() { tar -C "$1" --sort=name --owner=0 --group=0 --transform "s|^\.|$2|" -czf "$3" .; }

# Programs from --build-dir may be those of another commit.
check_programs() {
  local printed
  dpkg-deb --extract "$package" "$work/programs"
  printed=$("$work/programs/usr/bin/flotilla" version)
  [ "$printed" = "flotilla $version (commit $commit)" ] ||
    fail "the programs are $printed, and the sources are $version (commit $commit); build again"
}

cd "$ROOT"
version=$(deploy/version.sh)
output=${output:-$ROOT/build/flotilla-$version}
[ -e .git ] || fail "$ROOT is no git clone, so a release would have no commit"
mkdir -p "$output"
[ -w "$output" ] || fail "cannot write to $output"

for tool in javac mvn npm; do
  command -v "$tool" >/dev/null || fail "$tool is not installed; the client packages need JDK 25, Maven 3.10 and Node.js 26"
done
ensure_packages git "${PACKAGING_PACKAGES[@]}" "${CLIENT_TEST_PACKAGES[@]}" protobuf-compiler protobuf-compiler-grpc
commit=$(git describe --always --dirty --abbrev=12 --exclude='*') # as cmake/version.cmake gives it to the programs

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
readonly source=$work/source made=$work/made
mkdir "$source" "$made"
# Only tracked files, so that nothing of an earlier build gets into a package.
git ls-files -z LICENSE proto client/{go,java,node,python} deploy/helm | xargs -0 cp --parents -t "$source"

step "client packages" make_clients
step "Helm chart" archive "$source/deploy/helm" flotilla "$made/flotilla-$version.tgz"
step "Debian packages" deploy/package.sh "${build_option[@]}" --output "$made"
package=$(echo "$made"/flotilla_*.deb)
check_programs
step "container image" quietly . deploy/image.sh --package "$package" --output "$made"
cp deploy/compose.yaml "$made/"

(cd "$made" && sha256sum -- * >"$work/SHA256SUMS")
rm -f "$output/SHA256SUMS"
cp "$made"/* "$work/SHA256SUMS" "$output/"
say "Flotilla $version (commit $commit) is in $output"
cut -d' ' -f3- "$output/SHA256SUMS"
