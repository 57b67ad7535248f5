#!/usr/bin/env bash
# Runs the README's two commands in an empty Debian (debootstrap, minbase), on a copy of this checkout. That shows whether
# tests/install_packages.sh names every dependency: use it whenever you add one. Needs root and 10 GB in TMPDIR.
#
#   tests/in_empty_debian.sh [--release 12|13] [--share-ccache] [COMMAND]
#
# The release is 12 unless told otherwise. COMMAND, a line for bash, runs instead of the two. --share-ccache uses this machine's
# compiler cache, and saves most of the build time if that has seen the release's compiler.
# Debian mirrors, proxies, extra certificate authorities and the settings of pip, Cargo, Maven, Go and npm are this machine's.
set -euo pipefail
cd "$(dirname "$0")/.."

usage() { sed -n '2,9s/^# \?//p' tests/in_empty_debian.sh; exit 2; }
cache='' suite=bookworm
while [[ ${1:-} = -* ]]; do
  case "$1 ${2:-}" in
  '--release 12') suite=bookworm; shift ;;
  '--release 13') suite=trixie; shift ;;
  --share-ccache\ *) cache=$(ccache --get-config cache_dir) && mkdir -p "$cache" ;;
  *) usage ;;
  esac
  shift
done
[ $# -le 1 ] || usage
command=${1:-bash tests/quickstart.sh && bash tests/run.sh}
[ "$(id -u)" = 0 ] || { echo "SKIP in_empty_debian.sh: debootstrap and chroot need root" >&2; exit 77; }
bash tests/install_packages.sh chroot

. tests/support/debian_root.sh
root=$(mktemp -d -t tenon-debian-XXXXXX)
trap 'rm -rf --one-file-system "$root"' EXIT
make_debian_root "$root" $suite

copy_if_present /etc/pip.conf "$root/etc/pip.conf"
for path in .config/pip/pip.conf .cargo/config.toml .m2/settings.xml .config/go/env; do copy_if_present "$HOME/$path" "$root/root/$path"; done
[ ! -e "$HOME/.npmrc" ] || sed -nE '/^(registry|proxy|https-proxy) *=/p' "$HOME/.npmrc" >"$root/root/.npmrc"
mapfile -t settings < <(env | grep -iE '^(PIP_INDEX_URL|GOPROXY|npm_config_registry|JOBS)=')

mkdir -p "$root/tenon" "$root/root/.cache/ccache"
git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$root/tenon"

in_debian_root "$root" ${cache:+--bind "$cache" /root/.cache/ccache} \
  NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt "${settings[@]}" env -C /tenon bash -c "$command"
