#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# backup.sh MOUNT DIRECTORY COUNT - adds a checked backup to DIRECTORY, and keeps the newest COUNT.
#
# Run it on a member, as root or as the node's user; raftfs-backup.timer does so every night.
# The check is a restore into a temporary directory, which starts no node.
# If a step fails, no backup is added and none is deleted.
set -euo pipefail
umask 077
die() { echo "backup.sh: $*" >&2; exit 1; }
[[ $# = 3 && $3 =~ ^[1-9][0-9]{0,5}$ ]] || die "usage: backup.sh MOUNT DIRECTORY COUNT"
[ -e "$1/.status" ] || die "no raftfs is mounted on $1"
mount=$1 directory=$2 count=$3

mkdir -p "$directory"
work=$(mktemp -d "$directory/.unchecked.XXXXXX")
trap 'rm -rf "$work"' EXIT

# Without a quorum, `backup` succeeds with this node's replica, which may be stale.
raftfsctl -m "$mount" -t 60 wait
result=$(raftfsctl -m "$mount" -o json backup "$work/backup.db")
[[ $result == *'"may_be_stale":false'* ]] || die "the quorum was lost, so the backup may be stale"

# --restore only warns of data that does not match its fingerprint.
said=$(raftfs --restore "$work/backup.db" -id check -data "$work/restored" 2>&1) || die "$said"
[[ $said != *" is corrupt"* ]] || die "$said"

backup=$directory/raftfs-$(date -u +%Y%m%dT%H%M%SZ).db
mv "$work/backup.db" "$backup"
sync "$directory"
echo "$backup"

backups=("$directory"/raftfs-????????T??????Z.db) # the oldest first
for ((k = 0; k < ${#backups[@]} - count; k++)); do
    [ "${backups[k]}" = "$backup" ] || rm "${backups[k]}"
done
