#!/usr/bin/env bash
# Builds Flotilla and runs one set of its tests. On a fresh Debian 12 or 13 it installs what is missing first; once that is done
# it needs no network. The last line is `N passed, N failed`, and the exit status agrees with it.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

usage() {
  cat <<'TXT'
usage: tests/run.sh [--label SET] [--jobs N] [--seed N] [--slice N]

  --label SET   which tests to run (default: unit)
                  unit     what every change must pass, in the release build: small tests by the thousand, simulators, real nodes
                  asan     the same under AddressSanitizer and UndefinedBehaviorSanitizer
                  tsan     the same under ThreadSanitizer
                  scenes   the longer scenes on real nodes
                  sim      whole clusters in one thread, thousands of seeds
                  crash    processes that are killed while they write
                  clients  the client packages as users install them, where their tools are (needs their registries)
                  kafka    Connect, Debezium, Streams and Flink through the gateway, where Java and Maven are (needs Maven's registry)
                  torture  real nodes, killed, frozen, cut off and filled up (links and disks only as root), and a soak: 2 hours
                  abuse    real nodes and clients that want too much, take too long, or mean harm
                  deploy   three machines with systemd, as containers: the package, power cuts, full disks (root)
                  upgrade  rolling upgrades by package from the released commits, which it builds first (root)
                  kubernetes  the Helm chart on real pods, where Kubernetes and Helm are installed (root)
                  fuzz     every fuzzer for 30 seconds
                  lint     every linter, also clang-tidy and those of the client packages (needs their tools and registries)
                  mutants  break the code on purpose; a test must notice
                  bench    benchmarks: they report, they gate nothing
                  all      all of these, one after the other, with a total
                  ci       unit, lint, the conformance tests of the five client packages, and single sign-on: what .ci/run runs
                  rotation one of ten slices of the sets that ci leaves out, for about 20 minutes; each commit has the next slice
  --jobs N      how many processors to use (default: all)
  --seed N      the first seed of sim, fuzz and torture, 1 to 9000000 (default: from the commit; torture alone: random)
  --slice N     which slice of rotation, 1 to 10 (default: from the commit)
  --help        this text

With CI in the environment, warnings are errors and a missing linter or tool of a client package is a failure.
TXT
}

readonly SETS=(unit asan tsan scenes sim crash clients kafka torture abuse deploy upgrade kubernetes fuzz lint mutants bench)
readonly SLICES=10 SEED_MAX=9000000 # the broker simulator has another workload every ten million seeds

say() { printf '==> %s\n' "$*"; }
refuse() {
  printf 'tests/run.sh: %s\n\n' "$*" >&2
  usage >&2
  exit 2
}

# step TEXT COMMAND...: says what begins, and how long it took.
step() {
  local text=$1 start=$SECONDS status=0
  shift
  say "$text"
  "$@" || status=$?
  if ((status == 0)); then say "$text: $((SECONDS - start)) s"; else say "$text: failed after $((SECONDS - start)) s"; fi
  return "$status"
}

# shellcheck source=deploy/packages.sh
. deploy/packages.sh # ensure_packages, and the lists of packages
# shellcheck source=deploy/cmake/configure.sh
. deploy/cmake/configure.sh

# ---- Sets: each leaves its result in $passed, $failed and $skipped ----------------------------------------------------

# build PRESET [OPTION...]: the options are those of `cmake --build`.
build() {
  local preset=$1
  step "configure $preset" configure "$preset" ${CI:+-DFLOTILLA_WERROR=ON} &&
    step "build $preset" cmake --build --preset "$preset" --parallel "$jobs" "${@:2}"
}

# ctest_set BUILD_PRESET TEST_PRESET [BUILD_OPTION...]: $only has the options with which ctest selects a part.
ctest_set() {
  build "$1" "${@:3}" || { failed=1; return; }
  local junit=$PWD/build/$1/$2.xml status=0 slots=$jobs
  # The sets with the default tests get several slots per job: see tests/support/scheduling.cmake.
  case $2 in release | ci) slots=$((4 * jobs)) ;; asan | tsan) slots=$((3 * jobs)) ;; esac
  rm -f "$junit"
  step "test $2" env JOBS="$jobs" "${personality[@]}" ctest --preset "$2" --parallel "$slots" --output-junit "$junit" "${only[@]}" ||
    status=$?
  if [ -e "$junit" ]; then
    passed=$(cases run "$junit")
    failed=$(cases fail "$junit")
    skipped=$(($(cases notrun "$junit") + $(cases disabled "$junit")))
  fi
  # A program that cannot list its tests, or a test that could not start, is a failure that no test case reports. A set
  # without any test is one too: it would be green for ever.
  if ((status != 0 && failed == 0)); then failed=1; fi
}

