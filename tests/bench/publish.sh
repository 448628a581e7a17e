#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# publish.sh [-t MINUTES] [-m MINUTES] [-s DIR] [PART...] - measures everything, and writes
# docs/reference/performance.md, docs/report and the table in README.md.
#
#   -t  stop after so many minutes (75); parts are ordered by importance
#   -m  minutes of the load under which no election may happen (0.5)
#   -s  only try the scripts: tiny sizes, and all output goes to DIR
#
# For a quiet machine. Each PART has its figures in docs/reference/performance/PART.jsonl,
# which is replaced only when the part succeeds. One that fails or hangs takes no other with it, and can
# be repeated by its name. Two parts measure nothing: `build` builds and checks for packages, and `page`
# generates the page from the figures that are there. Every run does both.
# shellcheck disable=SC1091,SC2154 # lib.sh sets the variables
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
all=(links-2 links-40 links-1 writers transactions killed ten-thousand work report fleet-1000 fleet-100 pulled
    reads writes changes locks links-holders links-slow members values watching busy snapshots keys
    history sync http scrub restart size)
out=$here/../.. total_minutes=75 minutes=0.5 tiny=''
declare -A long_limits_s=([size]=1800 [writes]=1200)
usual_limit_s=420

usage() { echo "usage: publish.sh [-t MINUTES] [-m MINUTES] [-s DIR] [build | page | ${all[*]}]..." >&2; exit 2; }

while getopts t:m:s: option; do
    case $option in
    t) total_minutes=$OPTARG ;;
    m) minutes=$OPTARG ;;
    s) out=$(mkdir -p "$OPTARG" && cd "$OPTARG" && pwd) tiny=yes minutes=0.02 ;;
    *) usage ;;
    esac
done
shift $((OPTIND - 1))
[[ $total_minutes =~ ^[1-9][0-9]*$ && $minutes =~ ^[0-9.]+$ ]] || usage
[ $# -gt 0 ] || set -- "${all[@]}"
parts=()
for part in "$@"; do
    case $part in
    build | page) ;;
    fleet) parts+=(fleet-{1000,100}) ;;
    links) parts+=(links-{2,40,1,holders,slow}) ;;
    *) [[ " ${all[*]} " = *" $part "* ]] || usage; parts+=("$part") ;;
    esac
done

# size REAL TINY
size() { if [ -z "$tiny" ]; then echo "$1"; else echo "$2"; fi; }

# tool NAME ARGUMENT...: NAME.py, with the daemon as its first argument. Figures that miss its target (4) count too.
tool() (
    source "$here/lib.sh"
    lib_start "$stage/$1.jsonl"
    TMPDIR=$work BENCH=$bench_exe "$here/$1.py" "$raftfs" "${@:2}" >>"$results" || [ $? = 4 ]
)

http() (
    source "$here/lib.sh"
    lib_start "$stage/http.jsonl"
    TMPDIR=$work RAFTFS=$raftfs "$here/http_keys.py" --seconds "$(size 3 0.1)" >>"$results"
)

fleet() (
    source "$here/lib.sh"
    lib_start "$stage/fleet-$1.jsonl"
    TMPDIR=$work RAFTFS=$raftfs "$here/fleet.py" "$(size "$1" $(($1 / 25)))" "$(size 30 2)" "$(size 2 0.1)" \
        >>"$results"
    TMPDIR=$work RAFTFS=$raftfs "$here/fan_out.py" "$(size "$1" $(($1 / 25)))" >>"$results"
)

