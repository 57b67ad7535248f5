# shellcheck shell=bash
# Sourced by the scripts that work in an empty Debian. Both functions need root.

# make_debian_root DIRECTORY [SUITE]: debootstrap's minbase, with this machine's mirrors, proxies and extra certificate authorities.
make_debian_root() {
  local root=$1 suite=${2:-bookworm} own sources mirror log path
  own=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
  # On a machine that is no Debian there are none, and debootstrap takes its default mirror.
  # shellcheck disable=SC2016 # apt expands these
  sources=$(apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) main' 'Origin: Debian' 2>/dev/null | awk -v own="$own" 'index($3, own) == 1' | sort -u || true)
  mirror=$(awk -v own="$own" '$3 == own { print $2; exit }' <<<"$sources")
  echo "making an empty Debian $suite in $root"
  install -d -m 755 "$root"
  log=$(debootstrap --variant=minbase "$suite" "$root" ${mirror:+"$mirror"} 2>&1) || { tail <<<"$log" >&2; return 1; }
  [ -z "$sources" ] || echo "${sources// $own/ $suite}" >"$root/etc/apt/sources.list"
  apt-config dump Acquire | grep -iE '^Acquire::(https?::Proxy|Check-)' >"$root/etc/apt/apt.conf.d/50host" || true
  for path in /etc/hosts /etc/resolv.conf /usr/local/share/ca-certificates; do copy_if_present $path "$root$path"; done
}

copy_if_present() { [ ! -e "$1" ] || { mkdir -p "$(dirname "$2")" && cp -rL "$1" "$2"; }; }

# in_debian_root DIRECTORY [--bind HERE THERE] [NAME=VALUE...] COMMAND...: of this environment it gets only the proxies.
in_debian_root() {
  local root=$1 here='' there='' proxies
  shift
  if [ "$1" = --bind ]; then here=$2 there=$3; shift 3; fi
  mapfile -t proxies < <(env | grep -iE '^(https?|no)_proxy=')
  # The mounts and every process end with their namespaces.
  # shellcheck disable=SC2016 # the inner shell expands these
  unshare --mount --pid --fork --kill-child bash -ec '
    root=$1 here=$2 there=$3
    mount --bind "$root" "$root"
    mount -t proc proc "$root/proc"
    mount --rbind /dev "$root/dev"
    mount --rbind /sys "$root/sys"
    [ -z "$here" ] || mount --bind "$here" "$root$there"
    chroot "$root" "${@:4}"' bash "$root" "$here" "$there" \
    env -i HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 "${proxies[@]}" "$@"
}
