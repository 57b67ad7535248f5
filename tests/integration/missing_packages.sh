#!/usr/bin/env bash
# Where tests/install_packages.sh cannot install, it names what is missing or too old, and takes what is there from elsewhere.
set -euo pipefail
script=$(realpath "$(dirname "$0")/../install_packages.sh")
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
mkdir -p "$tmp"/{bin,lib,boost}
for program in bash awk grep head tail ls sort cmake ninja g++ ccache pkg-config git cargo protoc; do
  ln -s "$(command -v $program)" "$tmp/bin"
done

says() { # EXIT_CODE TEXT
  local output code=0
  output=$(PATH=$tmp/bin bash "$script" build 2>&1) || code=$?
  [ "$code $output" = "$1 $2" ] || { printf 'ERROR: exit code %s and\n%s\ninstead of %s and\n%s\n' "$code" "$output" "$1" "$2"; exit 1; }
}
stand_in() { printf '#!/bin/sh\n%s\n' "$2" | install /dev/stdin "$tmp/bin/$1"; }

says 0 ''

printf 'Name: fmt\nDescription: an old one\nVersion: 8.1.1\n' >"$tmp/lib/fmt.pc"
echo '#define BOOST_VERSION 107400' >"$tmp/boost/version.hpp"
rm "$tmp/bin/ninja"
export PKG_CONFIG_PATH=$tmp/lib CPLUS_INCLUDE_PATH=$tmp
says 1 'There is no apt-get to install with. This is missing:
  ninja
  Boost 1.81 or later (found 1.74)
  fmt 9.1 or later (found 8.1.1)'

unset CPLUS_INCLUDE_PATH
stand_in id 'echo 1000'
stand_in apt-get 'echo "apt-get is run without the right"'
says 1 'Installing needs root, and sudo does not give it. This is missing:
  ninja
  fmt 9.1 or later (found 8.1.1)
On Debian 12 or 13, as root: apt-get install libfmt-dev ninja-build'

rm "$tmp"/bin/{g++,pkg-config}
output=$(PATH=$tmp/bin bash "$script" build 2>&1) && { echo 'ERROR: it needs no compiler'; exit 1; }
for part in 'g++ 12 or later' 'PEGTL 3.2 or later' 'some of these may be there'; do
  [[ $output = *"$part"* ]] || { echo "ERROR: without a compiler, '$part' is not in: $output"; exit 1; }
done
