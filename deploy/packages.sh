# shellcheck shell=bash
# Which Debian packages Flotilla needs, and how to get those that are missing. A script that sources this has the
# functions `say TEXT` and `step TEXT COMMAND...`: its own, or those of messages.sh.

# shellcheck disable=SC2034 # used by those who source this
readonly BUILD_PACKAGES=(cmake ninja-build clang-22 ccache librocksdb-dev libgoogle-glog-dev
  protobuf-compiler protobuf-compiler-grpc libprotobuf-dev libprotoc-dev libgrpc++-dev libcli11-dev
  nlohmann-json3-dev libyaml-cpp-dev libcpp-httplib-dev libre2-dev libssl-dev
  libgoogle-perftools-dev libboost-dev liblz4-dev libsnappy-dev libzstd-dev zlib1g-dev libcurl4-openssl-dev librdkafka-dev
  libjose-dev libjansson-dev libsodium-dev libpcre2-dev
  esbuild node-react node-react-dom node-chart.js) # the web console; Debian's React depends on nodejs
# shellcheck disable=SC2034
readonly PYTHON_PACKAGES=(python3-grpcio python3-protobuf)
# nginx is left out: its package would start a server. The test behind nginx is skipped without it.
# shellcheck disable=SC2034
readonly TEST_PACKAGES=("${BUILD_PACKAGES[@]}" "${PYTHON_PACKAGES[@]}" libgtest-dev libgmock-dev libbenchmark-dev mold patch procps kcat
  python3-confluent-kafka python3-jwt python3-cryptography curl jq chromium-driver python3-selenium)
# shellcheck disable=SC2034
readonly LINT_PACKAGES=(git shellcheck flake8 mypy python3-typeshed clang-format-22
  node-typescript node-csstype node-prop-types)
# shellcheck disable=SC2034
readonly TIDY_PACKAGES=(clang-tidy-22 clang-tools-22 libclang-rt-22-dev) # the last has the sanitizers' headers
# shellcheck disable=SC2034
readonly SANITIZER_PACKAGES=(libclang-rt-22-dev llvm-22) # llvm-22: names instead of addresses in reports
# shellcheck disable=SC2034
readonly CLIENT_TEST_PACKAGES=(python3-pip python3-setuptools python3-wheel python3-venv)

# shellcheck disable=SC2034
readonly PACKAGING_PACKAGES=(debhelper dpkg-dev lintian ca-certificates curl jq)
# What checks of deploy/ use; those that miss one are skipped. promtool is left out: its package would start a server.
# shellcheck disable=SC2034
readonly DEPLOY_CHECK_PACKAGES=(systemd shellcheck)
# shellcheck disable=SC2034
readonly DEPLOY_TEST_PACKAGES=(g++ systemd-container mmdebstrap iproute2 nftables e2fsprogs pkgconf procps)

missing_packages() {
  local package
  for package in "$@"; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || echo "$package"
  done
}

apt_get() {
  local as_root=()
  if [ "$(id -u)" != 0 ]; then
    if ! command -v sudo >/dev/null; then
      echo "neither root nor sudo; ask somebody to install: ${absent[*]}" >&2
      return 1
    fi
    as_root=(sudo)
  fi
  "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=600 "$@"
}

install_absent() {
  apt_get update && apt_get install -y --no-install-recommends "${absent[@]}" >/dev/null
}

# ensure_packages PACKAGE...: installs what is missing of them; needs the network only then.
ensure_packages() {
  if ! command -v dpkg-query >/dev/null; then
    say "not a Debian: taking it that the equivalents of these are installed: $*"
    return
  fi
  local absent
  mapfile -t absent < <(missing_packages "$@")
  ((${#absent[@]} == 0)) || step "install ${absent[*]}" install_absent
}
