#!/usr/bin/env bash
# Installs the Debian packages that are missing; says nothing when there is nothing to do.
#
#   tests/install_packages.sh build      what a build of the programs needs
#   tests/install_packages.sh test       what the tests, sanitizers, fuzzers and the format check need besides; promtool goes to ~/.cache/tenon/bin
#   tests/install_packages.sh lint       the linters; ruff and mypy come from PyPI, into ~/.cache/tenon/lint-tools
#   tests/install_packages.sh interop    Java, Maven, Go, Node and Python for the tests with unmodified clients
#   tests/install_packages.sh profile    callgrind, for tests/bench/instructions.py
#   tests/install_packages.sh s3         with micromamba, SeaweedFS into ~/.cache/tenon, for the tests of the S3 back end
#   tests/install_packages.sh nginx      nginx into ~/.cache/tenon/bin, for the gRPC clients behind it
#   tests/install_packages.sh bench      what tests/bench/compare.sh needs besides a build and interop
#   tests/install_packages.sh deb        what configs/debian/build.sh needs besides a build
#   tests/install_packages.sh release    what configs/release/build.sh needs besides those
#   tests/install_packages.sh deb-test   what the tests of a release need besides; Conan from PyPI and, with micromamba, Helm and Kubernetes go to ~/.cache/tenon
#
# Several groups may be given. Tools that are there from elsewhere (a newer Go, a Node of another origin) are used as they are.
set -euo pipefail

missing=() python_tools=() needs_promtool=false needs_nginx=false needs_release_tools=false needs_seaweedfs=false
package() { # a package that must be there itself
  local name
  for name in "$@"; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$name" 2>/dev/null || true)" = installed ] || missing+=("$name")
  done
}
tool() { # a command, and the package that brings it
  command -v "$1" >/dev/null 2>&1 || missing+=("$2")
}

[ $# -gt 0 ] || { sed -n '2,15p' "$0"; exit 2; }
for group in "$@"; do
  case $group in
  build)
    tool cmake cmake; tool ninja ninja-build; tool g++ g++; tool ccache ccache; tool pkg-config pkg-config; tool git git
    cargo --version 2>/dev/null | grep -E '^cargo 1\.(8[5-9]|9[0-9]|[0-9]{3})\.' >/dev/null || missing+=(cargo-web) # 1.85 or later
    tool protoc protobuf-compiler; package ca-certificates libsystemd-dev
    package libboost1.81-dev libspdlog-dev libfmt-dev libtomlplusplus-dev libcli11-dev liblz4-dev libzstd-dev zlib1g-dev libdeflate-dev libssl-dev doctest-dev tao-pegtl-dev libyaml-cpp-dev
    package prometheus-cpp-dev libjs-chart.js libnghttp2-dev libprotobuf-dev ;;
  test)
    tool clang-14 clang-14; tool clang-format-19 clang-format-14; tool python3 python3; tool make make
    tool zsh zsh; tool groff groff-base
    tool chromium chromium; tool chromedriver chromium-driver; needs_promtool=true
    package libclang-rt-14-dev e2fsprogs xfsprogs mount ;;
  lint)
    tool clang-tidy-14 clang-tidy-14; tool shellcheck shellcheck; tool python3 python3; package ca-certificates
    python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
    cargo clippy --version >/dev/null 2>&1 || missing+=(cargo-web rust-web-clippy)
    python_tools=(ruff==0.17.8 mypy==2.5.0) ;;
  interop)
    tool java default-jdk-headless; tool javac default-jdk-headless; tool mvn maven; tool go golang-go; tool node nodejs; tool npm npm; tool python3 python3
    tool haproxy haproxy; tool ip iproute2
    python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv) ;;
  profile)
    tool valgrind valgrind; tool readelf binutils ;;
  s3)
    tool openssl openssl; needs_seaweedfs=true ;;
  nginx)
    package libpcre2-8-0; needs_nginx=true ;;
  bench)
    package iproute2 librdkafka-dev
    python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv) ;;
  deb)
    tool dh debhelper; tool dpkg-buildpackage dpkg-dev; tool python3 python3 ;;
  release)
    tool patchelf patchelf; tool buildah buildah; tool xz xz-utils; tool busybox busybox ;;
  deb-test)
    package debootstrap lintian iproute2; needs_release_tools=true
    python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv) ;;
  *) echo "install_packages.sh: unknown group '$group' (build, test, lint, interop, profile, s3, nginx, bench, deb, release, deb-test)" >&2; exit 2 ;;
  esac
