#!/usr/bin/env bash
# rpm.sh PACKAGES: the x86-64 rpm of a release is installed, run, upgraded and erased in an empty root, and has the files of the debs.
# That root is a Debian 12, which gives the scriptlets a shell and useradd. So rpm knows none of its files and checks no dependency.
# TENON_DEBIAN_ROOT is as for debian.sh.
set -euo pipefail
packages=$1
. "$(dirname "$0")/../support/debian_root.sh"
tmp=$(mktemp -d -t tenon-rpm-XXXXXX)
trap 'rm -rf --one-file-system "$tmp"' EXIT
root=$tmp/root package=$(echo "$packages"/tenon-*.x86_64.rpm)
expect() { [ "$2" = "$3" ] || { echo "FAIL rpm: $1: expected '$3', got '$2'"; exit 1; }; } # WHAT ACTUAL EXPECTED
change() { rpm --root "$root" --nodeps "$@" 2>"$tmp/log" || { cat "$tmp/log"; exit 1; }; }
asked_of_systemd() { grep -v daemon-reload "$root/systemctl.log" || true; rm "$root/systemctl.log"; }

if [ -z "${TENON_DEBIAN_ROOT:-}" ]; then make_debian_root "$root"; else cp -a "$TENON_DEBIAN_ROOT" "$root"; fi
mkdir -p "$root/run/systemd/system"
printf '#!/bin/sh\necho "$*" >>/systemctl.log\n' | install /dev/stdin "$root/usr/sbin/systemctl"

expect "needs" "$(rpm -qp --requires "$package" | grep -v '^rpmlib\|^config' | sort -u | xargs)" "/bin/kill /bin/sh /usr/sbin/useradd glibc >= 2.28"
expect "the other rpm" "$(rpm -qp --queryformat '%{ARCH}' "$packages"/tenon-*.aarch64.rpm)" aarch64
change --install "$package"
expect "services started" "$(asked_of_systemd)" ""
expect "files that differ" "$(rpm --root "$root" --verify --nodeps tenon 2>&1)" ""
expect directories "$(in_debian_root "$root" stat -c '%U:%G %a' /etc/tenon /var/lib/tenon | xargs)" "root:tenon 750 tenon:tenon 750"

# The licences are those of other libraries, and the rest is Debian's own paperwork.
for deb in "$packages"/{tenon,libtenon2,libtenon-dev}_*.deb; do dpkg-deb --extract "$deb" "$tmp/debs"; done
lacking=$(cd "$tmp/debs" && find . ! -type d | grep -vE '/licenses/|/(copyright|changelog[^/]*)$' | sed 's/\.gz$//' |
  while read -r file; do [ -e "$root/$file" ] || echo "$file"; done)
expect "files of the debs that the rpm lacks" "$lacking" ""
for path in etc/tenon lib/systemd/system; do
  for file in "$tmp/debs/$path"/*; do cmp "$file" "$root/$path/${file##*/}"; done
done

printf '\n[retention]\ndisk_full_pct = 100\n' >>"$root/etc/tenon/broker.toml"
cp "$root/etc/tenon/broker.toml" "$tmp/edited.toml"
cat >"$root/run.sh" <<'SCRIPT'
perl -e 'socket(S, 2, 2, 0) && ioctl(S, 0x8914, $up = pack("a16 s x22", "lo", 1)) or die $!' # sets loopback up
for server in namesrv broker; do
  setting() { sed -n "s/^$1=//p" /usr/lib/systemd/system/tenon-$server.service; }
  setpriv --reuid "$(setting User)" --regid tenon --init-groups env -C "$(setting WorkingDirectory)" $(setting ExecStart) >/$server.log 2>&1 &
done
timeout 120 sh -c 'until tenon topic route TBW102 >/dev/null 2>&1; do sleep 0.2; done' || { cat /*.log; exit 1; }
tenon send --topic Hello --body 'from the rpm'
tenon consume --topic Hello --group rpm --from first --count 1 --timeout 120s | grep -F 'from the rpm'
kill $(jobs -p)
wait
SCRIPT
in_debian_root "$root" unshare --net bash -e /run.sh

change --reinstall "$package"
expect "an upgrade" "$(asked_of_systemd)" "try-restart tenon-namesrv.service tenon-broker.service"
cmp "$tmp/edited.toml" "$root/etc/tenon/broker.toml"
change --erase tenon
expect "a removal" "$(asked_of_systemd)" "disable --now tenon-broker.service tenon-namesrv.service"
expect "files left" "$(find "$root/usr" -name '*tenon*')" ""
expect "owner of the store" "$(in_debian_root "$root" stat -c %U /var/lib/tenon/store)" tenon
echo "PASS rpm"
