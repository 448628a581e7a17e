#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# links.sh [SECONDS [OUTDIR [ROUND_TRIP_MS...]]] - raftfs and etcd over delayed links.
#
# For each round trip (1, 2 and 40 ms), three nodes of each reach their peers through raftfs-link.
# Clients are on their node's machine, so only traffic between nodes is delayed. Each figure runs for
# SECONDS (5) and goes to OUTDIR/links-ROUND_TRIP_MS.jsonl; OUTDIR is the current directory.
#
#   put, get          16 bytes, one client, on the leader and on a follower
#   cat, ls, echo     commands on a follower, after idling and again
#   far reader        a writer alone, and while a nonvoter 40 ms away reads
#   stopped holder    the longest write while a follower with a read lease is stopped
#
# Beside each time are counts per operation: bytes between nodes and, for raftfs, commands, reads
# that asked the leader, and FUSE requests.
# shellcheck disable=SC1091,SC2154 # lib.sh sets the variables
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
seconds=${1:-5} out=$(mkdir -p "${2:-.}" && cd "${2:-.}" && pwd)
parts=("${@:3}")
[ ${#parts[@]} -gt 0 ] || parts=(1 2 40)
for number in "$seconds" "${parts[@]}"; do
    [[ $number =~ ^[0-9]+(\.[0-9]+)?$ ]] || die "usage: $me [SECONDS [OUTDIR [ROUND_TRIP_MS...]]]"
done
need python3:python3 awk:mawk
idle_s=3 far_ms=40

# ---- Counts ------------------------------------------------------------------------------------

link_bytes() { cat "$work"/link.* | od -An -v -tu8 -w16 | awk '{ n += $1 } END { printf "%.0f", n }'; }

# counts [NODE]: "NAME NUMBER" lines. Reading the metrics costs a few FUSE requests itself.
counts() {
    echo "link-bytes $(link_bytes)"
    [ -z "${1:-}" ] || awk '
        /^raftfs_commit_index/ { print "commands", $NF }
        /^raftfs_read_requests_total/ { print "read-requests", $NF }
        /^raftfs_fuse_.*_seconds_count/ { n += $NF }
        END { print "fuse-requests", n }' "${node_mount[$1]}/.raft/metrics"
}

# counted_since BEFORE NAME OPERATIONS [NODE]: one figure for each count.
counted_since() {
    local what number
    while read -r what number; do
        value "$2-$what" "$number"
    done < <(paste <(echo "$1") <(counts "${4:-}") |
        awk -v ops="$3" '{ printf "%s %.2f\n", $1, ($4 - $2) / ops }')
}

# load NAME COMMAND TARGET [NODE]
load() {
    local before
    "$bench_exe" "$2" "$3" -n 5 -w 0 >/dev/null
    before=$(counts "${4:-}")
    bench "$1" "$2" "$3" -t "$seconds" -w 0
    counted_since "$before" "$1" "$(field ops)" "${4:-}"
}

# ---- Figures -----------------------------------------------------------------------------------

side_by_side() {
    local command follower=${followers[0]}
    for command in put get; do
        load "etcd-$command-leader" "$command" "etcd:$etcd_leader"
        load "raftfs-$command-leader" "$command" "${node_mount[$leader]}" "$leader"
        load "etcd-$command-follower" "$command" "etcd:$etcd_follower"
        load "raftfs-$command-follower" "$command" "${node_mount[$follower]}" "$follower"
    done
}

# once NAME COMMAND...: its time in seconds; no counts, since reading them would end the idling.
once() {
    local start=$EPOCHREALTIME
    "${@:2}" >/dev/null
    value "$1-s" "$(seconds_since "$start")"
}

echo_value() { echo v >"$1"; }

# after_idling NAME COMMAND...
after_idling() {
    local before times=10
    sleep "$idle_s"
    once "$1-after-idling" "${@:2}"
    sleep 0.1
    once "$1-again" "${@:2}"
    before=$(counts "${followers[0]}")
    for _ in $(seq "$times"); do "${@:2}" >/dev/null; done
    counted_since "$before" "$1-again" "$times" "${followers[0]}"
}

commands() {
    local i at=${node_mount[$leader]}
    mkdir -p "$at/a/b/c" "$at/twenty"
    for i in a/b/c/file key twenty/{1..20}; do echo v >"$at/$i"; done
    at=${node_mount[${followers[0]}]}
    after_idling raftfs-cat cat "$at/a/b/c/file"
    after_idling raftfs-ls ls -l "$at/twenty"
    after_idling raftfs-echo echo_value "$at/key"
}

# reader_start NODE: stat(2) ten times a second keeps its lease, and takes no processor time.
reader_start() {
    while sleep 0.1; do [ -e "${node_mount[$1]}/key" ] || true; done &
    other_pid[reader]=$!
    disown
    sleep "$idle_s"
}

other_stop() {
    kill "${other_pid[$1]}"
    end_of "${other_pid[$1]}"
    unset "other_pid[$1]"
}

stopped_holder() {
    local holder=${node_pid[${followers[0]}]}
    reader_start "${followers[0]}"
    load raftfs-put-beside-reader put "${node_mount[$leader]}" "$leader"
    sleep "$idle_s"
    kill -STOP "$holder"
    once raftfs-put-stopped-holder-first echo_value "${node_mount[$leader]}/key"
    once raftfs-put-stopped-holder-next echo_value "${node_mount[$leader]}/key"
    kill -CONT "$holder"
    other_stop reader
}

# The way back crosses the leader's proxy, so the way there makes up the rest.
far_reader() {
    round_trip_ms=$(awk "BEGIN { print 2 * $far_ms - $round_trip_ms }") \
        node_start far -nonvoter -join "${node_addr[$leader]}"
    sleep "$idle_s"
    bench raftfs-put-far-idle put "${node_mount[$leader]}" -t "$seconds" -w 0
    reader_start far
    bench raftfs-put-far-reader put "${node_mount[$leader]}" -t "$seconds" -w 0
    other_stop reader
}

if [ ${#parts[@]} -gt 1 ]; then
    one_by_one "$seconds" "$out"
    exit
fi
round_trip_ms=${parts[0]}
lib_start "$out/links-$round_trip_ms.jsonl"
cluster_start n1 n2 n3
roles n1 n2 n3
etcd_start
side_by_side
for name in etcd1 etcd2 etcd3; do other_stop "$name"; done
commands
stopped_holder
if [ "${round_trip_ms%.*}" -lt "$far_ms" ]; then far_reader; fi
