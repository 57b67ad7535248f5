# shellcheck shell=bash disable=SC2154
# How tests/run.sh runs a step, shows its progress and remembers its result. That script sets $steps to the chosen ones,
# $build_steps to those that build, and $repeat.
#
# Each step has a directory below $records, which outlasts the run:
#   result    "passed failed skipped", once the step has ended or a case has failed
#   needs     the step that builds its programs
#   sources   a checksum of the sources for each run that has added to the record; with --full, also that of its build
#   seed      the seed of --full, so that a failed case is repeated with the seed that made it fail
#   passed    its programs and cases that have passed (tests/harness/record.py)

logs=build/logs
records=build/records/usual
[ "${TENON_FULL:-}" != 1 ] || records=build/records/full
results=$(mktemp -d) # has the result of each step that has ended in this run
children=()          # process groups that end with the script
trap 'kill -- "${children[@]/#/-}" 2>/dev/null; rm -rf "$results"' EXIT
trap 'exit 130' INT TERM
mkdir -p "$logs"

own_files() { # TEST_OF_FIND...
  find . \( -path ./build -o -name .git -o -name node_modules -o -name target -o -name __pycache__ -o -name .cache -o -name '*.swp' \) \
    -prune -o "$@" -print0
}
sources=$(own_files -type f | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum)

chosen() { [[ " ${steps[*]} " == *" $1 "* ]]; }
builds() { [[ " ${build_steps[*]} " == *" $1 "* ]]; }
passed_before() { grep -sqxE '[0-9]+ 0 0' "$records/$1/result"; }
has_failures() { grep -sqE '^[0-9]+ [1-9]' "$1"; }
failed() { has_failures "$results/$1"; }
left_out() { grep -sqx '0 0 1' "$results/$1"; }
indent() { sed 's/^/    /'; }
skip() { echo "SKIP $1: $2"; echo "0 0 1" >"$results/$1"; }
forget() { local name; for name in "$@"; do rm -rf "${records:?}/$name"; done; }

failed_before() { # STEP...: prints those that failed when they last ran, and the builds that they need
  local name
  for name in "$@"; do
    has_failures "$records/$name/result" || continue
    while [ "$name" != - ]; do
      echo "$name"
      name=$(cat "$records/$name/needs" 2>/dev/null || echo -)
    done
  done | sort -u
}

kept_from_other_sources() {
  local name
  for name in "${steps[@]}"; do builds "$name" || ! grep -sqvxF "$sources" "$records/$name/sources" || echo "$name"; done | xargs
}

in_background() { # COMMAND...: in a process group of its own
  set -m
  "$@" </dev/null &
  set +m
  children+=($!)
}

show_progress() {
  local mark name
  while sleep "${PROGRESS_SECONDS:-20}"; do
    for mark in "$results"/.began-*; do
      name=${mark##*/.began-}
      [[ -s $mark && ! -e $results/$name ]] || continue
      echo "  $name, $((EPOCHSECONDS - $(<"$mark"))) s: $(tail -n 1 "$logs/$name.log" | sed -E 's| object .*CMakeFiles/(.*)\.dir/.*| \1|' | cut -c 1-100)"
    done
  done
}

open_record() { # of the step that calls it
  [ -s "$record/passed" ] || truncate --size 0 "$record/passed" "$record/sources"
  cp "$record/passed" "$record/kept"
  echo "$sources" >>"$record/sources"
  if [ "${TENON_FULL:-}" = 1 ]; then
    [ "$needs" = - ] || builds "$name" || { cat "$records/$needs/sources" 2>/dev/null || echo unknown; } >>"$record/sources"
    TENON_SEED=${TENON_SEED:-$(cat "$record/seed" 2>/dev/null || echo $((SRANDOM >> 2)))}
    export TENON_SEED
    echo "$TENON_SEED" >"$record/seed"
  elif builds "$name"; then # it may replace the programs that --full has built
    for name_of_build in "${build_steps[@]}"; do rm -f "build/records/full/$name_of_build/sources"; done
  fi
  [ -n "$repeat" ] || export TENON_RECORD=$PWD/$record
}

# step NAME NEEDS COMMAND...: runs the command with its output in $log, unless the step NEEDS ("-": none) has failed. A command
# that runs many tests sets $counts, and one that knows what matters in its log sets $findings. It runs in a subshell, so that
# it is not charged the CPU time of steps beside it.
step() (
  local name=$1 needs=$2 log=$logs/$1.log record=$records/$1 TIMEFORMAT='%0R %0U %0S' seconds user system
  local counts='' findings='' outcome=PASS pass=0 fail=0 skipped=0
  shift 2
  chosen "$name" || return 0
  trap 'exit 130' INT
  ! builds "$name" || forget "$name" # Ninja knows what is left to do
  [ -z "${TENON_SEED:-}" ] || ! grep -sqvxF "$TENON_SEED" "$record/seed" || forget "$name"
  if passed_before "$name"; then
    echo "KEPT $name, which passed on $(date -r "$record/result" '+%F at %R')"
    cp "$record/result" "$results/$name"
    return
  fi
  mkdir -p "$record"
  echo "$needs" >"$record/needs"
  if [ ! -e "$results/.usable-$needs" ] && { failed "$needs" || left_out "$needs"; }; then
    echo "0 1 0" >"$record/result" # --failed runs it after that step
    skip "$name" "it needs $needs"
    return
  fi

  open_record
  : >"$log"
  echo "$EPOCHSECONDS" >"$results/.began-$name"
  { time "$@" >"$log" 2>&1 </dev/null || outcome=FAIL; } 2>"$results/.time-$name"
  read -r seconds user system < <(tail -n 1 "$results/.time-$name")
  if [ -n "$counts" ]; then read -r pass fail skipped <<<"$counts"; elif [ $outcome = PASS ]; then pass=1; fi
  [ $outcome = PASS ] || [ "$fail" != 0 ] || fail=1
  echo "$outcome $name $seconds s, CPU $((user + system)) s${counts:+ (passed $pass, failed $fail, skipped $skipped)}"
  grep -a '^SKIP ' "$log"
  [ $outcome = PASS ] || { echo "from $log${TENON_SEED:+, with TENON_SEED=$TENON_SEED}:"; echo "${findings:-$(tail -n 60 "$log")}"; } | indent
  echo "$pass $fail $skipped" | tee "$record/result" >"$results/$name"
)

sum_up() { # COMMAND_LINE: the advice after a failure. The function fails if a step has failed.
  local name broken=() other
  for name in "${steps[@]}"; do
    [ -s "$results/$name" ] || echo "0 1 0" >"$results/$name" # its process died
    ! failed "$name" || broken+=("$name")
  done
  for name in "${broken[@]}"; do grep -saE '^FAIL |ERROR: ' "$logs/$name.log" | cut -c 1-400 | head -n 10 | indent; done
  echo "took $((SECONDS / 60)) min $((SECONDS % 60)) s"
  other=$(kept_from_other_sources)
  [ -z "$other" ] || echo "these steps count results of other sources or programs: $other"
  [ ${#broken[@]} = 0 ] || echo "failed: ${broken[*]}; to run what has not passed: $1"
  cat "$results"/* | awk '{ p += $1; f += $2; s += $3 } END { printf "%d passed, %d failed, %d skipped\n", p, f, s }'
  [ ${#broken[@]} = 0 ]
}
