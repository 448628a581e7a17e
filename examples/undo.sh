#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# undo.sh MOUNT FILE - brings a file back as it was in the newest snapshot that has another version.
#
# A node keeps the newest two snapshots, or more with an option such as -o keep=24h+7d+4w.
# The current version is saved as FILE~.
set -euo pipefail
shopt -s nullglob
die() { echo "undo.sh: $*" >&2; exit 1; }
[ $# = 2 ] || die "usage: undo.sh MOUNT FILE"
[ -e "$1/.status" ] || die "no raftfs is mounted on $1"
[ -r "$1/.raft/snapshots" ] || die "only root and the node's user can read its snapshots"
file=$1/$2
snapshots=("$1"/.raft/snapshots/*) # by time, the oldest first

for ((k = ${#snapshots[@]} - 1; k >= 0; k--)); do
    old=${snapshots[k]}/$2
    if [ -f "$old" ] && ! cmp -s "$old" "$file"; then
        mkdir -p "${file%/*}"
        [ ! -e "$file" ] || cp -a "$file" "$file~"
        cp -a "$old" "$file"
        echo "$2 is as it was at ${snapshots[k]##*/}"
        exit
    fi
done
die "no snapshot has another version of $2"
