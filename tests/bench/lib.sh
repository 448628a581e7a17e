# SPDX-License-Identifier: MIT
# shellcheck shell=bash
# lib.sh - what the measuring scripts share: builds, clusters, peers, cleaning up. To be sourced.
#
# Everything runs beneath one temporary directory, $work, and ends with the script: processes by
# their pids, mounts, namespaces. Nothing is installed. $RAFTFS_BUILD names a build directory to use;
# without it the scripts build their own, optimized, in build/bench. $TMPDIR says which disk is used.
#
# Figures are lines of JSON in $results, each with a name; figures.py says what they mean. A script
# that measures in parts keeps each part's in a file of its own, OUTDIR/PART.jsonl, written as it goes
# on: a part that fails takes no other with it, and can be repeated alone.

set -euo pipefail
export LC_ALL=C.UTF-8 # figures have a decimal point, also in $EPOCHREALTIME and for printf
top=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
me=$(basename "$0")
etcd_dir=${RAFTFS_ETCD:-$top/build/etcd}
work=
build=
results=
port=$((20000 + RANDOM % 8000)) # the next one to try; below the ephemeral ports
declare -A node_pid node_mount node_addr link_of # of raftfs, by name
declare -A other_pid                             # of all else, by name
mounts=()                                        # besides the nodes'

say() { printf '%s\n' "$*" >&2; }
die() { say "$me: $*"; exit 3; }

# need COMMAND:PACKAGE...: says which Debian packages are missing, and ends.
need() {
    local pair missing=()
    for pair in "$@"; do
        command -v "${pair%%:*}" >/dev/null || missing+=("${pair##*:}")
    done
    [ ${#missing[@]} = 0 ] || die "install these Debian packages first: apt-get install ${missing[*]}"
}

# wait_for SECONDS WHAT COMMAND...: polls until the command succeeds.
wait_for() {
    local what=$2 end=$((SECONDS + $1))
    shift 2
    until "$@" 2>/dev/null; do
        [ "$SECONDS" -lt "$end" ] || die "$what did not happen in time; see $work"
        sleep 0.02
    done
}

# lib_start [RESULTS]: figures go to that file, or are dropped at the end.
lib_start() {
    [ "$(id -u)" = 0 ] || die "must run as root: it mounts"
    [ -e /dev/fuse ] || die "/dev/fuse is missing; load it with: modprobe fuse"
    work=$(mktemp -d "${TMPDIR:-/tmp}/raftfs-$me.XXXXXX")
    chmod 755 "$work" # or the tests' Python code refuses it as TMPDIR
    trap lib_end EXIT
    trap 'exit 130' INT TERM
    results=${1:-$work/results.jsonl}
    build=${RAFTFS_BUILD:-$top/build/bench}
    if [ -z "${RAFTFS_BUILD:-}" ]; then
        local compiler
        need meson:meson ninja:ninja-build
        compiler=$("$top/packaging/compiler.sh" 2>&1) || die "$compiler"
        [ -f "$build/build.ninja" ] ||
            CC=$compiler meson setup "$build" "$top" -Dtests=enabled -Dbuildtype=release >"$work/build.log" 2>&1 ||
            die "meson failed: $(tail -n 3 "$work/build.log")"
        ninja -C "$build" src/raftfs src/ctl/raftfsctl src/http/raftfs-http tests/bench/raftfs-{bench,link} \
            >"$work/build.log" 2>&1 ||
            die "the build failed: $(tail -n 20 "$work/build.log")"
    fi
    raftfs=$build/src/raftfs bench_exe=$build/tests/bench/raftfs-bench
    [ -x "$raftfs" ] && [ -x "$bench_exe" ] || die "$build holds no raftfs and raftfs-bench"
    coproc LAUNCHER { exec "$top/tests/bench/launcher.py" "$raftfs" "$work"; }
    # A subshell closes a coprocess's own descriptors.
    exec {to_launcher}>&"${LAUNCHER[1]}" {from_launcher}<&"${LAUNCHER[0]}"
    machine >"$results"
    ticks_at_start=$(head -n 1 /proc/stat)
}

# steal_percent: of the processors' time since lib_start, what a virtual machine's host gave to others.
steal_percent() {
    { echo "$ticks_at_start"; head -n 1 /proc/stat; } | awk '
        { for (i = 2; i <= 9; i++) all += NR == 1 ? -$i : $i; stolen += NR == 1 ? -$9 : $9 }
        END { printf "%.1f", all ? 100 * stolen / all : 0 }'
}

# one_by_one ARGUMENT...: this script once for each of $parts, with those arguments before it. One that
# fails does not end the others; an interrupt does.
one_by_one() {
    local part one status=0
    for part in "${parts[@]}"; do
        say "== $part"
        one=0
        "$0" "$@" "$part" || one=$?
        [ "$one" -lt 128 ] || exit "$one"
        [ "$one" = 0 ] || status=$one
    done
    return "$status"
}

# peer_versions: of those that are installed.
peer_versions() {
    local name version
    for name in etcd bindfs GlusterFS Consul; do
        case $name in
        etcd) version=$("$etcd_dir/bin/etcd" --version 2>/dev/null | awk 'NR == 1 { print $NF }') ;;
        bindfs) version=$(bindfs --version 2>/dev/null | awk '{ print $NF }') ;;
        GlusterFS) version=$(glusterfs --version 2>/dev/null | awk 'NR == 1 { print $NF }') ;;
        Consul) version=$(CHECKPOINT_DISABLE=1 consul version 2>/dev/null | sed -n '1s/^Consul v//p') ;;
        esac || true
        [ -z "$version" ] || printf '%s %s, ' "$name" "$version"
    done
}