# run PART: its files go to $stage.
run() {
    case $1 in
    links-*) "$here/links.sh" "$(size 2 0.1)" "$stage" "${1#links-}" ;;
    work) tool work --round-trip-ms 1 --scale "$(size 0.1 0.01)" --rounds "$(size 3 1)" --json \
        --on bindfs glusterfs leader follower local ;;
    reads) tool reads --round-trip-ms 1 --seconds "$(size 120 0)" --json ;;
    writes) tool writes --round-trip-ms 1 --rounds "$(size 5 1)" --files "$(size 200 4)" --json ;;
    fleet-*) fleet "${1#fleet-}" ;;
    changes) tool changes --round-trip-ms 1 --rounds "$(size 5 1)" --count "$(size 100 3)" --json ;;
    locks) tool locks "$(size 2 1)" --round-trip-ms 1 --json ;;
    watching) tool watching "$(size 3 1)" "$(size 3000 30)" ;;
    transactions) "$here/transactions.sh" "$(size 5 1)" "$stage" ;;
    killed | pulled | ten-thousand | busy) "$here/compare.sh" "$(size 3 1)" "$minutes" "$stage" "$1" ;;
    keys | values | members | writers) "$here/scale.sh" "$stage" "$1" ;;
    snapshots) "$here/snapshots.sh" "$stage" "$(size 1 0.01)" ;;
    history) tool history "$(size 9 1)" "$(size 1000 10)" ;;
    sync) "$here/sync.sh" "$(size 3 1)" "$(size 500 5)" "$stage" || [ $? = 1 ] ;; # also a miss
    http) http ;;
    scrub) tool scrub "$(size 5 1)" "$(size 30000 100)" "$(size 300000 1000)" ;;
    restart) tool restart "$(size 5 1)" ;;
    size) tool size "$(size 100000 200)" "$(size 1000000 2000)" ;;
    report) "$here/../../examples/poc-report.sh" "$stage" || [ -s "$stage/report.html" ] ;; # also a no-go
    esac
}

prepare() (
    source "$here/lib.sh"
    need python3:python3 gnuplot:gnuplot-nox bindfs:bindfs git:git \
        glusterd:glusterfs-server inotifywait:inotify-tools ip:iproute2 column:bsdextrautils
    need_etcd
    lib_start
)

# publish PART SECONDS
publish() {
    local status=0 to=$out/docs/reference/performance
    [ "$1" != report ] || to=$out/docs/report
    stage=$(mktemp -d)
    sync # or this part would share the disk with the previous one's data
    # The trap makes that shell wait until the part has cleaned up.
    timeout -k 30 "$2" bash -c 'trap : TERM; run "$1"' publish.sh "$1" </dev/null &
    running=$!
    wait "$running" || status=$?
    running=''
    [ "$status" != 0 ] || cp "$stage"/* "$to" || status=$?
    rm -rf "$stage"
    return "$status"
}

interrupted() {
    [ -z "$running" ] || { kill "$running"; wait "$running"; rm -rf "$stage"; } || true
    end_s=0
}

mkdir -p "$out"/docs/{reference/performance,report}
if [ -n "$tiny" ]; then
    cp "$here/../../README.md" "$out"
    export RAFTFS_BENCH_MAX_KEYS=1000 RAFTFS_BENCH_FAILOVERS=2 RAFTFS_BENCH_WRITES=20
fi
[ "$*" = page ] || prepare
export RAFTFS_BUILD=${RAFTFS_BUILD:-$here/../../build/bench} here tiny minutes stage
export -f size tool http fleet run

failed=() summary='' running='' end_s=$((SECONDS + 60 * total_minutes))
trap interrupted INT TERM
for part in "${parts[@]}"; do
    start=$SECONDS left=$((end_s - SECONDS)) result=ok part_limit_s=${long_limits_s[$part]:-$usual_limit_s}
    echo "== $part" >&2
    if [ "$left" -le 0 ]; then
        result='not run'
    elif ! publish "$part" $((left < part_limit_s ? left : part_limit_s)); then
        result=FAILED
    fi
    [ "$result" = ok ] || failed+=("$part")
    summary+=$(printf '%-14s %4d s  %s' "$part" $((SECONDS - start)) "$result")$'\n'
done
printf %s "$summary" >&2
"$here/performance.py" "$out"
if [ ${#failed[@]} != 0 ]; then
    echo "publish.sh: these keep their earlier figures; to repeat them: $0 ${failed[*]}" >&2
    exit 1
fi
