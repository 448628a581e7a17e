#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# links.sh [SECONDS [OUTDIR [PART...]]] - raftfs and etcd over delayed links.
#
# A PART is a round trip in milliseconds (1, 2 and 40), `holders` or `slow`. Three nodes of each system
# reach their peers through raftfs-link. Clients are on their node's machine, so only traffic between
# nodes is delayed. Each figure runs for SECONDS (5) and goes to OUTDIR/links-PART.jsonl; OUTDIR is the
# current directory. Below a round trip of 10 ms, a figure of writes has RAFTFS_BENCH_WRITES (10,000) of
# them instead, so that a hundred lie beyond its p99.
#
#   a round trip  put and get of 16 bytes, one client, on the leader and on a follower;
#                 cat, ls and echo on a follower, after idling and again
#   holders       what read leases cost a writer, at 2 ms: a follower that reads, a holder that is
#                 stopped, and a nonvoter 40 ms away that reads
#   slow          two writes of 1 MB over links of 1 MB/s
#
# Beside each time are counts per operation: bytes between nodes and, for raftfs, commands, reads
# that asked the leader, and FUSE requests.
# shellcheck disable=SC1091,SC2154,SC2317 # lib.sh sets the variables; parts are called by name
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
seconds=${1:-5} out=$(mkdir -p "${2:-.}" && cd "${2:-.}" && pwd)
parts=("${@:3}")
[ ${#parts[@]} -gt 0 ] || parts=(1 2 40 holders slow)
usage="usage: $me [SECONDS [OUTDIR [ROUND_TRIP_MS | holders | slow]...]]"
[[ $seconds =~ ^[0-9]+(\.[0-9]+)?$ ]] || die "$usage"
for part in "${parts[@]}"; do [[ $part =~ ^([0-9]+|holders|slow)$ ]] || die "$usage"; done
need python3:python3 awk:mawk
idle_s=1.5 # a follower has stopped renewing its lease by then
far_ms=40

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
    local before length=(-t "$seconds")
    [ "$2" != put ] || [ "$round_trip_ms" -ge 10 ] || length=(-n "${RAFTFS_BENCH_WRITES:-10000}")
    "$bench_exe" "$2" "$3" -n 5 -w 0 >/dev/null
    before=$(counts "${4:-}")
    bench "$1" "$2" "$3" "${length[@]}" -w 0
    counted_since "$before" "$1" "$(field ops)" "${4:-}"
}

# ---- Figures -----------------------------------------------------------------------------------

side_by_side() {
    local command follower=${followers[0]}
    for command in put get; do
        load "$round_trip_ms-etcd-$command-leader" "$command" "etcd:$etcd_leader"
        load "$round_trip_ms-raftfs-$command-leader" "$command" "${node_mount[$leader]}" "$leader"
        load "$round_trip_ms-etcd-$command-follower" "$command" "etcd:$etcd_follower"
        load "$round_trip_ms-raftfs-$command-follower" "$command" "${node_mount[$follower]}" "$follower"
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
    after_idling "$round_trip_ms-cat" cat "$at/a/b/c/file"
    after_idling "$round_trip_ms-ls" ls -l "$at/twenty"
    after_idling "$round_trip_ms-echo" echo_value "$at/key"
}

# reader_start NODE: stat(2) ten times a second keeps its lease, and takes no processor time.
reader_start() {
    while sleep 0.1; do [ -e "${node_mount[$1]}/key" ] || true; done &
    other_pid[reader]=$!
    disown
    sleep 0.5
}

other_stop() {
    kill "${other_pid[$1]}"
    end_of "${other_pid[$1]}"
    unset "other_pid[$1]"
}

# beside_reader NAME NODE: a writer on the leader, alone and while that node reads, in turns.
beside_reader() {
    for _ in 1 2 3; do
        sleep "$idle_s"
        bench "$1-idle" put "${node_mount[$leader]}" -t "$seconds" -w 0
        reader_start "$2"
        bench "$1-reading" put "${node_mount[$leader]}" -t "$seconds" -w 0
        other_stop reader
    done
}

stopped_holder() {
    local holder=${node_pid[${followers[0]}]}
    reader_start "${followers[0]}"
    kill -STOP "$holder"
    once stopped-holder-first echo_value "${node_mount[$leader]}/key"
    bench stopped-holder-next put "${node_mount[$leader]}" -n 100 -w 0
    kill -CONT "$holder"
    other_stop reader
}

holders() {
    echo_value "${node_mount[$leader]}/key"
    beside_reader follower "${followers[0]}"
    stopped_holder
    # The way back crosses the leader's proxy, so the way there makes up the rest.
    round_trip_ms=$((2 * far_ms - round_trip_ms)) node_start far -nonvoter -join "${node_addr[$leader]}"
    beside_reader far far
}

write_megabytes() {
    for name in first second; do head -c 1000000 /dev/urandom >"${node_mount[$leader]}/$name"; done
    echo_value "${node_mount[$leader]}/key"
    for name in "${followers[@]}"; do cat "${node_mount[$name]}/key"; done
}

# Two values go to two followers.
slow() {
    local before
    before=$(link_bytes)
    once slow write_megabytes
    value slow-overhead "$(awk "BEGIN { print ($(link_bytes) - $before) / 4000000 }")"
}

beside_etcd() {
    etcd_start
    side_by_side
    for name in etcd1 etcd2 etcd3; do other_stop "$name"; done
    commands
}

if [ ${#parts[@]} -gt 1 ]; then
    one_by_one "$seconds" "$out"
    exit
fi
# shellcheck disable=SC2034 # lib.sh reads link_rate
case ${parts[0]} in
holders) round_trip_ms=2 run=holders ;;
slow) round_trip_ms=2 link_rate=1000000 run=slow ;;
*) round_trip_ms=${parts[0]} run=beside_etcd ;;
esac
[ "$run" != beside_etcd ] || need_etcd
lib_start "$out/links-${parts[0]}.jsonl"
cluster_start n1 n2 n3
roles n1 n2 n3
"$run"
