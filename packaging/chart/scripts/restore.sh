#!/bin/sh
# SPDX-License-Identifier: MIT
# restore.sh < BACKUP - makes this empty voter the first member of a cluster with the backup's data.
#
# It fills /disk/restored and stops the daemon. The container's next start takes that directory
# (templates/voters.yaml). Until the rename nothing has changed, so a failed run can be repeated.
set -eu
die() { echo "restore: $*" >&2; exit 1; }
field() { sed -n "s/^$1: //p" /disk/data/.status; }

check_is_empty() {
    if [ "$(field last_index)" != 0 ] || [ -e /disk/restored ]; then
        die "this voter already belongs to a cluster. Restore into a new installation with --set bootstrapExpect=0"
    fi
}

if [ $# != 0 ] || [ -t 0 ]; then die "usage: kubectl exec -i VOTER -- /scripts/restore < BACKUP"; fi
[ -d /disk ] || die "run this in a voter's pod"
# shellcheck disable=SC2016
timeout 60 sh -c 'until [ -e "$0" ]; do sleep 1; done' /disk/data/.status || die "the voter does not run: see its log"
check_is_empty
work=/disk/restoring
rm -rf $work
mkdir -m 700 $work
trap 'rm -rf $work' EXIT
cat >$work/backup.db
[ -s $work/backup.db ] || die "the input is empty: give kubectl exec -i, and < BACKUP"
raftfs --check-backup $work/backup.db
# What it advises after a success is not for Kubernetes.
said=$(raftfs --restore $work/backup.db -id "$(field id)" -addr "$(field address)" -data $work/data \
    ${MAX_LEVEL:+-o "max_level=$MAX_LEVEL"} 2>&1) || die "$said"
check_is_empty
mv $work/data /disk/restored
sync /disk
echo "Restored. This voter now restarts, and the other members join it."
rm -r $work
# The container ends with the daemon, so this command must have returned by then.
(sleep 3 && kill "$(field pid)") >/dev/null 2>&1 &
