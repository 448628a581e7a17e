#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# package.sh [SUITE] - builds the Debian packages in a bare Debian root, and uses them in another.
#
# SUITE is bookworm (Debian 12, the default) or trixie (13). The second root has only their
# dependencies, systemd, python3, curl and acl. systemd-nspawn boots it, and tests/package/cases.sh runs
# in it. The roots are in memory, in a mount namespace, and gone with it; the package and the logs
# stay in build/package. Needs root, /dev/fuse, the packages mmdebstrap and systemd-container, and the
# Debian mirror that apt uses here.
set -euo pipefail
cd "$(dirname "$0")/.."

suite=${1:-bookworm}
out=$PWD/build/package/$suite

die() { echo "package.sh: $*" >&2; exit 1; }
say() { printf '\n== %s\n' "$*"; }

if [ "${2:-}" != in-namespace ]; then
    [ "$(id -u)" = 0 ] || die "must be root, to make another Debian's root directory"
    hash mmdebstrap systemd-nspawn pgrep || die "first run: apt-get install mmdebstrap systemd-container procps"
    exec unshare --mount --propagation private "$0" "$suite" in-namespace
fi

top=$(mktemp -d)
trap 'umount -l "$top"; rmdir "$top"' EXIT
mount -t tmpfs -o size=6G,mode=755 tmpfs "$top"
rm -rf "$out"
mkdir -p "$out" "$top/base"

# root NAME: a root of its own, over the bare one.
root() {
    mkdir -p "$top/$1".{upper,work} "$top/$1"
    mount -t overlay overlay "$top/$1" -o "lowerdir=$top/base,upperdir=$top/$1.upper,workdir=$top/$1.work"
    cp /etc/resolv.conf "$top/$1/etc/resolv.conf"
    mount --bind /dev "$top/$1/dev"
    mount -t proc proc "$top/$1/proc"
}
# run NAME SCRIPT: in that root, with only what a login has in its environment.
run() {
    env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive \
        chroot "$top/$1" /bin/bash -euo pipefail -c "$2"
}

say "A bare $suite"
# shellcheck disable=SC2016 # apt fills it in
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | grep -m 1 '/debian/$') ||
    die "apt knows no Debian mirror here"
mmdebstrap --variant=apt "$suite" "$top/base" "$mirror" >"$out/root.log" 2>&1 ||
    die "no $suite root can be made from $mirror: $(tail -n 5 "$out/root.log")"

say "Building"
root build
mkdir "$top/build/raftfs"
git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C "$top/build/raftfs"
run build 'apt-get update -q
    apt-get install -y -q --no-install-recommends build-essential lintian
    apt-get build-dep -y -q --no-install-recommends /raftfs' >"$out/build-dep.log" 2>&1 ||
    die "$(tail -n 5 "$out/build-dep.log")"
run build 'cd /raftfs && dpkg-buildpackage -b -us -uc' >"$out/build.log" 2>&1 ||
    die "the package cannot be built: $(tail -n 20 "$out/build.log")"
cp "$top"/build/*.deb "$top"/build/*.changes "$out"
run build 'cd / && lintian --allow-root --fail-on error --info /*.changes'

say "Installing"
root use
cp "$out"/raftfs{,-http}_*.deb "$top/use/opt/"
run use 'apt-get update -q
    apt-get install -y -q --no-install-recommends /opt/raftfs_*.deb python3 systemd-sysv dbus
    if dpkg -s libjansson4 || dpkg -s libmicrohttpd12 || dpkg -s libmicrohttpd12t64; then false; fi
    apt-get install -y -q --no-install-recommends /opt/raftfs-http_*.deb acl curl' \
    >"$out/install.log" 2>&1 || die "$(tail -n 5 "$out/install.log")"
run use 'cp /lib/systemd/system/raftfs@.service /opt/raftfs@node1.service
    cp /lib/systemd/system/raftfs-http@.service /opt/raftfs-http@node1.service
    systemd-analyze verify --man=no /opt/raftfs{,-http}@node1.service 2>&1 | tee /opt/verify.log
    [ ! -s /opt/verify.log ]'

say "Under systemd"
umount "$top/use/dev" "$top/use/proc"
tests/package/boot.sh "$top/use" >"$out/systemd.log" 2>&1 ||
    die "the package fails under systemd: $(tail -n 100 "$out/systemd.log")"
grep '^ok: ' "$out/systemd.log"
say "$(basename "$out"/raftfs_*.deb) is good on $suite"
