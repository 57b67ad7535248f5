#!/usr/bin/env bash
# Sends at half load, alone and while a consumer reads messages that are not in memory: p99 of the sends
# may at most double. Half load is half of what the broker takes in a closed loop.
#
#   bash tests/bench/cold.sh [MIB [SECONDS [SENDS_PER_S [READ_MB_PER_S]]]]     needs the target tests/bench/all
#
# The old messages are written, the broker stops, and log and queues leave the page cache (posix_fadvise):
# the reads come from the disk, whatever the size of the memory. TMPDIR names the disk that is meant.
# Broker and load have cores of their own. Rounds of SECONDS without and with the consumer take turns
# until it has read everything, as fast as it can or at READ_MB_PER_S; their medians are compared.
# SENDS_PER_S is full load, 0: measured. What is sent meanwhile needs up to twice MIB of disk besides.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/bench/cores.sh
flush=$(python3 -B -m tests.bench.flush)
export "${flush?}"
bin=${TENON_BIN:-$PWD/build/release/bin}
mib=${1:-4096}
seconds=${2:-4}
rate=${3:-0}
read_rate=$((${4:-0} * 1000000 / 4096))
folder=$(mktemp -d "${TMPDIR:-/tmp}/tenon-cold-XXXXXX")
broker=
reader=
stop_broker() {
  if [ -n "$broker" ]; then kill -TERM "$broker" 2>/dev/null && wait "$broker" || true; fi
  broker=
}
stop() {
  if [ -n "$reader" ]; then kill "$reader" 2>/dev/null || true; fi
  stop_broker
  rm -rf "$folder"
}
trap stop EXIT
trap 'exit 130' INT TERM
port=$(shuf -i 20000-28000 -n 1)
namesrv=$((port + 1000))
start_broker() {
  on_broker_cores "$bin/tenon" dev --namesrv-port $namesrv --broker-port "$port" --store "$folder/store" >> "$folder/log" 2>&1 &
  broker=$!
  for _ in $(seq 300); do
    (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null && return
    kill -0 "$broker" 2>/dev/null || { cat "$folder/log"; exit 1; }
    sleep 0.1
  done
  exit 1
}
load() { on_load_core "$bin/overload_bench" "$port" --connections 8 --seconds "$seconds" "$@"; }
tool() { "$bin/tenon" --namesrv 127.0.0.1:$namesrv "$@"; }

start_broker
# A disk that has to write so much may refuse sends, and the tool ends with the first of them.
while [ "$(du -sm "$folder/store" | cut -f1)" -lt "$mib" ]; do
  kill -0 "$broker" 2> /dev/null || { cat "$folder/log"; exit 1; }
  tool bench send --count $(((mib < 1024 ? mib : 1024) * 1024 / 4)) --warmup 0 --size 4096 --window 64 > /dev/null 2>&1 || true
  sync -f "$folder"
done
stop_broker
python3 - "$folder"/store <<'PY'
import os, sys
for at, _, names in os.walk(sys.argv[1]):
    for name in names:
        fd = os.open(os.path.join(at, name), os.O_RDONLY)
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(fd)
PY
start_broker
if [ "$rate" = 0 ]; then
  rate=$(load --factor 0.01 | sed -n 's/^capacity: \([0-9]*\).*/\1/p')
fi
p99_at_half_load() {
  load --capacity "$rate" --factor 0.5 | sed -n -e '/^FAIL/w /dev/stderr' -e 's/^stored: .*p99 \([0-9.]*\) ms.*/\1/p'
}
read_mib() { awk '/read_bytes/ {print int($2 / 1048576)}' "/proc/$broker/io"; }
stolen_ms() { awk '/^cpu / {print $9 * 10}' /proc/stat; } # for which a virtual machine was stopped

echo "$((rate / 2)) sends a second; in each round: p99 alone (ms), p99 beside cold reads (ms), MiB read from the disk, ms taken by the host meanwhile"
while true; do
  alone=$(p99_at_half_load)
  before=$(read_mib)
  stolen=$(stolen_ms)
  # It stands for another machine, so it gives way to the program that measures.
  nice -n 19 taskset -c "$((cores - 1))" "$bin/tenon" --namesrv 127.0.0.1:$namesrv bench consume --group cold \
    --size 4096 --rate "$read_rate" --count 1000000000 --idle-timeout 1s > "$folder/read" 2>&1 &
  reader=$!
  beside=$(p99_at_half_load)
  kill "$reader" 2> /dev/null || break # all is read, and this round was not all cold
  wait "$reader" || true               # by our signal
  echo "${alone:?no answers} ${beside:?no answers} $(($(read_mib) - before)) $(($(stolen_ms) - stolen))" | tee -a "$folder/rounds"
done
reader=
if [ ! -s "$folder/rounds" ] || [ "$(read_mib)" -lt $((mib * 9 / 10)) ]; then
  cat "$folder/read"
  echo "FAIL: no whole round, or the consumer ended early: $(read_mib) of $mib MiB came from the disk"
  exit 1
fi
python3 -B -m tests.harness.alarms "$folder/log"
python3 - "$folder/rounds" <<'PY'
import statistics, sys
alone, beside, mib, _ = zip(*(map(float, line.split()) for line in open(sys.argv[1])))
a, b = statistics.median(alone), statistics.median(beside)
print(f"{len(mib)} rounds, {sum(mib):.0f} MiB read; worst p99: {max(alone)} ms alone, {max(beside)} ms beside cold reads")
print(f"median p99: {a:.1f} ms alone, {b:.1f} ms beside cold reads: {b / a:.2f} times (bar 2)")
sys.exit(b > 2 * a)
PY