# machine: what it is and what was measured on it, as the first line of each file of figures.
machine() {
    local disk commit peers
    disk=$(df --output=source,fstype "$work" | awk 'NR == 2 { print $1 " (" $2 ")" }')
    commit=$(git -C "$top" rev-parse --short HEAD 2>/dev/null || echo unknown)
    peers=$(peer_versions)
    cat <<JSON | tr '\n' ' '
{"name":"machine","date":"$(date -u +%Y-%m-%d)","cores":$(nproc),
"cpu":"$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo | head -n 1)",
"memory_bytes":$(awk '/^MemTotal/ { printf "%.0f", $2 * 1024 }' /proc/meminfo),
"linux":"$(uname -r)","disk":"$disk","commit":"$commit","peers":"${peers%, }","encrypted":true,
"raftfs":"$("$raftfs" --version | awk '{ print $2 }')"}
JSON
    echo
}

lib_end() {
    local status=$? pid
    set +e
    trap '' INT TERM
    [ -z "${ticks_at_start:-}" ] || value steal-percent "$(steal_percent)"
    for pid in "${node_pid[@]}" "${other_pid[@]}"; do kill "$pid" 2>/dev/null; done
    for pid in "${node_pid[@]}" "${other_pid[@]}"; do end_of "$pid"; done
    for mount in "${mounts[@]}"; do umount -l "$mount" 2>/dev/null; done
    [ -z "${LAUNCHER_PID:-}" ] || { echo close >&"$to_launcher"; wait "$LAUNCHER_PID"; }
    case $status in
    0 | 1 | 130) rm -rf "$work" ;; # measured, with or without a bar missed, or interrupted
    *) say "$me: what the processes said is in $work" ;;
    esac
    exit "$status"
}

