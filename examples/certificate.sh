#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# certificate.sh MOUNT DIR CERT KEY - replaces DIR/cert.pem and DIR/key.pem in MOUNT together.
#
# No node ever holds the new certificate with the old key, even if this script or its node dies.
# A reader that opens the two files one after the other can still straddle the change. So reload
# on each change (see proxy.sh), or read both at once:   raftfsctl get DIR/cert.pem DIR/key.pem
set -euo pipefail
die() { echo "certificate.sh: $*" >&2; exit 1; }
[ $# = 4 ] || die "usage: certificate.sh MOUNT DIR CERT KEY"
[ -e "$1/.status" ] || die "no raftfs is mounted on $1"
[[ -s $3 && -s $4 ]] || die "$3 and $4 must be files that are not empty"

# Every byte as \ooo, so that any name is one word.
escape() { printf %s "$1" | od -An -v -to1 | tr -d '\n' | tr ' ' '\134'; }

# Staged files get their modes before they get their names; `put` would keep those of the old ones.
mkdir -p "$1/$2"
staging=$(mktemp -d "$1/$2/.staging.XXXXXX")
trap 'rm -rf "$staging"' EXIT
install -m 644 "$3" "$staging/cert.pem"
install -m 600 "$4" "$staging/key.pem"

from=$(escape "$2/${staging##*/}") to=$(escape "$2")
cat >"$1/.raft/txn" <<EOF
rename $from/cert.pem $to/cert.pem
rename $from/key.pem $to/key.pem
delete $from
commit
EOF
