#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# backup.sh MOUNT DIRECTORY COUNT [METRICS] - adds a checked backup to DIRECTORY, and keeps the newest COUNT.
#
# It is installed as raftfs-backup(8).
# Run it on a member, as root or as the node's user; raftfs-backup.timer does so every night.
# With "-" for MOUNT, it reads the output of `raftfsctl backup -`, on any machine that has raftfs.
# A backup is named raftfs-TIME-CLUSTER.db. Only those of its own cluster count and are deleted, so
# a new, empty cluster leaves those of a lost one alone.
# With RECIPIENTS in the environment, age(1) encrypts it to that file's public keys, as NAME.age.
# The file METRICS gets the time of the backup, for the alert RaftfsBackupOld.
# If a step fails, no backup is added and none is deleted.
set -euo pipefail
umask 077
die() { echo "${0##*/}: $*" >&2; exit 1; }
[[ $# = [34] && $3 =~ ^[1-9][0-9]{0,5}$ ]] || die "usage: ${0##*/} MOUNT DIRECTORY COUNT [METRICS]"
[[ $1 = - || -e $1/.status ]] || die "no raftfs is mounted on $1; raftfs-backup(8) says how to name another mount"
mount=$1 directory=$2 count=$3 metrics=${4:-} recipients=${RECIPIENTS:-}
[ ! -d "$metrics" ] || die "$metrics is a directory: name a file in it, such as raftfs-backup.prom"

[ -z "$recipients" ] || age -R "$recipients" </dev/null >/dev/null ||
    die "cannot encrypt to $recipients: install age, and put public keys from age-keygen -y into that file"

mkdir -p "$directory"
if [[ $mount != - && $(stat -Lc %d "$directory") = "$(stat -Lc %d "$mount")" ]]; then
    die "$directory is in the mount, so each backup would contain the earlier ones," \
        "and all would be lost with the cluster; choose a directory on another disk"
fi
# What a killed run has left would fill the disk.
for old in {"$directory","${TMPDIR:-/tmp}"}/.unchecked.??????; do
    if [[ -d $old && -O $old ]] && (($(date +%s) - $(date -r "$old" +%s) > 24 * 3600)); then rm -rf "$old"; fi
done
work=$(mktemp -d "$directory/.unchecked.XXXXXX")
plain=$work
trap 'rm -rf "$work" "$plain"' EXIT
# The check needs a file, but no plain copy may reach the backups' disk.
[ -z "$recipients" ] || plain=$(mktemp -d --tmpdir .unchecked.XXXXXX)

began=$(date +%s) cluster=
if [ "$mount" = - ]; then
    cat >"$plain/backup.db"
else
    raftfsctl -m "$mount" -t 60 wait >&2
    cluster=$(sed -n 's/^cluster: //p' "$mount/.status")
    raftfsctl -m "$mount" backup "$plain/backup.db"
fi

verdict=$(raftfs --check-backup "$plain/backup.db" 2>&1) || die "$verdict"
if [[ $verdict =~ of\ cluster\ ([0-9a-f]{16}) ]]; then cluster=${BASH_REMATCH[1]}; fi
[ -n "$cluster" ] || die "the backup's cluster is unknown: upgrade raftfs, here and on the member"

backup=$directory/raftfs-$(date -u +%Y%m%dT%H%M%SZ)-$cluster.db${recipients:+.age}
[ -z "$recipients" ] || age -R "$recipients" -o "$work/backup.db" "$plain/backup.db"
sync "$work/backup.db"
mv "$work/backup.db" "$backup"
sync "$directory"
echo "$backup"

backups=() # the oldest first
for file in "$directory"/raftfs-????????T??????Z-"$cluster".db*; do
    if [[ $file =~ Z-$cluster\.db(\.age)?$ ]]; then backups+=("$file"); fi
done
for ((k = 0; k < ${#backups[@]} - count; k++)); do
    [ "${backups[k]}" = "$backup" ] || rm "${backups[k]}"
done

# By rename, so that node_exporter never reads half of it.
if [ -n "$metrics" ]; then
    cat >"$metrics.new" <<END
# HELP raftfs_backup_timestamp_seconds When the newest checked backup was taken.
# TYPE raftfs_backup_timestamp_seconds gauge
raftfs_backup_timestamp_seconds{cluster="$cluster"} $began
END
    chmod 644 "$metrics.new"
    mv "$metrics.new" "$metrics"
fi
