#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# transactions.sh [ROUNDS [OUTDIR]] - .raft/txn beside etcd's Txn, three nodes each, 1 ms apart.
#
#   cas     compare one key's value and set it: one request in both systems
#   txn     set the same 100 keys each time
#   random  set 100 random keys out of RAFTFS_BENCH_MAX_KEYS (100,000)
#
# Each is measured with one client and with 16, on the leader, ROUNDS times (3). Three take turns: etcd,
# raftfs by the path of .raft/txn, and raftfs by a kept descriptor of it (the figures raftfs-kept-*).
# The figures go to OUTDIR/transactions.jsonl (OUTDIR: the current directory).
# shellcheck disable=SC1091,SC2034,SC2154,SC2317 # lib.sh sets the variables and calls back
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
rounds=${1:-3} keys=${RAFTFS_BENCH_MAX_KEYS:-100000}
[[ $rounds =~ ^[1-9][0-9]*$ && $# -le 2 ]] || die "usage: $me [ROUNDS [OUTDIR]]"
out=$(mkdir -p "${2:-.}" && cd "${2:-.}" && pwd)
need python3:python3 awk:mawk

# each NAME COMMAND ARGUMENT...
each() {
    bench "etcd-$1" "$2" "etcd:$etcd_leader" --pids "$(etcd_leader_pid)" "${@:3}"
    bench "raftfs-$1" "$2" "${node_mount[$leader]}" --pids "${node_pid[$leader]}" "${@:3}"
    bench "raftfs-kept-$1" "$2" "${node_mount[$leader]}" --pids "${node_pid[$leader]}" --kept "${@:3}"
}

# in_rounds NAME COMMAND ARGUMENT...: with one client, and with 16.
in_rounds() {
    for round in $(seq "$rounds"); do
        say "-- $1, round $round of $rounds"
        lead t1 t1 t2 t3
        etcd_roles "$etcd_all"
        each "$@" -t 1
        each "$1-16" "${@:2}" -c 16 -w 2 -t 1
    done
}

round_trip_ms=1
need_etcd
lib_start "$out/transactions.jsonl"
etcd_start
cluster_start t1 t2 t3
in_rounds cas cas
in_rounds txn txn
fill_both "$keys"
in_rounds random txn --keys "$keys"
