#!/usr/bin/env bash
# Builds the Debian packages tenon, libtenon2 and libtenon-dev, and their debug symbols.
#
#   configs/debian/build.sh                  installs the missing tools, builds the release, writes to build/release/packages
#   configs/debian/build.sh BUILD [OUTPUT]   packs a finished CMake build; OUTPUT is BUILD/packages unless given
#
# DEBFULLNAME and DEBEMAIL name the maintainer. TENON_PACKAGE_VERSION replaces the version, which is the project's plus the
# time of the last commit. Packages of an earlier run in OUTPUT are deleted.
set -euo pipefail
source=$(realpath "$(dirname "$0")/../..")

fail() { echo "build.sh: $1" >&2; exit 1; }
[[ $# -le 2 && ${1:-} != -* ]] || { sed -n '2,8s/^# \?//p' "$0"; exit 2; }
if [ $# = 0 ]; then
  cd "$source"
  bash tests/install_packages.sh build deb
  export CCACHE_BASEDIR=$source CCACHE_NOHASHDIR=1
  cmake --preset release -DTENON_S3=ON
  cmake --build --preset release -j "${JOBS:-$(nproc)}" \
    --target tenon tenon-broker tenon-namesrv plugins/all tenon_sdk tenon_sdk_bundle tenon_testing
fi
build=$(realpath -m "${1:-build/release}")
output=$(realpath -m "${2:-$build/packages}")
[ -f "$build/CMakeCache.txt" ] || fail "$build is not a CMake build directory"
command -v dh >/dev/null || fail "debhelper is missing: bash tests/install_packages.sh deb"
cached() { sed -n "s/^$1:[A-Z]*=//p" "$build/CMakeCache.txt"; }
[ "$(cached TENON_S3)" = ON ] || echo "build.sh: these packages lack S3; a release is configured with -DTENON_S3=ON" >&2

version=$(cached CMAKE_PROJECT_VERSION)
if committed=$(git -C "$source" log -1 --format=%ct 2>/dev/null); then
  version+=+$(date -u -d "@$committed" +%Y%m%d.%H%M%S)
fi
maintainer="${DEBFULLNAME:-Tenon maintainers} <${DEBEMAIL:-maintainers@tenon.invalid}>"

work=$(mktemp -d -t tenon-deb-XXXXXX)
trap 'rm -rf "$work"' EXIT
umask 022
mkdir "$work/tenon"
cd "$work/tenon"
cp -r "$source/configs/debian" debian
control=$(<debian/control)
echo "${control/@MAINTAINER@/"$maintainer"}" >debian/control
cat >debian/changelog <<TEXT
tenon (${TENON_PACKAGE_VERSION:-$version}) stable; urgency=medium

  * Built from the Tenon source tree, whose history lists the changes.

 -- $maintainer  $(date -uR -d "@${committed:-$EPOCHSECONDS}")
TEXT
TENON_BUILD=$build TENON_LIBDIR=$(cached CMAKE_INSTALL_LIBDIR) dpkg-buildpackage --rules-target=binary >"$work/log" 2>&1 ||
  { tail -n 30 "$work/log" >&2; fail "the packages could not be built"; }

mkdir -p "$output"
rm -f "$output"/{tenon,libtenon2}{,-dbgsym}_*.deb "$output"/libtenon-dev_*.deb
for package in "$work"/*.deb; do
  mv "$package" "$output"
  echo "$output/${package##*/}"
done
