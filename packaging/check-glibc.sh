#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# check-glibc.sh FILE... - fails if a program or library needs a newer glibc than 2.34.
#
# That is RHEL 9's, the oldest that the tarball supports. The versions that a file requires are in
# its ELF header, so this needs no old system. To avoid a newer function, call the kernel directly,
# as src/host/mount_calls.h does.
set -euo pipefail
export LC_ALL=C

oldest=GLIBC_2.34
[ $# -gt 0 ] || { echo "usage: check-glibc.sh FILE..." >&2 && exit 2; }

status=0
for file; do
    header=$(objdump --private-headers "$file")
    while read -r version; do
        # Markers such as GLIBC_ABI_DT_RELR sort last, and are indeed newer.
        [ "$(printf '%s\n' "$oldest" "$version" | sort -V | tail -n 1)" != "$oldest" ] || continue
        symbols=$(objdump --dynamic-syms "$file" | awk -v v="($version)" 'index($0, v) { printf " %s", $NF }')
        echo "check-glibc.sh: $file needs $version, which is newer than $oldest:$symbols" >&2
        status=1
    done < <(sed -n '/^Version References:/,$p' <<<"$header" | grep -o 'GLIBC_.*')
done
exit $status