done

install_debian_packages() {
  mapfile -t missing < <(printf '%s\n' "${missing[@]}" | sort -u)
  if ! command -v apt-get >/dev/null 2>&1; then
    echo "These packages are missing, and there is no apt-get to install them with (Debian 12 is what is tested): ${missing[*]}" >&2
    exit 1
  fi
  root=()
  if [ "$(id -u)" != 0 ]; then
    command -v sudo >/dev/null 2>&1 || { echo "Please install as root: apt-get install ${missing[*]}" >&2; exit 1; }
    root=(sudo)
  fi
  echo "installing ${missing[*]}"
  log=$(mktemp)
  trap 'rm -f "$log"' EXIT
  if ! { "${root[@]}" apt-get update -qq && "${root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}"; } >"$log" 2>&1; then
    tail -n 20 "$log" >&2
    echo "The packages could not be installed (see above). By hand: apt-get install ${missing[*]}" >&2
    exit 1
  fi
}
install_python_tools() {
  local home=${XDG_CACHE_HOME:-$HOME/.cache}/tenon/lint-tools
  [ "$(cat "$home/installed" 2>/dev/null)" != "${python_tools[*]}" ] || return 0
  echo "installing ${python_tools[*]}"
  python3 -m venv --clear "$home"
  "$home/bin/pip" install --quiet --no-compile "${python_tools[@]}"
  echo "${python_tools[*]}" >"$home/installed"
}
unpack_program() { # PACKAGE PATH: out of a Debian package that would start a server if it were installed
  local home=${XDG_CACHE_HOME:-$HOME/.cache}/tenon/bin name=${2##*/} work
  if command -v "$name" >/dev/null 2>&1 || [ -x "$home/$name" ]; then return 0; fi
  echo "unpacking $name into $home"
  work=$(mktemp -d)
  if ! (cd "$work" && { apt-get download -qq "$1" || { [ "$(id -u)" = 0 ] && apt-get update -qq && apt-get download -qq "$1"; }; }) 2>"$work/log"; then
    cat "$work/log" >&2
    echo "The package $1 could not be downloaded: run apt-get update, or put $name on the PATH." >&2
    rm -rf "$work"
    exit 1
  fi
  dpkg-deb --fsys-tarfile "$work/$1"_*.deb | tar -x -C "$work" ".$2"
  install -D "$work$2" "$home/$name"
  rm -rf "$work"
}
install_release_tools() {
  local home=${XDG_CACHE_HOME:-$HOME/.cache}/tenon
  [ -x "$home/conan/bin/conan" ] || { python3 -m venv --clear "$home/conan" && "$home/conan/bin/pip" install --quiet --no-compile 'conan>=2,<3'; }
  if [ ! -x "$home/kubernetes/bin/kubelet" ] && command -v micromamba >/dev/null 2>&1; then
    micromamba create --quiet --yes --prefix "$home/kubernetes" --channel conda-forge kubernetes-helm kubernetes-{server,node,client}=1.34 etcd coredns docker-compose
  fi
}
install_seaweedfs() {
  local home=${XDG_CACHE_HOME:-$HOME/.cache}/tenon/seaweedfs
  if [ ! -x "$home/bin/weed" ] && command -v micromamba >/dev/null 2>&1; then
    micromamba create --quiet --yes --prefix "$home" --override-channels --channel conda-forge seaweedfs=4.18
  fi
}
[ ${#missing[@]} = 0 ] || install_debian_packages
[ $needs_seaweedfs = false ] || install_seaweedfs
[ $needs_release_tools = false ] || install_release_tools
[ $needs_promtool = false ] || unpack_program prometheus /usr/bin/promtool
[ $needs_nginx = false ] || unpack_program nginx /usr/sbin/nginx
[ ${#python_tools[@]} = 0 ] || install_python_tools