# How many test cases have this status in a JUnit file of ctest.
cases() { grep -cE "^[[:space:]]*<testcase name=.* status=\"$1\">" "$2" || true; }

# script_set SCRIPT: a set that has a runner of its own, which ends in a line like ours. $only has its arguments.
script_set() {
  local script=$1 log=build/${1//\//-}.log status=0 line
  if [ ! -x "$script" ]; then
    say "$script does not exist, or is not executable"
    failed=1
    return
  fi
  mkdir -p build
  step "$script" run_logged "$log" "$script" "${only[@]}" || status=$?
  line=$(grep -E '^[0-9]+ passed, [0-9]+ failed' "$log" | tail -n 1) || true
  if [[ $line =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed(,\ ([0-9]+)\ skipped)? ]]; then
    passed=${BASH_REMATCH[1]} failed=${BASH_REMATCH[2]} skipped=${BASH_REMATCH[4]:-0}
  else
    say "$script ended without a line 'N passed, N failed'"
    failed=1
  fi
  if ((status != 0 && failed == 0)); then failed=1; fi
}

# All but the runner's own result line, which is ours to print, at the end.
run_logged() {
  local log=$1
  shift
  JOBS=$jobs CMAKE_BUILD_PARALLEL_LEVEL=$jobs "$@" 2>&1 | tee "$log" |
    { grep --line-buffered -vE '^[0-9]+ passed, [0-9]+ failed' || true; }
}

install_for_set() {
  local more=()
  case $1 in
    unit) more=("${DEPLOY_CHECK_PACKAGES[@]}" "${LINT_PACKAGES[@]}") ;;
    lint) more=("${LINT_PACKAGES[@]}" "${TIDY_PACKAGES[@]}") ;;
    ci) more=("${DEPLOY_CHECK_PACKAGES[@]}" "${LINT_PACKAGES[@]}" "${TIDY_PACKAGES[@]}") ;;
    clients) more=("${CLIENT_TEST_PACKAGES[@]}" "${LINT_PACKAGES[@]}" "${PACKAGING_PACKAGES[@]}") ;;
    kafka) more=("${CLIENT_TEST_PACKAGES[@]}") ;;
    deploy | upgrade) more=("${DEPLOY_TEST_PACKAGES[@]}" "${PACKAGING_PACKAGES[@]}") ;;
    kubernetes) more=("${PACKAGING_PACKAGES[@]}" iproute2 openssl python3-cryptography python3-yaml) ;;
    asan | tsan) more=("${DEPLOY_CHECK_PACKAGES[@]}" "${SANITIZER_PACKAGES[@]}") ;;
    fuzz) more=("${SANITIZER_PACKAGES[@]}") ;;
  esac
  ensure_packages "${TEST_PACKAGES[@]}" "${more[@]}"
}

# run_set SET [ARGUMENT...]: the arguments select a part of the set.
run_set() {
  install_for_set "$1" || { failed=1; return; }
  local personality=() only=("${@:2}")
  case $1 in
    unit) ctest_set release release ;;
    asan) ctest_set asan asan ;;
    tsan)
      # ThreadSanitizer wants its memory layout; some kernels randomise more than it can cope with.
      if setarch -R true 2>/dev/null; then personality=(setarch -R); fi
      ctest_set tsan tsan
      ;;
    scenes | sim | crash | kafka | torture | abuse | ci) ctest_set release "$1" ;;
    clients | deploy | upgrade | kubernetes) # they install the Debian packages
      if build package --target flotillad flotilla flotilla_gateway; then ctest_set release "$1"; else failed=1; fi
      ;;
    lint) ctest_set release lint --target flotilla_python_stubs ;;
    fuzz) ctest_set fuzz fuzz ;;
    mutants) script_set tests/mutants/run.sh ;;
    bench) if build release; then script_set tests/bench/run.sh; else failed=1; fi ;;
  esac
}

