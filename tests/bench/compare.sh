#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# compare.sh [ROUNDS [MINUTES [OUTDIR [PART...]]]] - failover, restart and memory, beside etcd.
#
#   killed        from kill -9 of a leader to the next write, raftfs's and etcd's
#   pulled        from the loss of a leader's network to the next write
#   ten-thousand  restart, memory and idling with 10,000 keys, raftfs's and etcd's
#   busy          false elections within MINUTES (10) of 64 writers with every core busy
#
# Restarts and etcd's failovers are repeated ROUNDS times (3). Each PART (all of them) has its figures
# in OUTDIR/PART.jsonl; OUTDIR is the current directory.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
rounds=${1:-3} minutes=${2:-10} out=$(mkdir -p "${3:-.}" && cd "${3:-.}" && pwd)
parts=("${@:4}")
failovers=${RAFTFS_BENCH_FAILOVERS:-10}
[[ $rounds =~ ^[1-9][0-9]*$ && $minutes =~ ^[0-9.]+$ ]] ||
    die "usage: $me [ROUNDS [MINUTES [OUTDIR [PART...]]]]"
need python3:python3 awk:mawk

# peers_of NAME: the processes of its three nodes, for --pids.
peers_of() { echo "${other_pid[${1}1]},${other_pid[${1}2]},${other_pid[${1}3]}"; }

# fail NAME HOW: $failovers times, HOW and HOW_over with the leader's name; the cluster is $nodes.
fail() {
    local n
    for n in $(seq "$failovers"); do
        wait_whole "${nodes[@]}"
        roles "${nodes[@]}"
        mounts_of "${followers[@]}"
        "$2" "$1"
        "$2_over"
    done
}

kill_leader() {
    bench "$1" failover --kill "${node_pid[$leader]}" "${at[@]}"
}
kill_leader_over() {
    end_of "${node_pid[$leader]}"
    node_start "$leader"
}

pull_leader() {
    bench "$1" failover --shell "ip link set ${link_of[$leader]} down" "${at[@]}"
}
pull_leader_over() {
    ip link set "${link_of[$leader]}" up
}

burn() { while :; do :; done; }

# etcd_failovers: from kill -9 of its leader to the next put that succeeds. By etcdctl, both that are
# left at once, which gives up after 200 ms and tries again: a put that went to the dead leader is lost.
etcd_failovers() {
    local n member start
    "$bench_exe" fill --keys 1 "etcd:$etcd_leader" >/dev/null
    for n in $(seq "$rounds"); do
        wait_for 60 "etcd's election" etcd_roles "$etcd_all"
        member=$(etcd_at "$etcd_leader")
        start=$EPOCHREALTIME
        kill -9 "${other_pid[etcd$member]}"
        etcd_put
        value etcd-failover "$(seconds_since "$start")"
        end_of "${other_pid[etcd$member]}"
        etcd_node "$member"
        wait_for 60 "etcd's restart" etcd_answers "$member"
    done
}

etcd_put() {
    local address pids=()
    for address in "${etcd_client[@]}"; do
        [ "$address" != "$etcd_leader" ] || continue
        until etcdctl --endpoints "$address" --command-timeout=200ms put failover x; do :; done \
            >/dev/null 2>&1 &
        pids+=($!)
    done
    wait -n "${pids[@]}"
    kill "${pids[@]}" 2>/dev/null || true
    wait "${pids[@]}" || true
}

# etcd_restarts: until a node answers what it has, asking nobody, as a mount does.
etcd_restarts() {
    local n start member
    member=$(etcd_at "$etcd_follower")
    for n in $(seq "$rounds"); do
        kill -9 "${other_pid[etcd$member]}"
        end_of "${other_pid[etcd$member]}"
        start=$EPOCHREALTIME
        etcd_node "$member"
        wait_for 60 "etcd's restart" etcd_answers "$member"
        value etcd-restart "$(seconds_since "$start")"
    done
}

# false_elections: terms that a busy cluster goes through though nothing has failed.
false_elections() {
    local before n
    roles "${nodes[@]}"
    before=$(status_of "$leader" term)
    for n in $(seq "$(nproc)"); do
        burn &
        other_pid[burn$n]=$!
        disown
    done
    mounts_of "${nodes[@]}"
    try raftfs-busy put "${at[@]}" -c 64 -t "$(awk "BEGIN { print $minutes * 60 }")"
    others_stop
    roles "${nodes[@]}"
    value busy-minutes "$minutes"
    value false-elections $(($(status_of "$leader" term) - before))
}

killed() {
    nodes=(f1 f2 f3)
    cluster_start "${nodes[@]}"
    fail raftfs-failover kill_leader
    wait_whole "${nodes[@]}"
    cluster_stop "${nodes[@]}"
    etcd_start
    etcd_failovers
    others_stop
}

pulled() {
    nodes=(p1 p2 p3)
    net_start "${nodes[@]}"
    cluster_start "${nodes[@]}"
    fail raftfs-pulled pull_leader
    cluster_stop "${nodes[@]}"
}

ten_thousand() {
    local n
    nodes=(k1 k2 k3)
    cluster_start "${nodes[@]}"
    lead k1 "${nodes[@]}"
    bench raftfs-fill fill --keys 10000 -c 16 "${node_mount[k1]}"
    bench raftfs-idle use --pids "$(pids_of "${nodes[@]}")" -t 10
    for n in $(seq "$rounds"); do
        node_kill k2
        node_argv k2
        bench raftfs-restart restart "${node_mount[k2]}" -- "${argv[@]}"
        node_pid[k2]=$(field started_pid)
        wait_whole "${nodes[@]}"
    done
    cluster_stop "${nodes[@]}"
    etcd_start
    bench etcd-fill fill --keys 10000 -c 16 "etcd:$etcd_leader"
    bench etcd-idle use --pids "$(peers_of etcd)" -t 10
    etcd_restarts
    others_stop
}

busy() {
    nodes=(b1 b2 b3)
    cluster_start "${nodes[@]}"
    false_elections
    cluster_stop "${nodes[@]}"
}

if [ ${#parts[@]} != 1 ]; then
    [ ${#parts[@]} -gt 0 ] || parts=(killed pulled ten-thousand busy)
    one_by_one "$rounds" "$minutes" "$out"
    exit
fi
case ${parts[0]} in
killed | pulled | ten-thousand | busy) ;;
*) die "there is no part ${parts[0]}" ;;
esac
need_etcd
lib_start "$out/${parts[0]}.jsonl"
"${parts[0]//-/_}"
