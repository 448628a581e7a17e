#!/bin/sh
# SPDX-License-Identifier: MIT
# move-votes.sh VOTER... - keeps the votes with these members, by promoting them and demoting all others.
#
# -nonvoter acts only when a member joins, so hosts that joined before the voters still vote. Each
# pass demotes one host, and only while all these members keep up and no vote is vacant. Standbys go
# first, so that a free vote cannot go to another host. A pass that fails is repeated.
set -fu
voters=$* status='' committed=''

field() { echo "$status" | sed -n "s/^$1/\\1/p"; }

# Each has applied what was committed in the previous pass, and votes or waits for a vote.
voters_keep_up() {
    for name in $voters; do
        index=$(field "replica\\.$name: up=yes tree_index=\\([0-9]*\\).*")
        [ -n "$index" ] && [ -n "$committed" ] && [ "$index" -ge "$committed" ] || return
        echo "$candidates" | grep -Fqx "$name" || return
    done
}

# A rollback to fewer voters demotes the others, and they return as nonvoters.
promote_voters() {
    for name in $voters; do
        [ -n "$(field "replica\\.$name: \\(up=yes\\) .*")" ] || continue
        echo "$candidates" | grep -Fqx "$name" && continue
        raftfsctl -m /mnt/raft members promote "$name" && echo "$name is promoted"
    done
}

# The leader refuses a demotion that would end the quorum. The host that is down then goes first.
demote_one() {
    for name in $candidates; do
        case " - $voters " in *" $name "*) continue ;; esac
        raftfsctl -m /mnt/raft members demote "$name" && echo "$name no longer votes" && return
    done
}

trap exit TERM
while :; do
    status=$(cat /mnt/raft/.status)
    candidates=$(field 'standbys: \(.*\)' | tr ' ' '\n'; field 'member\.\([^ ]*\): [^ ]* voter .*')
    votes=$(field 'quorum: yes [0-9]*\/\(.*\)')
    [ -n "$votes" ] && promote_voters
    [ "${votes:-0}" -ge $# ] && voters_keep_up && demote_one
    committed=$(field 'commit_index: \(.*\)')
    sleep 3
done
