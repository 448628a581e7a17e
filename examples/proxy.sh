#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# proxy.sh MOUNT - has nginx reload when a file under MOUNT/proxy changes, whichever node changes it.
#
# On each node, with this in nginx.conf:
#     include /mnt/raft/proxy/*.conf;
# nginx keeps its old configuration if the new one is invalid, and while there is no quorum.
set -euo pipefail
die() { echo "proxy.sh: $*" >&2; exit 1; }
[ $# = 1 ] || die "usage: proxy.sh MOUNT"
[ -e "$1/.status" ] || die "no raftfs is mounted on $1"

trap 'kill "$watch"' EXIT
while :; do # the watch exits with the mount, and the next one begins with a reload
    raftfsctl -m "$1" watch proxy --exec "nginx -s reload" &
    watch=$!
    wait "$watch" || sleep 1
done
