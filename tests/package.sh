#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# package.sh [--build-only] [SUITE] - builds the Debian packages in a bare Debian root, and uses them.
#
# SUITE is bookworm (Debian 12, the default) or trixie (13). The commands are those of README's
# section "Install", as they stand there. Without --build-only, two things follow:
#
# - README's section "Try it" runs in that root, and compiles for itself.
# - The packages are installed in a second root, which has only their dependencies,
#   systemd, python3, curl and acl. systemd-nspawn boots it, and tests/package/cases.sh runs in it.
#
# The roots are in memory, in a mount namespace, and gone with it. The packages and the logs stay in
# build/package/SUITE, and the packages' programs in its src/, laid out as in a build so that tests
# can run them. Needs root, /dev/fuse, the packages mmdebstrap and (for systemd) systemd-container,
# and the Debian mirror that apt uses here.
set -euo pipefail
cd "$(dirname "$0")/.."

arguments=("$@")
build_only=false
[ "${1:-}" != --build-only ] || { build_only=true && shift; }
suite=${1:-bookworm}
out=$PWD/build/package/$suite

die() { echo "package.sh: $*" >&2; exit 1; }
say() { printf '\n== %s\n' "$*"; }

if [ -z "${RAFTFS_IN_NAMESPACE:-}" ]; then
    [ "$(id -u)" = 0 ] || die "must be root, to make another Debian's root directory"
    hash mmdebstrap || die "first run: apt-get install mmdebstrap"
    $build_only || hash systemd-nspawn pgrep || die "first run: apt-get install systemd-container procps"
    RAFTFS_IN_NAMESPACE=1 exec unshare --mount --propagation private tests/package.sh "${arguments[@]}"
fi

umask 022
unset TMPDIR # apt works in the roots as another user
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
# run NAME SCRIPT [WRAPPER...]: in that root, with only what a login has in its environment.
run() {
    "${@:3}" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive \
        chroot "$top/$1" /bin/bash -euo pipefail -c "$2"
}
# commands TITLE: those of that section of README.
commands() {
    sed -n "/^## $1\$/,/^## /s/^    //p" README.md | grep . || die "README has no commands under \"$1\""
}

say "A bare $suite"
# shellcheck disable=SC2016 # apt fills it in
mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Created-By: Packages' | grep -m 1 '/debian/$') ||
    die "apt knows no Debian mirror here"
mmdebstrap --variant=apt --aptopt='Acquire::Retries "5"' "$suite" "$top/base" "$mirror" >"$out/root.log" 2>&1 ||
    die "no $suite root can be made from $mirror: $(tail -n 5 "$out/root.log")"

say "Building"
root build
mkdir "$top/build/raftfs"
git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C "$top/build/raftfs"
script=$(commands Install)
run build "cd /raftfs; $script
    raftfs --version; raftfsctl --version" >"$out/build.log" 2>&1 ||
    die "README's commands do not install the package: $(tail -n 20 "$out/build.log")"
cp "$top"/build/*.deb "$top"/build/*.changes "$out"
for package in "$out"/raftfs{,-http,-csi}_*.deb; do dpkg-deb --extract "$package" "$top/files"; done
install -D "$top/files/usr/bin/raftfs" "$out/src/raftfs"
install -D "$top/files/usr/bin/raftfsctl" "$out/src/ctl/raftfsctl"
install -D "$top/files/usr/bin/raftfs-http" "$out/src/http/raftfs-http"
install -D "$top/files/usr/bin/raftfs-csi" "$out/src/csi/raftfs-csi"

say "README's commands install the package on $suite"
! $build_only || exit 0

say "Trying it"
script=$(commands "Try it")
# Its daemons end with their PID namespace, also if it fails.
run build "cd /raftfs; $script" unshare --pid --fork --kill-child --mount-proc="$top/build/proc" \
    >"$out/quickstart.log" 2>&1 || die "README's quickstart fails: $(tail -n 20 "$out/quickstart.log")"

run build 'apt-get install -y -q --no-install-recommends lintian' >"$out/lintian.log" 2>&1 ||
    die "$(tail -n 5 "$out/lintian.log")"
run build 'cd / && lintian --allow-root --fail-on error --info /*.changes'

say "Installing"
root use
cp "$out"/raftfs{,-http,-csi}_*.deb "$top/use/opt/"
run use 'apt-get update -q
    apt-get install -y -q --no-install-recommends /opt/raftfs_*.deb python3 systemd-sysv dbus
    if dpkg -s libjansson4 || dpkg -s libmicrohttpd12 || dpkg -s libmicrohttpd12t64; then false; fi
    apt-get install -y -q --no-install-recommends /opt/raftfs-http_*.deb acl curl
    apt-get install -y -q --no-install-recommends /opt/raftfs-csi_*.deb
    raftfs-csi --version
    apt-get purge -y -q raftfs-csi' \
    >"$out/install.log" 2>&1 || die "$(tail -n 5 "$out/install.log")"
# shellcheck disable=SC2016 # the root's shell expands it
run use 'cp /lib/systemd/system/raftfs@.service /opt/raftfs@node1.service
    cp /lib/systemd/system/raftfs-http@.service /opt/raftfs-http@node1.service
    for kind in service socket; do cp /lib/systemd/system/raftfs-keeper@.$kind /opt/raftfs-keeper@node1.$kind; done
    systemd-analyze verify --man=no /opt/raftfs*@node1.* 2>&1 | tee /opt/verify.log
    [ ! -s /opt/verify.log ]'

say "Under systemd"
umount "$top/use/dev" "$top/use/proc"
tests/package/boot.sh "$top/use" >"$out/systemd.log" 2>&1 ||
    die "the package fails under systemd: $(tail -n 100 "$out/systemd.log")"
grep '^ok: ' "$out/systemd.log"
say "$(basename "$out"/raftfs_*.deb) is good on $suite"
