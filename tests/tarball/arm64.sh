#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# arm64.sh DIRECTORY - runs a cluster of an x86-64 node and an arm64 node, from the tarballs there.
#
# The arm64 node is in a guest with pages of 16 KiB (kernels.sh), where this script runs again with
# `guest`. The two sides take turns by files in the mount. Names and values have bytes above 127, which
# a `char` holds with another sign there. Needs root, /dev/fuse, /dev/net/tun and tests/arm64.sh's root.
[[ $# = 1 || ${2:-} = guest ]] || { echo "usage: arm64.sh DIRECTORY" >&2 && exit 2; }
files=$(realpath "$1")
cd "$(dirname "$0")/../.." || exit
# shellcheck source=tests/tarball/lib.sh
. tests/tarball/lib.sh
export LC_ALL=C

# start_node CPU OPTION...
start_node() {
    mkdir "$top"/{unpacked,mnt}
    tar -x -f "$files"/raftfs-*-linux-"$1".tar.gz -C "$top/unpacked" --strip-components 1
    PATH=$top/unpacked/bin:$PATH
    raftfs-http --version && raftfs-csi --version
    raftfs -key "$top/key" -id "$1" -data "$top/data" -o snapshot=50,timeout=120 "${@:2}" "$top/mnt"
    cd "$top/mnt" || exit
    raftfsctl -t 600 wait
}

describe() { (cd "$1" && find . -type f -exec sha256sum {} + | sort && getfattr -R -d -e hex . | sort); }

# fill DIRECTORY: and its description beside it.
fill() {
    local k
    mkdir "$1"
    for k in {128..255}; do echo "$k" >"$1/$(printf %b "\\0$(printf %o "$k")")name"; done
    head -c 3000001 /dev/urandom >"$1/large"
    setfattr -n $'user.\xc3\xa9' -v 0xff80007f "$1/large"
    printf 'put %s/\\351\\377 \\200\\377\ncommit\n' "$1" >.raft/txn
    describe "$1" >"$1.description"
}

is_as_described() { describe "$1" | cmp - "$1.description"; }

guest() {
    [[ $(uname -m) = aarch64 && $(getconf PAGESIZE) = 16384 ]]
    top=$(mktemp -d)
    (umask 077 && echo "$1" >"$top/key")
    ip address add 10.0.0.2/24 dev eth0
    ip link set eth0 up
    start_node aarch64 -addr 10.0.0.2:8001 -join 10.0.0.1:8001
    is_as_described from-x86
    await status_has . 'quorum: yes 2/2'
    raftfsctl lead aarch64
    fill from-arm
    raftfsctl verify --deep
    raftfsctl backup "$top/backup.db"
    cp "$top/backup.db" backup.db
    touch guest-is-done
    await test -e host-is-done
    raftfsctl lead x86_64
    raftfsctl members demote aarch64
}

host() {
    local guest
    mkdir "$top/tool"
    tar -x -f "$files"/raftfs-*-linux-x86_64.tar.gz -C "$top/tool" --strip-components 1
    (umask 077 && "$top/tool/bin/raftfs" --new-key >"$top/key")
    ip tuntap add tap0 mode tap
    ip address add 10.0.0.1/24 dev tap0
    ip link set tap0 up
    start_node x86_64 -addr 10.0.0.1:8001
    fill from-x86
    (cd "$OLDPWD" && QEMU_NIC=tap,ifname=tap0,script=no,downscript=no,model=virtio-net-pci \
        tests/kernels.sh arm64-16k -- tests/tarball/arm64.sh "$files" guest "$(cat "$top/key")") &
    guest=$!
    until [ -e guest-is-done ]; do kill -0 $guest && sleep 1 || return; done
    is_as_described from-arm
    raftfsctl verify
    cp backup.db "$top"
    raftfs --check-backup "$top/backup.db"
    touch host-is-done
    wait $guest
}

if [ $# = 1 ]; then
    isolate "$files"
    run_cases host
else
    guest "$3"
fi
