#!/usr/bin/env bash
# Cross-compiles for arm64 and runs, under qemu-user, the store's unit tests, every bundled plug-in's main job, and the stores that
# releases wrote on x86-64. It installs packages of that architecture, so run it in a Debian 13 of its own:
#
#   tests/in_empty_debian.sh --release 13 'bash tests/toolchains/arm64.sh'
#
# qemu keeps the memory order and the page size of the machine that it runs on.
set -euo pipefail
cd "$(dirname "$0")/../.."
bash tests/install_packages.sh arm64
export CCACHE_BASEDIR=$PWD CCACHE_NOHASHDIR=1 PYTHONDONTWRITEBYTECODE=1
jobs=${JOBS:-$(nproc)}
build=$PWD/build/arm64

cmake -B "$build" -G Ninja --toolchain tests/toolchains/arm64.cmake -DCMAKE_BUILD_TYPE=None -DCMAKE_CXX_FLAGS=-Og -DTENON_UNITY=ON
cmake --build "$build" -j "$jobs" --target tenon tenon-broker tenon-namesrv plugins/all tests/unit/plugins/store/all -- -k 0

# The Python tests start programs by their paths.
mkdir -p "$build/emulated/bin"
for program in tenon tenon-broker tenon-namesrv; do
  printf '#!/bin/sh\nexec qemu-aarch64 "%s" "$@"\n' "$build/bin/$program" | install /dev/stdin "$build/emulated/bin/$program"
done
failed=0
ctest --test-dir "$build/tests/unit/plugins/store" -j "$jobs" --output-on-failure --no-tests=error || failed=1
python3 -m tests.cluster.main_jobs --bin "$build/emulated/bin" --jobs "$jobs" || failed=1
for recording in tests/data/release-*; do
  if python3 -m tests.compat.check "$build/emulated" "$recording" store; then echo "PASS $recording"; else echo "FAIL $recording"; failed=1; fi
done
exit $failed
