#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# package.sh [SUITE] - builds the Debian package in a bare Debian root, and uses it in another.
#
# SUITE is bookworm (Debian 12, the default) or trixie (13). The second root has only what the package
# asks for, and what the test needs: systemd-analyze checks the unit, and three nodes run by it, though
# no systemd does. They go on while the package is installed again, and what they hold survives its
# purge. The roots are in memory, in a mount namespace, and gone with it; the package stays in
# build/package. Needs root, /dev/fuse, the package mmdebstrap, and the Debian mirror that apt uses here.
set -euo pipefail
cd "$(dirname "$0")/.."

suite=${1:-bookworm}
out=$PWD/build/package/$suite

die() { echo "package.sh: $*" >&2; exit 1; }
say() { printf '\n== %s\n' "$*"; }

if [ "${2:-}" != in-namespace ]; then
    [ "$(id -u)" = 0 ] || die "must be root, to make another Debian's root directory"
    command -v mmdebstrap >/dev/null || die "install this Debian package first: mmdebstrap"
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
cp "$out"/raftfs_*.deb tests/e2e/support/systemctl.py "$top/use/root/"
run use 'apt-get update -q
    apt-get install -y -q --no-install-recommends /root/raftfs_*.deb python3 systemd' \
    >"$out/install.log" 2>&1 || die "$(tail -n 5 "$out/install.log")"
run use 'cp /lib/systemd/system/raftfs@.service /root/raftfs@node1.service
    systemd-analyze verify --man=no /root/raftfs@node1.service 2>&1 | tee /root/verify.log
    [ ! -s /root/verify.log ]'

say "Three nodes"
cat >"$top/use/root/nodes.sh" <<'SCRIPT'
set -euxo pipefail
for k in 1 2 3; do
    mkdir -p /mnt/node$k
    printf 'MOUNTPOINT=/mnt/node%s\nOPTIONS=-addr 127.0.0.1:800%s%s -key /etc/raftfs/key\n' $k $k \
        "$([ $k = 1 ] || echo ' -join 127.0.0.1:8001')" >/etc/raftfs/node$k.conf
done
raftfs --new-key >/etc/raftfs/key
for k in 1 2 3; do /root/systemctl.py start raftfs@node$k; done
echo value >/mnt/node1/key
grep -qx value /mnt/node3/key
ls /usr/share/doc/raftfs/{README.md,docs/{running.md,troubleshooting.md,performance/peers.svg}}

echo "raftfs /mnt/node4 raftfs _netdev,id=node4,addr=127.0.0.1:8004,join=127.0.0.1:8001,key=/etc/raftfs/key" >>/etc/fstab
mkdir /mnt/node4
mount /mnt/node4
grep -qx value /mnt/node4/key
raftfsctl -m /mnt/node4 members
umount /mnt/node4

dpkg -i /root/raftfs_*.deb
echo "still there" >/mnt/node2/key
grep -qx "still there" /mnt/node3/key
for k in 1 2 3; do /root/systemctl.py restart raftfs@node$k; done
grep -qx "still there" /mnt/node1/key

for k in 1 2 3; do /root/systemctl.py stop raftfs@node$k; done
apt-get purge -y -q raftfs
! command -v raftfs
ls /var/lib/raftfs/node1/store.db /etc/raftfs/key /etc/raftfs/node1.conf
dpkg -i /root/raftfs_*.deb
for k in 1 2 3; do /root/systemctl.py start raftfs@node$k & done # each waits for a quorum
wait
grep -qx "still there" /mnt/node2/key
SCRIPT
mount -t tmpfs tmpfs "$top/use/run"
if ! unshare --net --pid --fork --kill-child bash -c "ip link set lo up && mount -t proc proc '$top/use/proc' &&
        env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root DEBIAN_FRONTEND=noninteractive \
        chroot '$top/use' bash /root/nodes.sh" >"$out/nodes.log" 2>&1; then
    tail -n 40 "$out/nodes.log" "$top"/use/run/raftfs-test/*.log
    die "the nodes of the package do not do what they should"
fi
say "$(basename "$out"/raftfs_*.deb) is good on $suite"
