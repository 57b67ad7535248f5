#!/usr/bin/env bash
# Builds everything and runs the tests. Prints each step with its duration and CPU time, ends with "N passed, N failed, N skipped",
# and fails if anything failed.
#
#   tests/run.sh                 steps: format build tests cluster clients
#   tests/run.sh --no-interop    skips the steps clients and interop
#   tests/run.sh --quick         only: format build tests
#   tests/run.sh --further       what CI runs afterwards: benchmarks instructions fuzz-targets interop asan-build lint asan-tests
#   tests/run.sh --full          all of those with TENON_FULL=1 (fresh seeds, slow cases, more Java versions), and:
#                                package asan-cluster tsan-build tsan-tests tsan-cluster fuzz-build fuzz-tests long-loops
#                                disk-faults soak bench-smoke newest arm64
#   tests/run.sh STEP...         only these steps, on what was built before
#   tests/run.sh --repeat N      builds, then runs each test of the release build N times in a row beside a busy loop
#
# Logs are in build/logs. JOBS (default: the number of cores) is how many compilers and tests run at once.
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1

usage() { sed -n '2,15s/^# \?//p' tests/run.sh; exit 2; }
default_steps=(format build tests cluster clients)
further_steps=(benchmarks instructions fuzz-targets interop asan-build lint asan-tests)
full_steps=(package asan-cluster tsan-build tsan-tests tsan-cluster fuzz-build fuzz-tests long-loops disk-faults soak bench-smoke newest arm64)
steps=() interop=yes quick=no repeat=
while [ $# -gt 0 ]; do
  case $1 in
  --no-interop) interop=no ;;
  --quick) quick=yes ;;
  --further) steps+=("${further_steps[@]}") ;;
  --full) export TENON_FULL=1 ;;
  --repeat) [[ ${2:-} =~ ^[1-9][0-9]*$ ]] || usage; repeat=$2; shift ;;
  *) printf '%s\n' "${default_steps[@]}" "${further_steps[@]}" "${full_steps[@]}" | grep -qxF -- "$1" || usage; steps+=("$1") ;;
  esac
  shift
