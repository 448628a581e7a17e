#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# sync.sh [ROUNDS [FILES [OUTDIR]]] - `raftfsctl sync` on the leader of three nodes.
#
#   this project's tree, beside `tar -x` onto bindfs: at most 3 times as long
#   FILES (1000) small files, and ten times as many: at most 12 times as long
#
# Each is measured ROUNDS times (3), and the medians are printed. Exit status 1 if a limit is missed.
# With OUTDIR, each round's figures go to OUTDIR/sync.jsonl.
# shellcheck disable=SC1091,SC2034,SC2154,SC2317 # lib.sh sets the variables and calls back
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
rounds=${1:-3} files=${2:-1000}
[[ $rounds =~ ^[1-9][0-9]*$ && $files =~ ^[1-9][0-9]*$ && $# -le 3 ]] || die "usage: $me [ROUNDS [FILES [OUTDIR]]]"
need bindfs:bindfs git:git awk:mawk

# timed NAME COMMAND...
timed() {
    local start=$EPOCHREALTIME
    "${@:2}" >/dev/null 2>"$work/errors" || die "$1: $(tail -n 1 "$work/errors")"
    printf '%s\n' "$(seconds_since "$start")" >>"$work/$1.seconds"
    value "$1" "$(tail -n 1 "$work/$1.seconds")"
}

median() { sort -g "$work/$1.seconds" | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }

# verdict NAME OTHER MOST
verdict() {
    awk -v name="$1" -v other="$2" -v most="$3" -v a="$(median "$1")" -v b="$(median "$2")" 'BEGIN {
        printf "%s %.3f s, %s %.3f s: %.1f times (limit %d)\n", name, a, other, b, a / b, most
        exit a > most * b }'
}

# make_files DIRECTORY COUNT: a hundred to a directory.
make_files() {
    local i
    for ((i = 0; i < $2; i++)); do
        ((i % 100)) || mkdir -p "$1/$((i / 100))"
        echo "value $i" >"$1/$((i / 100))/$i"
    done
}

lib_start "${3:+$3/sync.jsonl}"
value sync-files "$files"
mkdir "$work"/{tree,plain,bindfs}
git -C "$top" archive HEAD >"$work/tree.tar"
tar -xf "$work/tree.tar" -C "$work/tree"
make_files "$work/few" "$files"
make_files "$work/many" $((10 * files))
bindfs "$work/plain" "$work/bindfs"
mounts+=("$work/bindfs")
cluster_start a b c
roles a b c
sync=("$build/src/ctl/raftfsctl" -m "${node_mount[$leader]}" sync)

for ((round = 0; round < rounds; round++)); do
    mkdir "$work/bindfs/$round"
    timed tar-onto-bindfs tar -xf "$work/tree.tar" -C "$work/bindfs/$round"
    for source in tree few many; do timed "sync-$source" "${sync[@]}" "$work/$source" "$source$round"; done
    timed sync-unchanged "${sync[@]}" "$work/tree" "tree$round"
done
diff -r --no-dereference "$work/tree" "${node_mount[${followers[0]}]}/tree0" || die "the copy differs"

status=0
echo "sync-unchanged $(median sync-unchanged) s"
verdict sync-tree tar-onto-bindfs 3 || status=1
verdict sync-many sync-few 12 || status=1
exit $status
