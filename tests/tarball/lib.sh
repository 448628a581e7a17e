# SPDX-License-Identifier: MIT
# shellcheck shell=bash
# lib.sh - what the tests of the tarball share. They run in the top directory of the source.
set -Eeuo pipefail
trap 'echo "FAILED: ${BASH_SOURCE[0]}:$LINENO: $BASH_COMMAND" >&2' ERR
umask 022
unset TMPDIR # apt works in new roots as another user

die() { echo "${0##*/}: $*" >&2; exit 1; }

# `! COMMAND` would not trigger `set -e`.
fails() { if "$@"; then return 1; fi; }

await() {
    local end=$((SECONDS + 180))
    until "$@"; do
        [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2 && return 1; }
        sleep 0.2
    done
}

# The one that apt uses here.
debian_mirror() {
    local mirrors
    # shellcheck disable=SC2016 # apt fills it in
    mirrors=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Created-By: Packages')
    grep -m 1 '/debian/$' <<<"$mirrors" || die "apt knows no Debian mirror here"
}

# make_base NAME SUITE [OPTION...]: a bare root, which stays in build/containers/NAME.tar.
make_base() {
    local mirror image=build/containers/$1
    [ ! -f "$image.tar" ] || return 0
    mkdir -p build/containers
    mirror=$(debian_mirror)
    mmdebstrap --variant=minbase --aptopt='Acquire::Retries "5"' "${@:3}" "$2" "$image.new.tar" "$mirror" \
        >"$image.log" 2>&1 || die "no $2 root can be made from $mirror: $(tail -n 5 "$image.log")"
    mv "$image.new.tar" "$image.tar"
}

# isolate [--online] ARGUMENT...: runs this script again in new mount, PID and, unless --online, network
# namespaces, and sets $top to an empty directory in memory. Its processes, mounts and networks end with it.
isolate() {
    local network=(--net)
    [ "${1:-}" != --online ] || { network=() && shift; }
    if [ -z "${RAFTFS_ISOLATED_TOP:-}" ]; then
        local status=0
        [ "$(id -u)" = 0 ] || die "must be root, to mount"
        top=$(mktemp -d)
        RAFTFS_ISOLATED_TOP=$top unshare --mount "${network[@]}" --pid --fork --kill-child --mount-proc \
            "tests/tarball/${0##*/}" "$@" || status=$?
        rmdir "$top"
        exit $status
    fi
    top=$RAFTFS_ISOLATED_TOP
    # This namespace's copy of a mount would keep its daemon running after an umount outside.
    umount --all --lazy --no-canonicalize --types fuse.raftfs
    mount -t tmpfs -o size=4G,mode=755 tmpfs "$top"
    [ ${#network[@]} = 0 ] || ip link set lo up
}

# commands PAGE TITLE [N]: the Nth block of commands (default: the first) of that section of docs/PAGE.
commands() {
    awk -v title="$2" -v wanted="${3:-1}" '
        /^#+ / { sub(/^#+ /, ""); inside = $0 == title }
        inside && /^    / { n += !in_block; if (n == wanted) print substr($0, 5) }
        { in_block = /^    / }' "docs/$1" | grep . || die "docs/$1 has no such commands under \"$2\""
}

status_has() { grep -qs "^$2" "$1/.status"; }

# run_cases FUNCTION...
run_cases() {
    local name
    for name; do
        "$name"
        echo "ok: $name"
    done
}
