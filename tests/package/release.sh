#!/usr/bin/env bash
# Builds a release from a finished build and tries it: the archive in an empty Debian 13, then image, Compose file and chart.
#   release.sh BUILD_DIR [CASE...]    with cases, only these of containers.py
# TENON_PACKAGES names a release that is built already, and TENON_OTHER_ROOT an empty system that is there already.
# The chart is upgraded from the release in TENON_PREVIOUS_PACKAGES, by default from the latest in the git history.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
PATH=$PATH:${XDG_CACHE_HOME:-$HOME/.cache}/tenon/kubernetes/bin
[ "$(id -u)" = 0 ] || { echo "SKIP release: chroot and network namespaces need root"; exit 77; }
command -v docker-compose >/dev/null || { echo "SKIP release: docker-compose is missing"; exit 77; }
. "$here/../support/debian_root.sh"
tmp=$(mktemp -d -t tenon-release-test-XXXXXX)
trap 'rm -rf --one-file-system "$tmp"' EXIT
chmod 755 "$tmp"
export PYTHONPATH=$here/../.. DPKG_DEB_COMPRESSOR_TYPE=gzip DPKG_DEB_COMPRESSOR_LEVEL=1 XZ_OPT=-0

if [ -z "${TENON_PACKAGES:-}" ]; then
  export TENON_PACKAGES=$tmp/packages
  bash "$here/../../configs/release/build.sh" "$1" "$TENON_PACKAGES"
fi
(cd "$TENON_PACKAGES" && sha256sum --quiet --check SHA256SUMS)
mkdir "$tmp/any where"
tar --extract --file "$TENON_PACKAGES"/*-"$(uname -m)".tar.xz --strip-components 1 -C "$tmp/any where"

if [ $# = 1 ]; then
  root=${TENON_OTHER_ROOT:-$tmp/root}
  [ -e "$root/etc/os-release" ] || make_debian_root "$root" trixie
  cp "$here/in_other_root.sh" "$tmp"
  in_debian_root "$root" --bind "$tmp" /opt bash /opt/in_other_root.sh "/opt/any where"
fi
TMPDIR=$tmp unshare --net --mount --pid --fork --kill-child --mount-proc python3 -B -m tests.package.containers --bin "$tmp/any where/bin" --jobs 1 "${@:2}"
[ $# = 1 ] || exit 0

# Without a node, the previous release need not be built.
bash "$here/kubernetes/with_node.sh" true || exit $(($? == 77 ? 0 : 1))
if [ -z "${TENON_PREVIOUS_PACKAGES:-}" ]; then
  export TENON_PREVIOUS_PACKAGES=$tmp/previous
  python3 -B "$here/../compat/releases.py" "$1" "$TENON_PREVIOUS_PACKAGES"
fi
python3 -B -m tests.package.kubernetes.chart --bin "$tmp/any where/bin"
