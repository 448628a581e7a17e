#!/bin/sh
# SPDX-License-Identifier: MIT
# restore-claim.sh [--replace] [--dry-run] [--force] FROM [TO] < BACKUP
# restore-claim.sh [--replace] [--dry-run] [--force] --now FROM TO
#
# Gives a claim the files that it, or FROM, has in the backup; with --now, those that FROM has at this
# moment. Each is NAMESPACE/CLAIM, or kubernetes/VOLUME. --replace also removes all other files.
# `raftfsctl restore` does the work, so a refusal changes nothing. The backup needs room on the host.
set -eu
export LC_ALL=C
die() { echo "restore-claim: $*" >&2; exit 1; }
usage() {
    die "usage: kubectl exec -i MEMBER -- /scripts/restore-claim [--replace] [--dry-run] [--force] FROM [TO] < BACKUP
or, to copy a claim as it is now: kubectl exec MEMBER -- /scripts/restore-claim [--replace] --now FROM TO
FROM and TO are NAMESPACE/CLAIM."
}

# volume LIST NAME DESCRIPTION: the only volume that has this name, in a list like that of raftfs-claims.
volume() {
    found=$(echo "$1" | while read -r path claim; do
        case $2 in "$path" | "$claim") echo "$path" ;; esac
    done)
    [ "$(echo "$found" | grep -c .)" = 1 ] || die "$2 must name exactly one volume of $3, which has:
$1"
    echo "$found"
}

# That list, from an export of kubernetes/.owners (src/formats/snapshot_files.h).
list_exported() {
    volumes=' '
    while read -r kind word _; do
        case $kind:$word in
        volume:/kubernetes/*) volumes="$volumes${word#/} " && echo "${word#/} -" ;;
        entry:*) path=kubernetes/${word#/kubernetes/.owners/} ;;
        data:*) case $volumes in *" $path "*) printf '%s %s\n' "$path" "$word" ;; esac ;;
        esac
    done | sed 's|\\040|/|; s|\\.*||' | sort -r | sort -s -u -k 1,1
}

# A run holds a lock on its directory. So one without a lock that has a backup is a killed run's.
make_work_directory() {
    for work in "${TMPDIR:-/tmp}"/restore-claim.*; do
        [ ! -e "$work/backup.db" ] || flock -n "$work" rm -rf "$work" || true
    done
    work=$(mktemp -d "${TMPDIR:-/tmp}/restore-claim.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    trap 'exit 1' HUP INT PIPE TERM
    exec 9<"$work"
    flock 9
}

merge=--merge dry_run='' force='' source='' from='' to=''
for word; do
    case $word in
    --replace) merge='' ;;
    --dry-run) dry_run=$word ;;
    --force) force=$word ;;
    --now) source=now ;;
    '' | -*) usage ;;
    *) if [ -z "$from" ]; then from=$word; elif [ -z "$to" ]; then to=$word; else usage; fi ;;
    esac
done
[ -n "$from" ] || usage
if [ "$source" = now ]; then [ -n "$to" ] || usage; else [ ! -t 0 ] || usage; fi

claims=$(raftfs-claims -m /mnt/raft list)
to=$(volume "$claims" "${to:-$from}" "the cluster")
make_work_directory
if [ "$source" = now ]; then
    from=$(volume "$claims" "$from" "the cluster")
else
    source=$work/backup.db
    cat >"$source"
    [ -s "$source" ] || die "the input is empty: give kubectl exec -i, and < BACKUP"
    raftfs --read-backup "$source" kubernetes/.owners </dev/null >"$work/owners"
    from=$(volume "$(list_exported <"$work/owners")" "$from" "the backup")
fi

# shellcheck disable=SC2086 # each option is one word, or none
raftfsctl -m /mnt/raft restore --yes $merge $dry_run $force "$source" "/mnt/raft/$to" --from "/mnt/raft/$from" \
    >"$work/changes" || die "$to is not restored.${merge:+ If later files are in the way, --replace removes them.}"
if [ -n "$dry_run" ]; then
    cat "$work/changes"
else
    sed -n "s|^keep $to/|Kept |p; s|^delete $to/|Removed |p" "$work/changes"
    echo "Restored into $to."
fi
