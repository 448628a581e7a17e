#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# deploy-git.sh MOUNT REPOSITORY REVISION DEST [OPTION...] - makes DEST in MOUNT equal to a commit.
#
#     deploy-git.sh /mnt/raft ~/config main:nginx app/nginx --atomic
#
# REVISION is a commit, or COMMIT:DIRECTORY. What it lacks is deleted from DEST. OPTIONs go to
# `raftfsctl sync`. To roll back, deploy the earlier commit. Modes are 644 and 755, less the umask.
# Without a terminal, a REVISION that has no files empties DEST only with the option --yes.
set -euo pipefail
die() { echo "deploy-git.sh: $*" >&2; exit 1; }
[ $# -ge 4 ] || die "usage: deploy-git.sh MOUNT REPOSITORY REVISION DEST [OPTION...]"
[ -e "$1/.status" ] || die "no raftfs is mounted on $1"

private=$(mktemp -d)
trap 'rm -rf "$private"' EXIT
mkdir "$private/tree"
# Not `git archive`, which leaves out the files marked export-ignore.
umask go-w
export GIT_INDEX_FILE=$private/index
git -C "$2" read-tree --end-of-options "$3"
git -C "$2" --work-tree="$private/tree" checkout-index --all
raftfsctl -m "$1" sync --delete "${@:5}" -- "$private/tree" "$4"
