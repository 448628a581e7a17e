#!/bin/sh
# SPDX-License-Identifier: MIT
# make-room.sh MOUNT DIRECTORY - deletes this cluster's oldest backups, if the next one needs their room.
#
# raftfs-backup prunes only after a success, so a full claim would fail every later backup. This deletes
# as few as it can, and never the newest two. It deletes nothing without a quorum, if this member's
# data fails the check of a backup, or if the next backup would not fit even then.
set -eu
export LC_ALL=C
mount=$1 directory=$2

# The tree may grow until the backup is taken.
with_margin() { echo $((${1:?} + $1 / 50 + 65536)); }
free_bytes() { echo $(($(stat -f -c '%a * %S' "$directory"))); }

# What a killed job has left goes first. No job runs for 12 hours.
for old in "$directory"/.unchecked.??????; do
    if [ -d "$old" ] && [ $(($(date +%s) - $(date -r "$old" +%s))) -gt 43200 ]; then rm -rf "$old"; fi
done

raftfsctl -m "$mount" -t 60 wait
needed=$(with_margin "$(sed -n 's/^stored_bytes: //p' "$mount/.status")")
[ "$(free_bytes)" -lt "$needed" ] || exit 0

cluster=$(sed -n 's/^cluster: //p' "$mount/.status")
set -- "$directory"/raftfs-????????T??????Z-"${cluster:?}".db # the oldest first
[ $# -gt 2 ] || exit 0

# A backup is a copy of a snapshot, which may be smaller than the store.
snapshot=$(raftfsctl -m "$mount" snapshot)
file=$(printf '%s\n' "$snapshot" | sed -n 's/^file: //p')
needed=$(with_margin "$(printf '%s\n' "$snapshot" | sed -n 's/^bytes: //p')")
raftfs --check-backup "$file"
raftfsctl -m "$mount" -t 60 wait

room=$(free_bytes) count=0
for backup; do
    if [ "$room" -ge "$needed" ] || [ $count -ge $(($# - 2)) ]; then break; fi
    room=$((room + $(stat -c '(%h == 1) * %b * %B' "$backup"))) # another name would keep the space
    count=$((count + 1))
done
if [ "$room" -lt "$needed" ]; then
    # A claim that compresses may still take it.
    echo "The next backup needs $((needed >> 20)) MiB, but deleting all except this cluster's newest two would leave" \
        "only $((room >> 20)) MiB free. None is deleted. Enlarge the claim, or delete other files there" >&2
    exit 0
fi
for backup; do
    [ $count -gt 0 ] || break
    rm "$backup"
    echo "Deleted $backup early, to make room. Enlarge the claim, or lower backup.keep" >&2
    count=$((count - 1))
done
sync -f "$directory" # some file systems free the space only then
