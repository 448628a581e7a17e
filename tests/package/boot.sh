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

mount -t tmpfs tmpfs /run # nspawn's own files stay out of the host's

# Where cgroup v1 has the memory controller, the cases get a small cgroup within this process's.
memory=$(sed -n 's,^[0-9]*:memory:,/sys/fs/cgroup/memory,p' /proc/self/cgroup)
lent=()
if [ -n "$memory" ]; then
    mount --mkdir --bind "$memory" /run/memory
    memory=/run/memory/raftfs-package.$$
    mkdir "$memory"
    echo 1M >"$memory/memory.limit_in_bytes"
    echo 0 >"$memory/memory.swappiness"
    lent=(--bind "$memory:/run/memory")
fi

# Debian 13's systemd needs cgroup v2.
[ "$(stat -f -c %T /sys/fs/cgroup)" = cgroup2fs ] || mount -t cgroup2 cgroup2 /sys/fs/cgroup
cgroup=/sys/fs/cgroup/raftfs-package.$$
nspawn='' init=''

inside() {
    timeout 900 nsenter --target "$init" --all \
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
            --private-network --bind /dev/fuse "${lent[@]}" --link-journal=no --console=pipe --boot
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

# Fails unless the shutdown ends within the daemon's own deadline, and so without a kill by systemd.
power_off() {
    local status=0
    [ -n "$nspawn" ] || return 0
    kill "$nspawn" || true # an orderly shutdown
    if ! timeout 80 tail --pid "$nspawn" -f /dev/null; then
        echo "boot.sh: the shutdown hangs" >&2
        kill -KILL "$init"
        status=1
    fi
    wait "$nspawn" || true
    nspawn=''
    find "$cgroup" -depth -type d -delete
    return $status
}

run_cases() {
    boot
    if ! inside bash /opt/cases.sh "$1"; then
        inside journalctl --boot --lines 80 --no-pager
        exit 1
    fi
    power_off
}

trap 'power_off || true; [ -z "$memory" ] || rmdir "$memory"' EXIT
cp "$tests/package/cases.sh" "$root/opt/"
install -m 644 "$tests"/{e2e/support/inotify,faults/kills_{jobs,trial},package/kills_under_unit}.py "$root/opt/"
run_cases first_boot
run_cases second_boot
