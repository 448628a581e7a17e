#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# debian13.sh - builds the store in a Debian 13 root and runs its unit tests there. It also
# compiles raftfs-http, against libmicrohttpd 1.0, and raftfs-csi.
#
# SQLite 3.45 and later read the content of large values past the page cache, in parts of pages.
# Debian 12 has 3.40, Debian 13 has 3.46. The root is recreated each time, in memory, in a mount
# namespace of its own, and is gone with it; the build stays in build/debian13. Needs root, the
# package mmdebstrap, and the Debian mirror that apt uses here.
set -euo pipefail
cd "$(dirname "$0")/.."

packages=clang-19,libc6-dev,meson,pkgconf,libfuse3-dev,libuv1-dev,libsqlite3-dev
packages+=,libisal-dev,libssl-dev,libxxhash-dev,libcmocka-dev,libmicrohttpd-dev,libjansson-dev
packages+=,libnghttp2-dev,libprotobuf-c-dev,protobuf-c-compiler

die() { echo "debian13.sh: $*" >&2; exit 1; }

if [ "${1:-}" != in-namespace ]; then
    [ "$(id -u)" = 0 ] || die "must be root, to make another Debian's root directory"
    command -v mmdebstrap >/dev/null || die "install this Debian package first: mmdebstrap"
    exec unshare --mount --propagation private tests/debian13.sh in-namespace
fi

umask 022
unset TMPDIR # apt works in the root as another user
build=build/debian13
mkdir -p $build
root=$(mktemp -d)
trap 'umount -l "$root"; rmdir "$root"' EXIT
mount -t tmpfs -o size=2G,mode=755 tmpfs "$root"

# shellcheck disable=SC2016 # apt-get fills it in
sources=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Created-By: Packages')
mirror=$(grep -m 1 '/debian/$' <<<"$sources") || die "apt knows no Debian mirror here"
mmdebstrap --variant=essential --include="$packages" --aptopt='Acquire::Retries "5"' \
    trixie "$root" "$mirror" >$build/root.log 2>&1 ||
    die "no Debian 13 root can be made from $mirror: $(tail -n 5 $build/root.log)"

mkdir "$root/raftfs"
mount --bind . "$root/raftfs"
mount --bind /dev "$root/dev"
mount -t proc proc "$root/proc"
env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 CC=clang-19 \
    chroot "$root" /bin/bash -euo pipefail -c "cd /raftfs
    [ -f $build/build.ninja ] || meson setup $build -Dtests=enabled -Db_lundef=false -Doptimization=1 -Ddebug=false
    ninja -C $build src/http/raftfs-http src/csi/raftfs-csi
    meson test -C $build --print-errorlogs --timeout-multiplier 4 'store-*'"
