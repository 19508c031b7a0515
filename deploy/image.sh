#!/usr/bin/env bash
# Makes a container image from the Debian package, as an archive for `docker load` and `podman load`. Needs neither of them.
#
#   deploy/image.sh                              # makes the package, and writes build/packages/flotilla_VERSION_ARCH.image.tar.gz
#   deploy/image.sh --package FILE --output DIR  # from a package that was made on this release of Debian
#
# The image holds the three programs, a shell with the tools of the Helm chart's scripts, and this machine's copies of their libraries.
set -euo pipefail
umask 022
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
readonly ROOT USER_ID=9650
# shellcheck source=deploy/messages.sh
. "$ROOT/deploy/messages.sh"

package='' output=$ROOT/build/packages
while (($# > 0)); do
  case $1 in
    --package | --output)
      (($# > 1)) || fail "$1 needs a value"
      if [ "$1" = --output ]; then output=$(realpath -m "$2"); else package=$(realpath -m "$2"); fi
      shift 2
      ;;
    -h | --help) sed -n '2,7s/^# \{0,1\}//p' "$0"; exit ;;
    *) fail "unknown argument $1; see --help" ;;
  esac
done

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
readonly tree=$work/tree

# add_from_machine FILE...: copies the files into the image, with the licences of their packages.
add_from_machine() {
  local file real found
  for file in "$@"; do
    real=$(realpath "$file")
    # dpkg knows some files of /usr/lib as files of /lib. ldconfig links a library's name to the newest version beside it: if that
    # is not Debian's, take the one that is.
    found=$(dpkg-query -S "*${real#/usr}" 2>/dev/null || dpkg-query -S "*${file#/usr}.*[0-9]") || fail "$file is not from a package"
    found=$(grep -v -m 1 '^diversion' <<<"$found")
    install -D "${found##*: }" "$tree$file"
    install -D -m 644 {,"$tree"}"/usr/share/doc/${found%%:*}/copyright"
  done
  cp -r /usr/share/common-licenses "$tree/usr/share/"
}

make_tree() {
  local loaded='' libraries program tool tools=(/bin/sh /usr/bin/{cat,curl,jq,mkdir,sleep})
  for tool in "${tools[@]}"; do [ -x "$tool" ] || fail "$tool is missing; install the packages curl and jq"; done
  dpkg-deb --extract "$package" "$tree"
  # The image has no ld.so.cache, and this machine's may prefer libraries that are not Debian's.
  for program in "$tree"/usr/bin/{flotillad,flotilla,flotilla-gateway} "${tools[@]}"; do
    loaded+=$(ld.so --inhibit-cache --list "$program")$'\n' ||
      fail "this machine lacks the library above; run this where the package was made"
  done
  mapfile -t libraries < <(sed -n 's|^[^/]*\(/[^ ]*\) .*|\1|p' <<<"$loaded" | sort -u)
  add_from_machine "${tools[@]}" "${libraries[@]}"
  # For S3 and for schemas.registry_url. The machine's own bundle is not used, because it may have private authorities.
  [ -d /usr/share/ca-certificates/mozilla ] || fail "install the package ca-certificates"
  install -d "$tree/etc/ssl/certs"
  awk 1 /usr/share/ca-certificates/mozilla/*.crt >"$tree/etc/ssl/certs/ca-certificates.crt"
  install -D -m 644 {,"$tree"}/usr/share/doc/ca-certificates/copyright
  install -D "$ROOT/deploy/image/entrypoint.sh" "$tree/usr/libexec/flotilla/entrypoint"
  install -d -m 1777 "$tree/tmp"
  install -d "$tree"/{dev,proc,sys,var/lib}
  printf '%s\n' root:x:0:0::/:/bin/sh "flotilla:x:$USER_ID:$USER_ID::/var/lib/flotilla:/bin/sh" >"$tree/etc/passwd"
  printf '%s\n' root:x:0: "flotilla:x:$USER_ID:" >"$tree/etc/group"
}

# Everything is root's but the data directory.
make_layer() {
  tar -C "$tree" --sort=name --numeric-owner --owner=0 --group=0 -cf "$work/layer.tar" .
  install -d -m 750 "$tree/var/lib/flotilla"
  tar -C "$tree" --numeric-owner --owner=$USER_ID --group=$USER_ID -rf "$work/layer.tar" ./var/lib/flotilla
}

# In the format of `docker save`.
make_archive() {
  local layer
  layer=$(sha256sum <"$work/layer.tar" | cut -d' ' -f1)
  sed -e "s/@ARCHITECTURE@/${architecture/ppc64el/ppc64le}/; s/@VERSION@/${version%-*}/; s/@USER_ID@/$USER_ID/g" \
    -e "s/@LAYER@/$layer/; s/@CREATED@/$(date -u -r "$package" +%FT%TZ)/" "$ROOT/deploy/image/config.json" >"$work/config.json"
  printf '[{"Config": "config.json", "RepoTags": ["flotilla:%s", "flotilla:latest"], "Layers": ["layer.tar"]}]\n' "${version%-*}" \
    >"$work/manifest.json"
  mkdir -p "$output"
  tar -C "$work" --owner=0 --group=0 -czf "$archive" manifest.json config.json layer.tar
}

if [ -z "$package" ]; then
  "$ROOT/deploy/package.sh" --output "$output" | tee "$work/log"
  package=$(tail -n 1 "$work/log")
fi
[ "$(dpkg-deb --field "$package" Package)" = flotilla ] || fail "$package is not the package flotilla; deploy/package.sh makes it"
version=$(dpkg-deb --field "$package" Version)
architecture=$(dpkg-deb --field "$package" Architecture)
archive=$output/flotilla_${version}_$architecture.image.tar.gz
make_tree
make_layer
make_archive
echo "$archive"
