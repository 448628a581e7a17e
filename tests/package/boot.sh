#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# boot.sh ROOT - boots ROOT twice with systemd-nspawn, and runs cases.sh in it after each boot.
#
# ROOT is a disposable Debian root with both packages, systemd, python3, curl and acl installed, and
# raftfs as /opt/raftfs_*.deb. It gets a private network and a cgroup of its own. tests/package.sh runs this.
set -euo pipefail

root=$1
tests=$(dirname "$0")/..
[ "${2:-}" = in-namespace ] || exec unshare --mount --propagation private "$0" "$root" in-namespace

# Debian 13's systemd needs cgroup v2, and nspawn's own files stay out of the host's /run.
[ "$(stat -f -c %T /sys/fs/cgroup)" = cgroup2fs ] || mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t tmpfs tmpfs /run
cgroup=/sys/fs/cgroup/raftfs-package.$$
nspawn='' init=''

inside() {
    timeout 600 nsenter --target "$init" --all \
        env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root DEBIAN_FRONTEND=noninteractive "$@"
}

has_booted() {
    init=$(pgrep --parent "$nspawn" --exact systemd) && nsenter --target "$init" --mount test -S /run/systemd/private
}

# Returns once systemctl works, which can be long before the boot is complete.
boot() {
    mkdir "$cgroup"
    (
        echo $BASHPID >"$cgroup/cgroup.procs"
        exec systemd-nspawn --quiet --directory "$root" --machine "raftfs-$$" --register=no --keep-unit \
            --private-network --bind /dev/fuse --link-journal=no --console=pipe --boot
    ) </dev/null &
    nspawn=$!
    local end=$((SECONDS + 60))
    until has_booted; do
        if ! kill -0 "$nspawn" || [ $SECONDS -gt $end ]; then
            echo "boot.sh: systemd-nspawn cannot boot $root" >&2
            exit 1
        fi
        sleep 0.1
    done
}

power_off() {
    [ -n "$nspawn" ] || return 0
    kill "$nspawn" || true # an orderly shutdown
    wait "$nspawn" || true
    nspawn=''
    find "$cgroup" -depth -type d -delete
}

run_cases() {
    boot
    if ! inside bash /opt/cases.sh "$1"; then
        inside journalctl --boot --lines 80 --no-pager
        exit 1
    fi
    power_off
}

trap power_off EXIT
cp "$tests/package/cases.sh" "$root/opt/"
install -m 644 "$tests/e2e/support/inotify.py" "$root/opt/"
run_cases first_boot
run_cases second_boot
