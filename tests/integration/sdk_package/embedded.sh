#!/usr/bin/env bash
# A project that takes Tenon by FetchContent from a git URL builds only what it links, and looks for nothing that only the servers need.
#   embedded.sh               checks the build plan, and builds the project's own sources
#   embedded.sh WITH_BROKER   also builds the libraries, runs the programs and installs the project
set -euo pipefail
here=$(realpath "$(dirname "$0")")
source=$(realpath "$here/../../..")
tmp=$(mktemp -d "${TMPDIR:-/tmp}/tenon-embedded-XXXXXX")
. "$here/limited.sh"
out=$tmp/out

# The working tree as a repository, so that uncommitted changes are tested too.
git init --quiet --bare --initial-branch=main "$tmp/tenon.git"
snapshot() { git -C "$source" --git-dir="$tmp/tenon.git" --work-tree=. -c user.name=test -c user.email=test -c commit.gpgsign=false "$@"; }
snapshot add CMakeLists.txt api kernel namesrv plugins sdk
snapshot commit --quiet --no-verify --message snapshot

quiet 300 cmake -S "$here/embedded" -B "$out" -G Ninja -DTENON_URL="file://$tmp/tenon.git" -DEXAMPLES="$source/sdk/examples" \
  -DTENON_UNITY=ON -DCMAKE_INSTALL_LIBDIR=lib
odd=$(grep -iE '^[^/#=]*(cargo|protoc|cli11|spdlog|systemd|yaml|prometheus|chart|plot|doctest)[^=]*=' "$out/CMakeCache.txt" || true)
[ -z "$odd" ] || fail "it looked for what only the servers need: $odd"

compiled() { ninja -C "$out" -t commands "$1" | sed -nE 's|.* -o _deps/tenon-build/([^ ]*)/CMakeFiles/[^ ]*\.o -c .*|\1|p' | LC_ALL=C sort -u | xargs; }
parts=$(compiled all)
[ "$parts" = "api/lib/asio api/lib/base api/lib/config api/lib/net api/lib/proto api/lib/tls kernel/host sdk" ] || fail "tenon::client compiles in: $parts"
[[ $(compiled app_test) == *kernel/broker*sdk/testing ]] || fail "tenon::testing compiles in: $(compiled app_test)"
[[ $(compiled app_test) != *kernel/cluster* ]] || fail "tenon::testing compiles the cluster library"
[[ $(compiled tenon_plugin_selector_hash) == *plugins/selector/hash ]] || fail "the plug-ins of clients cannot be built"

if ninja -C "$out" -t commands tenon_base | grep -F "$out/own" >/dev/null; then fail "Tenon is compiled with the project's fmt"; fi

object=$(ninja -C "$out" -t targets all | sed -n 's/^\(CMakeFiles\/app\.dir\/.*\.o\): .*/\1/p')
quiet 300 ninja -C "$out" "$object" tenon_plugin_org_example_last_queue
exported=$(nm -D --defined-only --format=just-symbols "$out/org.example.last-queue.tenon.so")
[ "$exported" = tenon_plugin_entry ] || fail "the project's plug-in exports: $exported"

if [ $# = 1 ]; then
  quiet 1500 ninja -C "$out" -j "${JOBS:-$(nproc)}"
  for program in app app_static; do quiet 120 "$1" --limit 100 "$out/$program" --namesrv {} Embedded; done
  monitored "$1" "$out/monitor"
  quiet 60 cmake --install "$out" --prefix "$tmp/prefix"
  installed=$(cd "$tmp/prefix" && find . ! -type d | LC_ALL=C sort | xargs)
  [ "$installed" = ./lib/libtenon.so.2 ] || fail "the project installs: $installed"
  quiet 1500 ninja -C "$out" -j "${JOBS:-$(nproc)}" app_test
  quiet 120 "$out/app_test"
fi
echo ok
