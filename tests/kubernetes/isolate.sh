#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
# isolate.sh COMMAND... - runs it on a machine on which kube.py can start Kubernetes.
#
# The machine has its own namespaces and cgroups, and no link leads out. It can write only to build/
# and to a temporary directory, $RAFTFS_KUBE_TOP. So it changes no setting, and all its processes,
# mounts and files end with the command.
#
# Needs root and cgroup v1. The clone must not be below /run, /var/lib or /var/log, which the hosts
# replace with their own. Run kubelets only while nothing else runs, and commit your work first.
source=$(realpath "$(dirname "$0")/../..")
# shellcheck source=tests/kubernetes/lib.sh
. "$source/tests/kubernetes/lib.sh"

if ! is_machine; then
    [ $# -gt 0 ] || { echo "usage: isolate.sh COMMAND..." >&2 && exit 2; }
    [ "$(id -u)" = 0 ] || die "must be root, to mount"
    [[ -d /sys/fs/cgroup/memory && -d /sys/fs/cgroup/pids ]] ||
        die "needs cgroup v1: boot this machine with systemd.unified_cgroup_hierarchy=0"
    RAFTFS_KUBE_TOP=$(mktemp -d -p /tmp raftfs-kube.XXXXXX)
    export RAFTFS_KUBE_TOP
    group=${RAFTFS_KUBE_TOP##*/}
    # unshare ignores SIGINT and SIGTERM, and the end of PID 1 ends all that is in its namespace.
    trap 'jobs -p | xargs -r kill -KILL 2>/dev/null || true; remove_cgroups "$group"; rm -rf "$RAFTFS_KUBE_TOP"' EXIT
    become_machine "$group" 5 "$@" <&0 &
    wait $!
    exit
fi

# This namespace's copy of a mount would keep its daemon running after an umount outside.
umount --all --lazy --no-canonicalize --types fuse.raftfs
mount --bind "$RAFTFS_KUBE_TOP" "$RAFTFS_KUBE_TOP"
mount --bind "$source/build" "$source/build"
mount -o remount,bind,ro /
boot control
mount --bind /dev/null /dev/kmsg
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
export HOME=$RAFTFS_KUBE_TOP TMPDIR=$RAFTFS_KUBE_TOP PYTHONDONTWRITEBYTECODE=1
"$@" # not by exec: this shell reaps the orphans
