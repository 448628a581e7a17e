#!/bin/sh
# SPDX-License-Identifier: MIT
# restore-claim.sh FROM [TO] < BACKUP - copies the files that a claim has in the backup into a claim.
#
# Each is NAMESPACE/CLAIM, or kubernetes/VOLUME. The backup is mounted as a temporary cluster of one
# node, so this needs the driver's container, and room for two copies of it on the host.
set -eu
die() { echo "restore-claim: $*" >&2; exit 1; }

# volume MOUNT NAME DESCRIPTION: the path of the only volume that has this name.
volume() {
    all=$(raftfs-claims -m "$1" list) || exit
    found=$(echo "$all" | while read -r path claim; do
        case $2 in "$path" | "$claim") echo "$1/$path" ;; esac
    done)
    [ -d "$found" ] || die "$2 must name exactly one volume of $3, which has:
$all"
    echo "$found"
}

clean_up() {
    [ ! -e "$work/mount/.status" ] || kill "$(sed -n 's/^pid: //p' "$work/mount/.status")"
    [ ! -e "$work/data/lock" ] || flock "$work/data/lock" true
    rm -rf "$work"
}

if [ $# = 0 ] || [ $# -gt 2 ] || [ -t 0 ]; then
    die "usage: kubectl exec -i MEMBER -- /scripts/restore-claim NAMESPACE/CLAIM [NAMESPACE/CLAIM] < BACKUP"
fi
to=$(volume /mnt/raft "${2:-$1}" "the cluster")
work=$(mktemp -d)
trap clean_up EXIT
trap 'exit 1' HUP INT PIPE TERM
cat >"$work/backup.db"
[ -s "$work/backup.db" ] || die "the input is empty: give kubectl exec -i, and < BACKUP"
raftfs --check-backup "$work/backup.db"
(umask 077 && raftfs --new-key >"$work/key")
mkdir "$work/mount"
node() { said=$(raftfs -key "$work/key" -id old -addr 127.0.0.1:8011 -data "$work/data" "$@" 2>&1) || die "$said"; }
node --restore "$work/backup.db"
rm "$work/backup.db"
node "$work/mount"
raftfsctl -m "$work/mount" -t 60 wait
from=$(volume "$work/mount" "$1" "the backup")
# Without that option, root would write through a link that a pod has put in a file's place.
cp -a --remove-destination "$from/." "$to"
echo "Restored into ${to#/mnt/raft/}."
