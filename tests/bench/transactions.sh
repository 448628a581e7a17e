#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# transactions.sh [ROUNDS [OUTDIR]] - .raft/txn beside etcd's Txn, three nodes each, 1 ms apart.
#
#   cas   compare one key's value and set it: one request in both systems
#   txn   set 100 keys
#
# Each is measured with one client and with 16, on the leader, for both systems in turn, ROUNDS
# times (3). The medians are printed, and all figures kept in OUTDIR/transactions.jsonl (the current
# directory). Exit status 1 if raftfs is slower in any of them.
# shellcheck disable=SC1091,SC2034,SC2154,SC2317 # lib.sh sets the variables and calls back
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
rounds=${1:-3}
[[ $rounds =~ ^[1-9][0-9]*$ && $# -le 2 ]] || die "usage: $me [ROUNDS [OUTDIR]]"
out=$(mkdir -p "${2:-.}" && cd "${2:-.}" && pwd)
need python3:python3 awk:mawk

# both NAME COMMAND ARGUMENT...
both() {
    bench "etcd-$1" "$2" "etcd:$etcd_leader" "${@:3}"
    bench "raftfs-$1" "$2" "${node_mount[$leader]}" "${@:3}"
}

# median NAME FIELD
median() {
    sed -nE "s/.*\"name\":\"$1\",.*\"$2\":([0-9.]+).*/\1/p" "$results" | sort -g |
        awk '{ all[NR] = $1 } END { print (all[int((NR + 1) / 2)] + all[int(NR / 2) + 1]) / 2 }'
}

# verdict NAME FIELD COMPARISON: fails unless raftfs's figure compares so with etcd's.
verdict() {
    awk -v name="$1 $2" -v ours="$(median "raftfs-$1" "$2")" -v theirs="$(median "etcd-$1" "$2")" "
        BEGIN { pass = ours $3 theirs"'
                printf "%s  %-18s raftfs %8.0f  etcd %8.0f\n", pass ? "pass" : "MISS", name, ours, theirs
                exit !pass }'
}

has_transactions() { [ "$(status_of t1 feature_level)" -ge 2 ]; }

round_trip_ms=1
lib_start "$out/transactions.jsonl"
etcd_start
cluster_start t1 t2 t3
wait_for 60 "feature level 2" has_transactions
for round in $(seq "$rounds"); do
    say "-- round $round of $rounds"
    lead t1 t1 t2 t3
    etcd_roles "$etcd_all"
    both cas cas -t 1
    both txn txn -t 1
    both cas-16 cas -c 16 -w 2 -t 1
    both txn-16 txn -c 16 -w 2 -t 1
done
missed=0
for name in cas txn; do
    verdict "$name" p50_us '<=' || missed=1
    verdict "$name-16" ops_per_s '>=' || missed=1
done
exit "$missed"
