#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# publish.sh [-m MINUTES] [PART...] - measures everything and writes docs/performance.md.
#
# For a quiet machine; takes about a quarter of an hour, MINUTES (1) of them a load under which no
# election may happen. Each PART has its figures in docs/performance/; `page` only makes
# docs/performance.md of the figures that are there, as every run does at its end. A part that fails
# takes no other with it, keeps what it has measured, and can be repeated by its name.
# shellcheck disable=SC1091,SC2154 # lib.sh sets the variables
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
docs=$here/../../docs minutes=1
if [ "${1:-}" = -m ]; then
    minutes=$2
    shift 2
fi
parts=("$@")
[ $# -gt 0 ] || parts=(links work changes transactions locks watching killed pulled
    ten-thousand busy writers members values keys snapshots)

# tool NAME ARGUMENT...: NAME.py, with the daemon as its first argument.
tool() (
    source "$here/lib.sh"
    lib_start "$docs/performance/$1.jsonl"
    BENCH=$bench_exe "$here/$1.py" "$raftfs" "${@:2}" >>"$results"
)

run() {
    case $1 in
    links) "$here/links.sh" 2 "$docs/performance" ;;
    work) tool work --round-trip-ms 1 --scale 0.1 --json ;;
    changes) tool changes --round-trip-ms 1 --rounds 5 --json ;;
    locks) tool locks 2 --round-trip-ms 1 --json ;;
    watching) tool watching 3 ;;
    transactions) "$here/transactions.sh" 3 "$docs/performance" ;;
    killed | pulled | ten-thousand | busy)
        "$here/compare.sh" 3 "$minutes" "$docs/performance" "$1" ;;
    keys | values | members | writers) "$here/scale.sh" "$docs/performance" "$1" ;;
    snapshots) "$here/snapshots.sh" "$docs/performance" ;;
    report) "$here/../../examples/poc-report.sh" "$docs/report" ;;
    page) ;;
    *) echo "publish.sh: there is no part $1" >&2; return 2 ;;
    esac
}

failed=()
for part in "${parts[@]}"; do
    echo "== $part" >&2
    start=$SECONDS status=0
    run "$part" || status=$?
    [ "$status" -lt 128 ] || exit "$status" # interrupted
    [ "$status" = 0 ] || failed+=("$part")
    echo "== $part: $((SECONDS - start)) s" >&2
done
"$here/figures.py" compare "$docs/performance" || true # the targets that are missed are in the page
"$here/performance.py" "$docs/performance" >"$docs/performance.md"
[ ${#failed[@]} = 0 ] || { echo "publish.sh: failed: ${failed[*]}" >&2; exit 1; }