# Runs a set, and adds its result to the totals.
count_set() {
  passed=0 failed=0 skipped=0
  run_set "$@"
  if ((passed + failed == 0)); then
    say "set $1: every test was skipped, which proves nothing; install the tools that its README names"
    failed=1
  fi
  if [ "$label" != "$1" ]; then say "set $1: $passed passed, $failed failed, $skipped skipped"; fi
  total_passed=$((total_passed + passed)) total_failed=$((total_failed + failed)) total_skipped=$((total_skipped + skipped))
}

# ---- Rotation -------------------------------------------------------------------------------------------------------

# some_mutants COUNT: the names of that many patches in a row. The seed chooses the first.
some_mutants() {
  local names i
  mapfile -t names < <(tests/mutants/run.sh --list | cut -d' ' -f1)
  for ((i = 0; i < $1; ++i)); do echo "/${names[(seed + i) % ${#names[@]}]}.patch"; done
}

run_slice() {
  local mutants
  case $slice in
    1) count_set asan ;;
    2) count_set scenes --tests-information 1,,2 ;;
    3) FLOTILLA_SIM_MINUTES=2 count_set sim; count_set upgrade ;;
    4) count_set clients --label-exclude 'conformance|lint|oidc' ;; # CI runs those
    5) FLOTILLA_TORTURE_MINUTES=8 FLOTILLA_SOAK_MINUTES=5 count_set torture; count_set crash ;;
    6) count_set tsan ;;
    7) count_set scenes --tests-information 2,,2 ;;
    8) count_set kafka ;;
    9) count_set abuse; count_set deploy; if command -v helm >/dev/null; then count_set kubernetes; fi ;;
    10) mapfile -t mutants < <(some_mutants 8); count_set fuzz; count_set mutants "${mutants[@]}" ;;
  esac
}

# The commit's hash as a number; 1 outside a clone.
seed_of_commit() {
  local hash
  hash=$(git rev-parse HEAD 2>/dev/null) || hash=0
  echo $((16#${hash:0:8} % SEED_MAX + 1))
}

# Consecutive commits have consecutive slices.
slice_of_commit() {
  [ "$(git rev-parse --is-shallow-repository 2>/dev/null)" = false ] ||
    refuse "only a full clone can count its commits to choose a slice; give --slice N"
  echo $(($(git rev-list --count HEAD) % SLICES + 1))
}

# ---- Main -----------------------------------------------------------------------------------------------------------

# check_number OPTION VALUE MAX
check_number() {
  if ! [[ $2 =~ ^[1-9][0-9]{0,8}$ ]] || (($2 > $3)); then refuse "$1 is '$2'; use a number from 1 to $3"; fi
}

label=unit jobs=$(nproc) seed='' slice=''
while (($# > 0)); do
  case $1 in
    --help | -h) usage; exit ;;
    --label | --jobs | --seed | --slice)
      (($# > 1)) || refuse "option '$1' needs a value"
      case $1 in
        --jobs) check_number "$1" "$2" 10000 ;;
        --seed) check_number "$1" "$2" "$SEED_MAX" ;;
        --slice) check_number "$1" "$2" "$SLICES" ;;
      esac
      printf -v "${1#--}" %s "$2"
      shift 2
      ;;
    *) refuse "unknown option '$1'" ;;
  esac
done
[[ $label =~ ^[a-z]+$ && " ${SETS[*]} all ci rotation " == *" $label "* ]] ||
  refuse "unknown label '$label'; use one of: ${SETS[*]} all ci rotation"
[ -z "$slice" ] || [ "$label" = rotation ] || refuse "--slice needs --label rotation"
if [ -n "$seed" ] || [ "$label" != torture ]; then
  seed=${seed:-$(seed_of_commit)}
  export FLOTILLA_SEED=$seed FLOTILLA_TORTURE_SEED=$seed
fi

repeat=''
case $label in
  rotation)
    slice=${slice:-$(slice_of_commit)}
    repeat="tests/run.sh --label rotation --slice $slice --seed $seed"
    ;;
  sim | fuzz | all) repeat="tests/run.sh --label $label --seed $seed" ;;
esac

total_passed=0 total_failed=0 total_skipped=0
[ -z "$repeat" ] || say "this run is: $repeat"
case $label in
  rotation) run_slice ;;
  all) for set in "${SETS[@]}"; do count_set "$set"; done ;;
  *) count_set "$label" ;;
esac
[ -z "$repeat" ] || say "to repeat this run: $repeat"

tail=""
if ((total_skipped > 0)); then tail=", $total_skipped skipped"; fi
echo "$total_passed passed, $total_failed failed$tail"
((total_failed == 0))
