#!/usr/bin/env bash
# Packs a build, runs lintian on the packages, and then in_root.sh in an empty Debian 12.
#   debian.sh BUILD_DIR
# TENON_DEBIAN_ROOT names a directory in which the empty system is kept for the next run; the test works on a copy.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
[ "$(id -u)" = 0 ] || { echo "SKIP debian_packages: debootstrap and chroot need root"; exit 77; }
. "$here/../support/debian_root.sh"
tmp=$(mktemp -d -t tenon-packages-XXXXXX)
trap 'rm -rf --one-file-system "$tmp"' EXIT
chmod 755 "$tmp"

DPKG_DEB_COMPRESSOR_TYPE=gzip DPKG_DEB_COMPRESSOR_LEVEL=1 bash "$here/../../configs/debian/build.sh" "$1" "$tmp/packages"
# Among its errors are unstripped binaries and missing dependencies.
lintian --fail-on error "$tmp"/packages/{tenon,libtenon2,libtenon-dev}_*.deb

if [ -z "${TENON_DEBIAN_ROOT:-}" ]; then
  make_debian_root "$tmp/root"
else
  [ -e "$TENON_DEBIAN_ROOT/etc/apt/apt.conf.d/50host" ] || make_debian_root "$TENON_DEBIAN_ROOT"
  cp -a "$TENON_DEBIAN_ROOT" "$tmp/root"
fi
mv "$tmp/packages" "$tmp/root/packages"
cp "$here/in_root.sh" "$tmp/root"
in_debian_root "$tmp/root" TENON_THROWAWAY_ROOT=1 bash /in_root.sh
