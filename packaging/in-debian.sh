#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# in-debian.sh ARCHITECTURE SCRIPT [SUITE] - runs a shell script in a new Debian that can build raftfs for
# that Debian architecture, such as amd64 or arm64. For another than this machine's, it has a cross
# compiler; nothing is emulated. SUITE is bookworm (Debian 12, the default) or trixie (13).
#
# The working directory must be the top of the source. It is the only directory that the script shares
# with this machine, under the same path. All else is in memory, and gone at the end. Needs root and
# mmdebstrap, whose default mirrors include Debian's security updates.
set -euo pipefail

die() { echo "in-debian.sh: $*" >&2; exit 1; }

[[ $# = [23] ]] || { echo "usage: packaging/in-debian.sh ARCHITECTURE SCRIPT [SUITE]" >&2 && exit 2; }
if [ -z "${RAFTFS_IN_DEBIAN:-}" ]; then
    [ -f debian/control ] || die "run this in the top directory of the source"
    [ "$(id -u)" = 0 ] || die "must be root, to make another Debian's root directory"
    command -v mmdebstrap >/dev/null || die "first run: apt-get install mmdebstrap"
    RAFTFS_IN_DEBIAN=1 exec unshare --mount --propagation private "$0" "$@"
fi

umask 022
unset TMPDIR # apt works in the root as another user
root=$(mktemp -d)
trap 'umount --lazy "$root"; rmdir "$root"' EXIT
mount -t tmpfs -o size=4G,mode=755 tmpfs "$root"

architectures=$(dpkg --print-architecture) compiler=build-essential
[ "$architectures" = "$1" ] || architectures+=,$1 compiler=crossbuild-essential-$1
mmdebstrap --quiet --variant=apt --architectures="$architectures" --include="$compiler" \
    --aptopt='Acquire::Retries "5"' --aptopt='APT::Install-Recommends "false"' "${3:-bookworm}" "$root"

mkdir -p "$root$PWD"
mount --bind . "$root$PWD"
mount --rbind /dev "$root/dev"
mount -t proc proc "$root/proc"
cp /etc/resolv.conf "$root/etc/resolv.conf"
# Debian's GCC is too old, and meson's cross files name TRIPLET-gcc. clang takes its target from that name.
env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive \
    chroot "$root" /bin/bash -euo pipefail -c "cd ${PWD@Q}
    apt-get update -qq
    apt-get build-dep -qq -y --host-architecture ${1@Q} . >/dev/null
    ln -s /usr/bin/clang-19 /usr/local/bin/\$(dpkg-architecture -a ${1@Q} -q DEB_HOST_GNU_TYPE 2>/dev/null)-gcc
    $2"
