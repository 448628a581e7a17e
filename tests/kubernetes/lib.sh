# SPDX-License-Identifier: MIT
# shellcheck shell=bash
# lib.sh - what isolate.sh and host.sh share: each is a machine in namespaces of its own.
set -euo pipefail

die() { echo "${0##*/}: $*" >&2; exit 1; }

# hierarchies: the name of each one of cgroup v1, such as cpu,cpuacct, and this process's path in it.
hierarchies() { sed -n 's/^[0-9]*:\([^:]\+\):/\1 /p' /proc/self/cgroup; }

# cgroups NAME: the directories of that child of this process's cgroup.
cgroups() {
    local name path
    hierarchies | while read -r name path; do echo "/sys/fs/cgroup/${name#name=}${path%/}/$1"; done
}

namespaces() { readlink /proc/self/ns/{mnt,net,pid,uts,ipc,cgroup}; }

# is_machine: whether become_machine has started this script. What follows it would wreck the real
# machine, so the environment alone does not decide: each namespace must differ from the caller's.
is_machine() {
    local outside=${RAFTFS_KUBE_OUTSIDE:-}
    unset RAFTFS_KUBE_OUTSIDE
    [[ $$ = 1 && -n $outside ]] || return 1
    [ "$({ namespaces && echo "$outside"; } | sort -u | wc -l)" = 12 ] || die "not in namespaces of its own"
}

# become_machine CGROUP SHARES ARGUMENT...: runs this script again, as PID 1 of new namespaces, in that
# new cgroup. On a busy processor it gets the time of SHARES processes. It gets half of the memory and
# 8,192 threads, including those of the machines inside it.
become_machine() {
    local dir file memory_kib
    read -r _ memory_kib _ </proc/meminfo
    for dir in $(cgroups "$1"); do
        mkdir "$dir"
        for file in cpuset.cpus cpuset.mems; do
            [ ! -e "$dir/$file" ] || cat "$dir/../$file" >"$dir/$file"
        done
        [ ! -e "$dir/cpu.shares" ] || echo $((1024 * $2)) >"$dir/cpu.shares"
        [ ! -e "$dir/memory.limit_in_bytes" ] || echo $((memory_kib / 2))K >"$dir/memory.limit_in_bytes"
        [ ! -e "$dir/pids.max" ] || echo 8192 >"$dir/pids.max"
        echo $BASHPID >"$dir/cgroup.procs"
    done
    RAFTFS_KUBE_OUTSIDE=$(namespaces)
    export RAFTFS_KUBE_OUTSIDE
    exec unshare --mount --net --pid --uts --ipc --cgroup --kill-child --mount-proc "$0" "${@:3}"
}

# remove_cgroups NAME: waits until their processes have exited.
remove_cgroups() {
    local dir end=$((SECONDS + 120))
    for dir in $(cgroups "$1"); do
        until [ ! -e "$dir" ] || find "$dir" -depth -type d -delete 2>/dev/null; do
            [ $SECONDS -lt $end ] || die "processes remain in $dir"
            sleep 0.1
        done
    done
}

# boot NAME: mounts the kernel's files. Only this machine's cgroups and network settings are writable.
boot() {
    local name dir
    hostname "$1"
    mount -t tmpfs -o mode=755 run /run
    mount -t tmpfs shm /dev/shm
    mount -t sysfs -o ro sysfs /sys
    mount -t tmpfs cgroup /sys/fs/cgroup
    hierarchies | while read -r name _; do
        dir=/sys/fs/cgroup/${name#name=}
        mkdir "$dir"
        mount -t cgroup -o "${name/#name=/none,name=}" cgroup "$dir"
    done
    mount --bind /proc/sys/net /proc/sys/net
    mount --rbind /proc/sys /proc/sys
    mount -o remount,bind,ro /proc/sys
    ip link set lo up
}