done
if [ ${#steps[@]} -gt 0 ]; then :
elif [ -n "$repeat" ]; then steps=(build tests cluster)
elif [ $quick = yes ]; then steps=(format build tests)
elif [ "${TENON_FULL:-}" = 1 ]; then steps=("${default_steps[@]}" "${further_steps[@]}" "${full_steps[@]}")
else steps=("${default_steps[@]}")
fi

export CCACHE_BASEDIR=$PWD CCACHE_NOHASHDIR=1 PYTHONDONTWRITEBYTECODE=1 UBSAN_OPTIONS=print_stacktrace=1
jobs=${JOBS:-$(nproc)}
logs=build/logs
results=$(mktemp -d) # a file for each finished step: "passed failed skipped"
children=()          # process groups that end with this script
trap 'kill -- "${children[@]/#/-}" 2>/dev/null; rm -rf "$results"' EXIT
trap 'exit 130' INT TERM
mkdir -p "$logs"

chosen() { [[ " ${steps[*]} " == *" $1 "* ]]; }
failed() { [ -e "$results/$1" ] && [ "$(cut -d ' ' -f 2 "$results/$1")" != 0 ]; }
left_out() { grep -sqx '0 0 1' "$results/$1"; }
indent() { sed 's/^/    /'; }
skip() { echo "SKIP $1: $2"; echo "0 0 1" >"$results/$1"; }

# step NAME NEEDS COMMAND...: runs the command with its output in $log, unless the step NEEDS ("-": none) has failed. A command
# that runs many tests sets $counts, and one that knows what matters in its log sets $findings. It runs in a subshell, so that
# it is not charged the CPU time of steps beside it.
step() (
  local name=$1 needs=$2 log=$logs/$1.log TIMEFORMAT='%0R %0U %0S' seconds user system counts='' findings='' outcome=PASS
  shift 2
  chosen "$name" || return 0
  if [ ! -e "$results/.usable-$needs" ] && { failed "$needs" || left_out "$needs"; }; then skip "$name" "it needs $needs"; return; fi
  { time "$@" >"$log" 2>&1 </dev/null || outcome=FAIL; } 2>"$results/.time-$name"
  read -r seconds user system < <(tail -n 1 "$results/.time-$name")
  local pass=0 fail=0 skipped=0
  if [ -n "$counts" ]; then read -r pass fail skipped <<<"$counts"; elif [ $outcome = PASS ]; then pass=1; fi
  [ $outcome = PASS ] || [ "$fail" != 0 ] || fail=1
  echo "$outcome $name $seconds s, CPU $((user + system)) s${counts:+ (passed $pass, failed $fail, skipped $skipped)}"
  grep -a '^SKIP ' "$log"
  [ $outcome = PASS ] || { echo "from $log:"; echo "${findings:-$(tail -n 60 "$log")}"; } | indent
  echo "$pass $fail $skipped" >"$results/$name"
)

format() {
  find . \( -path ./build -o -name .git -o -name node_modules -o -name target \) -prune -o -regex '.*\.\(h\|hpp\|c\|cpp\)' -print0 |
    xargs -0 -n 100 -P "$jobs" clang-format-19 --dry-run -Werror
}

build() { # PRESET TARGET...
  local options=()
  [ "$1${TENON_FULL:-}" != release1 ] || options=(-DTENON_S3=ON) # as in a release
  cmake --preset "$1" "${options[@]}" && cmake --build --preset "$1" -j "$jobs" --target "${@:2}" -- -k 0 && return
  findings=$(grep -aE -A 3 'error[: ]|Error|undefined reference' "$log" | cut -c 1-300 | head -n 100)
  return 1
}

# A warning fails the step. The compiler does not get -Werror: with the flags of a user's build (tests/quickstart.sh) its objects
# come from ccache, which repeats their warnings. So objects that no clean run of this step has seen are built again.
build_without_warnings() {
  local clean=build/release/no-warnings.stamp unseen=() warnings
  [ ! -e $clean ] || unseen=(-newer "$clean")
  [ ! -d build/release ] || find build/release ! -path 'build/release/release-*' -path '*/CMakeFiles/*.dir/*' -name '*.o' "${unseen[@]}" -delete
  build release "$@" || return
  touch "$results/.usable-$name" # it serves later steps even if there are warnings
  warnings=$(grep -aE ':[0-9]+: warning: |warning: .*\[-W' "$log" | sort -u)
  if [ -n "$warnings" ]; then findings=$(head -n 100 <<<"$warnings"); return 1; fi
  touch $clean
}

run_tests() { # PRESET CTEST_OPTION...
  local output=build/$1/Testing/Temporary/LastTest.log rc=0 lost total left_out skips undefined
  ctest --test-dir "build/$1" --output-on-failure --no-tests=error ${repeat:+--repeat "until-fail:$repeat"} "${@:2}" || rc=1
  read -r lost total < <(sed -nE 's/.* tests passed, ([0-9]+) tests failed out of ([0-9]+)$/\1 \2/p' "$log" | tail -n 1) || return 1
  findings=$(sed -n '/^The following tests FAILED/,$p' "$log"
    grep -aE -B 3 -A 6 'ERROR|^FAIL|Error: |WARNING: ThreadSanitizer' "$log" | grep -avE '^ *(Start +[0-9]+:|[0-9]+/[0-9]+ Test )|^$|^  \| ' | cut -c 1-300 | head -n 120
    grep -a '^  | ' "$log" | cut -c 1-300 | head -n 300) # the logs of failed cluster cases
  # Programs name the cases that they skip (tests/support/skip.h); ctest names the programs that skip everything.
  left_out=$(grep -acE '\*\*\*(Skipped|Not Run \(Disabled\))' "$log")
  skips=$(grep -a '^SKIP ' "$output" | sort -u | grep . || sed -nE 's/.*Test +#[0-9]+: ([^ ]+) .*\*\*\*(Skipped|Not Run \(Disabled\)).*/SKIP \1/p' "$log")
  echo "$skips"
  counts="$((total - lost - left_out)) $lost $(grep -c . <<<"$skips")"
  # UndefinedBehaviorSanitizer lets a program go on, so one run shows all its findings.
  undefined=$(grep -aE ':[0-9]+: runtime error: ' "$output" | sort -u -t ' ' -k 1,1)
  if [ -n "$undefined" ]; then findings="$undefined"$'\n'"$findings" rc=1; fi
  return $rc
}

run_interop() { # PART
  local rc=0
  python3 -m tests.interop --part "$1" || rc=1
  counts=$(sed -nE 's/^([0-9]+) passed, ([0-9]+) failed, ([0-9]+) skipped$/\1 \2 \3/p' "$log" | tail -n 1)
  findings=$(grep -a '^FAIL ' "$log")
  return $rc
}

asan_cluster() { build asan all && run_tests asan -j "$jobs" -L '^(cluster|tool)$'; }

toolchain() { # COMMAND...: exit code 77 says that this machine cannot run it
  "$@" && return
  [ $? = 77 ] && counts='0 0 1'
}

counts_of_work() { # instructions and stored bytes, which hardly depend on the machine's load
  python3 -m tests.bench.instructions && python3 -m tests.bench.stored_bytes
}

long_loops() {
  TENON_LIFE_CYCLES=10000 build/release/tests/unit_testing -tc='many lives*' &&
    TENON_ROUNDS=1000 build/release/tests/unit_store_file -ts=store_file/crash,store_file/power
}

disk_faults() {
  local program rc=0
  for program in power_cuts every_file; do
    TENON_FULL=1 python3 -m tests.cluster.storage.$program --bin build/release/bin --jobs 4 --minutes "${MINUTES:-10}" || rc=1
  done
  findings=$(grep -a '^FAIL ' "$log")
  return $rc
}

in_background() { # COMMAND...: in a process group of its own
  set -m
  "$@" </dev/null &
  set +m
  children+=($!)
}
busy_loop() { while :; do :; done; }
# The tests wait much of their time. These steps get only the processor time that the tests leave.
idle_time_steps() {
  chrt --idle --pid 0 $BASHPID 2>/dev/null || renice -n 19 -p $BASHPID >/dev/null
  step asan-build build build asan unit_tests tenon tenon-broker tenon-namesrv plugins/all
  step lint - python3 tests/lint.py --jobs "$jobs"
}

groups=(build test)
[ "${TENON_FULL:-}" != 1 ] || groups+=(s3 nginx)
! chosen lint || groups+=(lint)
! chosen package || groups+=(deb release deb-test interop)
! chosen arm64 || groups+=(chroot)
! chosen instructions || groups+=(profile)
! { chosen clients || chosen interop; } || [ $interop = no ] || groups+=(interop)
bash tests/install_packages.sh "${groups[@]}" || exit 1

step format - format
step build - build_without_warnings all
step benchmarks build build_without_warnings tests/bench/all
step fuzz-targets build build_without_warnings fuzzers
[ -z "$repeat" ] || in_background busy_loop
in_background idle_time_steps
idle=$!
step tests build run_tests release -j "$jobs" -LE '^(cluster|package)$'
step cluster build run_tests release -j $((2 * jobs)) -L '^cluster$'
if [ $interop = yes ]; then
  step clients build run_interop basic
  step interop build run_interop rest
else
  for name in clients interop; do ! chosen $name || skip $name --no-interop; done
fi
step instructions benchmarks counts_of_work
while chosen asan-build && [ ! -s "$results/asan-build" ] && kill -0 $idle 2>/dev/null; do sleep 1; done
step asan-tests asan-build run_tests asan -j "$jobs" -L '^(unit|main_jobs)$'
wait $idle

step package build run_tests release -L '^package$'
step asan-cluster asan-build asan_cluster
step tsan-build - build tsan all
step tsan-tests tsan-build run_tests tsan -j "$jobs" -LE '^(cluster|tool)$'
step tsan-cluster tsan-build run_tests tsan -j "$jobs" -L '^(cluster|tool)$'
step fuzz-build - build fuzz fuzzers tenon_sdk_static # the SDK has to build with clang too
step fuzz-tests fuzz-build run_tests fuzz -j "$jobs" -L '^fuzz$'
step long-loops build long_loops
step disk-faults build disk_faults
step soak build python3 -m tests.soak.soak --seconds "${SOAK_SECONDS:-140}"
step bench-smoke benchmarks bash tests/bench/smoke.sh
step newest - toolchain bash tests/toolchains/newest.sh
step arm64 - toolchain bash tests/in_empty_debian.sh --release 13 --share-ccache 'bash tests/toolchains/arm64.sh'
[ $quick = no ] || skip others --quick

broken=() again=()
for name in "${steps[@]}"; do
  [ -s "$results/$name" ] || echo "0 1 0" >"$results/$name" # its process died
  ! failed "$name" || broken+=("$name")
  if failed "$name" || left_out "$name"; then again+=("$name"); fi
done
for name in "${broken[@]}"; do grep -saE '^FAIL |ERROR: ' "$logs/$name.log" | cut -c 1-400 | head -n 10 | indent; done
echo "took $((SECONDS / 60)) min $((SECONDS % 60)) s"
[ ${#broken[@]} = 0 ] || echo "failed: ${broken[*]}; to run what has not passed: tests/run.sh ${again[*]}"
cat "$results"/* | awk '{ p += $1; f += $2; s += $3 } END { printf "%d passed, %d failed, %d skipped\n", p, f, s }'
[ ${#broken[@]} = 0 ]
