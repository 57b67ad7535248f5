#!/usr/bin/env bash
# The SDK as its users get it. Installs the package from the build tree and checks: the shared libraries export nothing but the
# API and the archive hides the rest; programs are built by CMake (shared, static, C only, with a Boost and an spdlog of their own, with the broker for tests) and by
# pkg-config, and run on an in-process broker.
#   test.sh BUILD_DIR SOURCE_DIR WITH_BROKER
set -euo pipefail
build=$1 source=$2 with_broker=$3
here=$source/tests/integration/sdk_package examples=$source/sdk/examples
tmp=$(mktemp -d "${TMPDIR:-/tmp}/tenon-sdk-XXXXXX")
. "$here/limited.sh"
prefix=$tmp/prefix

for component in tenon_api tenon_client; do
  quiet 60 cmake --install "$build" --component $component --prefix "$prefix"
done
libdir=$(dirname "$(find "$prefix" -name libtenon.so)")

# -- symbols
pick() { grep "$@" || [ $? = 1 ]; } # to find nothing is no failure
symbols() { nm -DC --defined-only "$1" | cut -d' ' -f3- | sed 's/@@.*//; s/^\(typeinfo\|typeinfo name\|vtable\|guard variable\) for //' | grep -vE '^TENON_(CXX_2|1(\.[0-9]+)?)$' | sort -u; }
odd=$(symbols "$libdir/libtenon.so" | pick -vE '^(tenon::sdk::|tenon_(admin|client|producer|consumer|delivery|pull|pop|popped|transaction)_[a-z_]+$)')
[ -z "$odd" ] || fail "libtenon.so exports more than its API: $odd"
odd=$(symbols "$libdir/libtenon_testing.so" | pick -vE '^tenon::testing::')
[ -z "$odd" ] || fail "libtenon_testing.so exports more than its API: $odd"
declared=$(grep -ohE '\btenon_(admin|client|producer|consumer|delivery|pull|pop|popped|transaction)_[a-z_]+\(' "$prefix"/include/tenon/client*.h | tr -d '(' | grep -v '_fn$' | sort -u)
exported=$(nm -D --defined-only "$libdir/libtenon.so" | grep -oE 'tenon_[a-z_]+@@TENON_1(\.[0-9]+)?$' | sed 's/@@.*//' | sort -u)
[ "$declared" = "$exported" ] || { diff <(echo "$declared") <(echo "$exported"); fail "C functions declared (<) and exported with a version (>) differ"; }
for library in tenon tenon_testing; do
  readelf -d "$libdir/lib$library.so" | grep -q "SONAME.*\[lib$library.so.2\]" || fail "SONAME of lib$library.so"
done
odd=$(nm -gC --defined-only "$libdir/libtenon.a" 2>/dev/null | grep -E ' [TDBR] ' | cut -d' ' -f3- | pick -vE '^(tenon::sdk::|tenon_(admin|client|producer|consumer|delivery|pull|pop|popped|transaction)_|(typeinfo|typeinfo name|vtable) for tenon::sdk::)')
[ -z "$odd" ] || fail "libtenon.a shows more than its API: $odd"
odd=$(nm -gC --defined-only "$libdir/libtenon.a" 2>/dev/null | cut -d' ' -f3- | pick -E '^boost::' | sed -n 1,5p)
[ -z "$odd" ] || fail "libtenon.a shows its Boost: $odd"

# -- programs
configure() { quiet 120 cmake -S "$1" -B "$2" -G Ninja -DCMAKE_PREFIX_PATH="$prefix" -DCMAKE_BUILD_TYPE=Debug -DCMAKE_CXX_FLAGS_DEBUG=-O0 -DEXAMPLES="$examples" "${@:3}"; }
configure "$here" "$tmp/out"
quiet 240 cmake --build "$tmp/out" -j 2
configure "$here/c_only" "$tmp/c"
quiet 240 cmake --build "$tmp/c"
export PKG_CONFIG_PATH=$libdir/pkgconfig
# shellcheck disable=SC2046
quiet 120 c++ "$examples/send.cpp" -o "$tmp/out/send_pc" $(pkg-config --cflags --libs tenon-client-cpp) -Wl,-rpath,"$libdir"
# shellcheck disable=SC2046
quiet 120 c++ "$here/tested.cpp" -o "$tmp/out/tested_pc" $(pkg-config --cflags --libs tenon-testing) -Wl,-rpath,"$libdir"
# shellcheck disable=SC2046
quiet 120 c++ -fsyntax-only -x c++ -include tenon/plugin.hpp /dev/null $(pkg-config --cflags tenon-cpp)
# shellcheck disable=SC2046
said=$(c++ -std=c++17 -E "$examples/send.cpp" -o /dev/null $(pkg-config --cflags tenon-client) 2>&1) || true
[[ $said == *'needs -std=c++20'* ]] || fail "C++17 is not named as the cause: $said"
# A C program on the archive: the C compiler adds no C++ runtime by itself.
static_flags=$(pkg-config --static --cflags --libs tenon-client)
# shellcheck disable=SC2086
quiet 120 cc -std=c11 -Werror "$examples/c_client.c" -o "$tmp/c/c_static" ${static_flags/-ltenon/-l:libtenon.a}
# The library is built by g++; programs may be built by clang (with g++'s standard library).
clang=()
if command -v clang++-19 >/dev/null; then
  clang=(send_clang)
  # shellcheck disable=SC2046
  quiet 120 clang++-19 -std=c++20 -Wall -Wextra -Werror "$examples/send_async.cpp" -o "$tmp/out/send_clang" $(pkg-config --cflags --libs tenon-client) -Wl,-rpath,"$libdir"
fi

quiet 60 "$tmp/out/tested"
quiet 60 "$tmp/out/tested_pc"
for program in app send_static send_pc send_async foreign_shared foreign_static "${clang[@]}"; do
  quiet 60 "$with_broker" --limit 45 "$tmp/out/$program" --namesrv {} Package
done
monitored "$with_broker" "$tmp/out/monitor"
quiet 60 "$with_broker" --limit 45 --topic Package "$tmp/c/c_client" Package
quiet 60 "$with_broker" --limit 45 --topic Package "$tmp/c/c_static" Package
echo ok
