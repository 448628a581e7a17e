#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# discovery.sh MOUNT SERVICE ADDRESS CHECK... - lists a service while the command CHECK succeeds.
#
# Beside the service, on each node that has it:
#     discovery.sh /mnt/raft web 10.0.0.1:80 curl -fs -o /dev/null http://10.0.0.1:80
# On any node, the addresses at which it works:
#     ls /mnt/raft/services/web
set -euo pipefail
every_s=${EVERY_S:-10}
die() { echo "discovery.sh: $*" >&2; exit 1; }
[ $# -ge 4 ] || die "usage: discovery.sh MOUNT SERVICE ADDRESS CHECK..."
[ -e "$1/.status" ] || die "no raftfs is mounted on $1"
service=$1/services/$2 entry=$1/services/$2/$3
shift 3

mkdir -p "$service"
setfattr -n user.raftfs.lease "$service" # entries expire with their node, or when not renewed
setfattr -n user.raftfs.ttl -v "$((3 * every_s))s" "$service"
trap 'rm -f "$entry"' EXIT
while :; do
    if "$@"; then touch "$entry"; else rm -f "$entry"; fi ||
        echo "discovery.sh: tries again in $every_s s" >&2 # there may be no quorum, or no mount
    sleep "$every_s"
done