# is_running PID: any of its threads; the first one may be gone while others still hold its files.
is_running() { grep -qs '^State:.[^ZX]' "/proc/$1"/task/*/status; }
is_gone() { ! is_running "$1"; }

# end_of PID: waits for its end; after 10 s it is killed.
end_of() {
    local n
    for n in $(seq 500); do
        is_running "$1" || return 0
        sleep 0.02
    done
    kill -9 "$1" 2>/dev/null || true
}

# others_stop: all that is no node of raftfs.
others_stop() {
    local pid
    kill "${other_pid[@]}"
    for pid in "${other_pid[@]}"; do end_of "$pid"; done
    other_pid=()
}

# seconds_since START: with three digits; now is in $EPOCHREALTIME's seconds.
seconds_since() { awk "BEGIN { printf \"%.3f\", $EPOCHREALTIME - $1 }"; }

# bench NAME ARGUMENT...: one figure, kept in $results and in $last; said in short.
bench() {
    measure "$@" || die "$1 could not be measured"
}

# try NAME ARGUMENT...: the same, where the next figures do without this one.
try() {
    measure "$@" || say "$1 could not be measured"
}

measure() {
    local name=$1 status=0
    shift
    # In the background, because only `wait` lets a signal through to the trap at once.
    "$bench_exe" --json --name "$name" "$@" >"$work/figure" &
    other_pid[bench]=$!
    wait "${other_pid[bench]}" || status=$?
    unset "other_pid[bench]"
    [ "$status" = 0 ] || return "$status"
    last=$(<"$work/figure")
    last=${last//$work/.} # temporary paths are not for publishing
    printf '%s\n' "$last" >>"$results"
    say "$("$top/tests/bench/figures.py" short <<<"$last")"
}

# value NAME NUMBER: a figure that is no run of the bench.
value() {
    printf '{"name":"%s","value":%s}\n' "$1" "$2" >>"$results"
    say "$(printf '%-28s %s' "$1" "$2")"
}

# field NAME: a number in the last figure's JSON.
field() { sed -E "s/.*\"$1\":([-0-9.]+).*/\1/" <<<"$last"; }

# ---- raftfs ------------------------------------------------------------------------------------

is_free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# take_port: the next free port is in $free_port.
take_port() {
    until is_free "$port"; do port=$((port + 1)); done
    free_port=$port
    port=$((port + 1))
}

# behind_link ADDRESS: $advertised is where peers reach it. If $round_trip_ms is set, that is a proxy
# (link.c) which delays what is sent to ADDRESS by half of it, limits it to $link_rate bytes a second,
# and counts in $work/link.PORT.
declare -A link_to
behind_link() {
    local to=${1##*:}
    if [ -n "${round_trip_ms:-}" ] && [ -z "${link_to[$1]:-}" ]; then
        take_port
        link_to[$1]=127.0.0.1:$free_port
        "$build/tests/bench/raftfs-link" --round-trip-ms "$round_trip_ms" --rate "${link_rate:-0}" \
            --counters "$work/link.$to" "$free_port:$to" >"$work/link$to.log" 2>&1 &
        other_pid[link$to]=$!
        disown
        wait_for 20 "the start of raftfs-link" grep -q ready "$work/link$to.log"
    fi
    advertised=${link_to[$1]:-$1}
}

status_of() { sed -n "s/^$2: //p" "${node_mount[$1]}/.status"; }
leader_seen_by() { cut -d' ' -f1 "${node_mount[$1]}/.leader"; }
sees_leader() { [ -n "$(leader_seen_by "$1")" ]; }

# launcher METHOD ARGUMENT...: of launcher.py, which starts all nodes. Its answer sets variables.
launcher() {
    local answer
    echo "${*@Q}" >&"$to_launcher"
    read -r -u "$from_launcher" answer || die "launcher.py has exited"
    eval "$answer"
}

# node_argv NAME OPTION...: its command line is in $argv; what it says goes to its log.
node_argv() {
    launcher argv "$@"
    argv=(sh -c 'exec "$@" >>"$0" 2>&1' "$work/$1.log" "${argv[@]}")
}

# node_start NAME OPTION...: at node_addr[NAME], or a free port; returns once it serves.
node_start() {
    [ -n "${node_addr[$1]:-}" ] || launcher add "$1"
    behind_link "${node_addr[$1]}"
    [ "$advertised" = "${node_addr[$1]}" ] || set -- "$@" -advertise "$advertised"
    launcher start "$@"
}

node_kill() {
    kill -9 "${node_pid[$1]}"
    end_of "${node_pid[$1]}"
}

node_stop() {
    kill "${node_pid[$1]}"
    end_of "${node_pid[$1]}"
    unset "node_pid[$1]"
}

# wait_whole NODE...: until each of them sees a leader and all of them.
wait_whole() { launcher wait_whole "$@"; }

# cluster_start NODE...: the first founds it, the others join.
cluster_start() {
    local name
    node_start "$1"
    for name in "${@:2}"; do node_start "$name" -join "${node_addr[$1]}"; done
    wait_whole "$@"
}

cluster_stop() {
    local name
    for name in "$@"; do node_stop "$name"; done
    for name in "$@"; do rm -rf "$work/$name.data"; done
}

# roles NODE...: $leader is the one that leads, ${followers[@]} are the others.
roles() {
    local name
    wait_for 60 "a leader" sees_leader "$1"
    leader=$(leader_seen_by "$1")
    followers=()
    for name in "$@"; do [ "$name" = "$leader" ] || followers+=("$name"); done
}

# lead NODE ALL...: makes that one lead.
lead() {
    wait_whole "${@:2}"
    echo "$1" >"${node_mount[$1]}/.leader"
    roles "${@:2}"
}

# pids_of NODE...: their pids, with commas.
pids_of() {
    local name list=
    for name in "$@"; do list+=,${node_pid[$name]}; done
    echo "${list#,}"
}

# mounts_of NODE...: their mounts are in ${at[@]}.
mounts_of() {
    local name
    at=()
    for name in "$@"; do at+=("${node_mount[$name]}"); done
}

# net_start NODE...: gives each a network namespace on a bridge; link_of[NODE] is its port there.
net_start() {
    need ip:iproute2 nsenter:util-linux
    local name
    for name in "$@"; do launcher add_on_bridge "$name"; done
}

# ---- Peers -------------------------------------------------------------------------------------

declare -A etcd_client etcd_peer

# need_etcd: version 3.5 comes first in $PATH. Call it before lib_start, which records the version.
need_etcd() {
    local programs
    programs=$("$top/tests/bench/etcd35.sh" "$etcd_dir") || die "etcd 3.5 is missing"
    PATH=$programs:$PATH
}

# etcd_start: three nodes; $etcd_leader and $etcd_follower are addresses of two of them.
etcd_start() {
    local i
    etcd_all='' etcd_peers=''
    for i in 1 2 3; do
        take_port
        etcd_peer[$i]=127.0.0.1:$free_port
        take_port
        etcd_client[$i]=127.0.0.1:$free_port
        behind_link "${etcd_peer[$i]}"
        etcd_peers+=,e$i=https://$advertised
        etcd_all+=,${etcd_client[$i]}
    done
    etcd_all=${etcd_all#,}
    for i in 1 2 3; do etcd_node "$i"; done
    wait_for 60 "etcd's election" etcd_roles "$etcd_all"
}

# etcd_node N: starts it, for the first time or again. Peers use TLS, as raftfs's do with their key.
etcd_node() {
    behind_link "${etcd_peer[$1]}"
    etcd --name "e$1" --data-dir "$work/etcd$1" --initial-cluster "${etcd_peers#,}" \
        --listen-client-urls "http://${etcd_client[$1]}" \
        --advertise-client-urls "http://${etcd_client[$1]}" \
        --listen-peer-urls "https://${etcd_peer[$1]}" --peer-auto-tls \
        --initial-advertise-peer-urls "https://$advertised" \
        --logger zap --log-level error >>"$work/etcd$1.log" 2>&1 &
    other_pid[etcd$1]=$!
    disown
}

# etcd_at ADDRESS: the number of the node whose clients' address that is.
etcd_at() {
    local i
    for i in "${!etcd_client[@]}"; do
        [ "${etcd_client[$i]}" != "$1" ] || echo "$i"
    done
}

# etcd_leader_pid: the process at $etcd_leader.
etcd_leader_pid() { echo "${other_pid[etcd$(etcd_at "$etcd_leader")]}"; }

# fill_both KEYS: raftfs-bench's set, on both leaders. raftfs gets it by transactions, since the kernel
# creates one file at a time in a directory.
fill_both() {
    local first
    for ((first = 0; first < $1; first += 500)); do
        { seq -f 'put k%07.0f ................' "$first" $((first + 500 < $1 ? first + 499 : $1 - 1)); echo commit; } \
            >"${node_mount[$leader]}/.raft/txn"
    done
    "$bench_exe" fill --keys "$1" -c 256 "etcd:$etcd_leader" >/dev/null
}

etcd_answers() { "$bench_exe" get --local -n 1 -w 0 --keys 1 "etcd:${etcd_client[$1]}" >/dev/null 2>&1; }

etcd_roles() {
    local list
    list=$(ETCDCTL_API=3 etcdctl --endpoints "$1" endpoint status)
    etcd_leader=$(sed -n 's/^\([^,]*\),.*, true, false, .*/\1/p' <<<"$list")
    etcd_follower=$(sed -n 's/^\([^,]*\),.*, false, false, .*/\1/p' <<<"$list" | head -n 1)
    [ -n "$etcd_leader" ] && [ -n "$etcd_follower" ]
}
