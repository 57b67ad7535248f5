#!/usr/bin/env bash
# Builds a release on Debian 12: the Debian packages, an archive that runs from any directory, an OCI image and the Helm chart.
#
#   configs/release/build.sh                  installs the missing tools, builds, and writes to build/release/packages
#   configs/release/build.sh BUILD [OUTPUT]   packs a finished CMake build; OUTPUT is BUILD/packages unless given
#
# It needs no container engine and no registry: the libraries in archive and image are this machine's.
set -euo pipefail
source=$(realpath "$(dirname "$0")/../..")

fail() { echo "build.sh: $1" >&2; exit 1; }
[[ $# -le 2 && ${1:-} != -* ]] || { sed -n '2,7s/^# \?//p' "$0"; exit 2; }
[ $# != 0 ] || bash "$source/tests/install_packages.sh" release
for tool in patchelf buildah xz busybox; do
  command -v $tool >/dev/null || fail "$tool is missing: bash tests/install_packages.sh deb release"
done
bash "$source/configs/debian/build.sh" "$@"
build=$(realpath "${1:-$source/build/release}")
output=$(realpath "${2:-$build/packages}")
cached() { sed -n "s/^$1:[A-Z]*=//p" "$build/CMakeCache.txt"; }
version=$(cached CMAKE_PROJECT_VERSION) libdir=$(cached CMAKE_INSTALL_LIBDIR)
name=tenon-$version-linux-$(uname -m)
time=$(git -C "$source" log -1 --format=%ct 2>/dev/null || echo "$EPOCHSECONDS")

work=$(mktemp -d -t tenon-release-XXXXXX)
trap 'chmod -R u+w "$work"; rm -rf "$work"' EXIT
umask 022
tree=$work/$name
runtime=$tree/$libdir/tenon/runtime

binaries() { find "$1" -type f \( -path '*/bin/*' -o -name '*.so' -o -name '*.so.*' \); }
# The files of the libraries that these need.
needed() { LD_LIBRARY_PATH="$tree/$libdir" ldd "$@" | grep -oE '(=> |^\s)/\S+' | grep -oE '/\S+' | grep -v "^$work" | sort -u; }
package_of() { { dpkg-query -S "$(realpath "$1")" 2>/dev/null || dpkg-query -S "$(realpath "$1" | sed 's|^/usr||')"; } | cut -d: -f1 | tail -n 1; }
# Copies the licence of a file's package, and notes the package.
credit() {
  local package
  package=$(package_of "$1")
  install -D -m 644 "/usr/share/doc/$package/copyright" "$2/$package"
  echo "$package" >>"$work/packages"
}
pack() { tar --create --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$time" "$@"; }

make_archive() {
  local library binary own
  cmake --install "$build" --prefix "$tree" --strip >/dev/null
  strip --strip-debug "$tree/$libdir/libtenon.a"
  mapfile -t own < <(binaries "$tree")
  mkdir "$runtime"
  # All but glibc, which must be the one that belongs to the system's loader.
  for library in $(needed "${own[@]}"); do
    if [ "$(package_of "$library")" != libc6 ]; then
      install -m 644 "$library" "$runtime"
      credit "$library" "$tree/share/doc/tenon/licenses"
    fi
  done
  cp -rL /usr/share/common-licenses "$tree/share/doc/tenon/licenses"
  # RPATH, unlike RUNPATH, also holds for what a program loads: the copy of a plug-in in memory has no $ORIGIN of its own.
  while read -r binary; do
    patchelf --force-rpath --set-rpath "\$ORIGIN/$(realpath --relative-to="${binary%/*}" "$runtime"):\$ORIGIN" "$binary"
  done < <(binaries "$tree")
  python3 "$source/configs/release/install_manual.py" "$tree/share/doc/tenon"
  pack --xz --file "$output/$name.tar.xz" -C "$work" "$name"
  echo "$output/$name.tar.xz"
}

make_image() {
  local root=$work/image/root library package applet busybox
  install -d "$root"/{bin,etc,usr/{lib/ssl,share/doc/tenon},var/lib/dpkg/status.d}
  install -d -m 775 "$work/image/data/tenon"
  install -d -m 1777 "$root/tmp"
  mkdir -p "$root/usr/$libdir"
  cp -a "$tree/bin" "$root/usr"
  cp -a "$tree/$libdir/tenon" "$root/usr/$libdir"
  cp -a "$tree"/share/doc/tenon/{LICENSE,licenses} "$root/usr/share/doc/tenon"
  busybox=$(command -v busybox)
  install "$busybox" "$root/bin"
  for applet in cat cp df du ls ps sh sleep tar wget; do ln -s busybox "$root/bin/$applet"; done
  mapfile -t own < <(binaries "$root")
  for library in $(needed "${own[@]}") "$busybox"; do
    [ "$library" = "$busybox" ] || install -D "$library" "$root$library"
    credit "$library" "$root/usr/share/doc/tenon/licenses"
  done
  # Not /etc/ssl/certs, which also has this machine's own authorities.
  cat /usr/share/ca-certificates/mozilla/*.crt >"$root/usr/lib/ssl/cert.pem"
  install -d "$root/etc/ssl/certs"
  ln -s /usr/lib/ssl/cert.pem "$root/etc/ssl/certs/ca-certificates.crt" # where the S3 client looks
  credit /usr/sbin/update-ca-certificates "$root/usr/share/doc/tenon/licenses"
  # What vulnerability scanners read.
  cp -L /etc/os-release "$root/etc"
  sort -u "$work/packages" | while read -r package; do
    dpkg-query --status "$package:$(dpkg --print-architecture)" 2>/dev/null >"$root/var/lib/dpkg/status.d/$package" ||
      dpkg-query --status "$package" >"$root/var/lib/dpkg/status.d/$package"
  done
  echo 'tenon:x:10911:10911::/var/lib/tenon:/bin/sh' >"$root/etc/passwd"
  echo 'tenon:x:10911:' >"$root/etc/group"
  echo 'multi on' >"$root/etc/host.conf"

  local buildah=(buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs)
  "${buildah[@]}" build --quiet --isolation chroot --timestamp "$time" --build-arg "VERSION=$version" --tag "tenon:$version" \
    --file "$source/configs/Containerfile" "$work/image" >/dev/null
  rm -f "$output/$name.oci.tar"
  "${buildah[@]}" push --quiet "tenon:$version" "oci-archive:$output/$name.oci.tar:localhost/tenon:$version"
  "${buildah[@]}" rmi --all >/dev/null
  echo "$output/$name.oci.tar"
}

make_chart() {
  cp -r "$source/configs/helm/tenon" "$work"
  cp "$source/LICENSE" "$work/tenon"
  sed -i -E "s/^(version|appVersion): .*/\1: $version/" "$work/tenon/Chart.yaml"
  pack --gzip --file "$output/tenon-$version.tgz" -C "$work" tenon
  echo "$output/tenon-$version.tgz"
}

make_archive
make_image
make_chart
(cd "$output" && sha256sum -- *tenon*.deb "$name".* "tenon-$version.tgz" >SHA256SUMS)
