# SPDX-License-Identifier: MIT
"""A feature that the host or a sandbox turns off is reported in the log and in `health:`."""
import os
import sys

import pytest

import deny_syscall
from cluster import run
from inotify import Watcher
from machine import run_on_machine


def denying(name, error):
    return [sys.executable, deny_syscall.__file__, name, error]


@pytest.mark.parametrize("sandbox, words", [
    (denying("openat2", "ENOSYS"), "inotify across nodes is off: openat2"),
    (denying("close_range", "EPERM"), "the FUSE connection guard is off"),
    (denying("fallocate", "EOPNOTSUPP"), "the disk space reserve is off"),
    (denying("kcmp", "EPERM"), "process inspection is off: kcmp"),
    (["setpriv", "--bounding-set", "-sys_ptrace", "--inh-caps", "-sys_ptrace"],
     "process inspection is off: the daemon lacks CAP_SYS_PTRACE"),
], ids=["openat2", "close_range", "fallocate", "kcmp", "ptrace"])
def test_a_sandboxed_node_serves_and_names_what_is_off(cluster, sandbox, words):
    node = cluster.add()
    node.start_argv = sandbox + node.argv()
    node.restart()
    node.wait_quorum(1)
    node.write("key", "value")
    assert node.read("key") == "value"
    node.wait("health", lambda s: s["health"].startswith(f"degraded: {words}"))
    node.stop()
    assert sum(f"warning: degraded: {words}" in line for line in node.lines) == 1


def test_the_proc_of_another_pid_namespace():
    run_on_machine("""
        mkdir /mnt/raft
        unshare --pid --fork --kill-child raftfs -f /mnt/raft -id node1 &
        until grep -s '^health: degraded: process inspection is off: /proc' /mnt/raft/.status; do
            sleep 0.1
        done
    """)


def test_a_lock_without_dev_shm():
    run_on_machine("""
        mkdir -p /mnt/raft /dev/shm
        mount -t tmpfs -o ro tmpfs /dev/shm
        raftfs /mnt/raft -id node1
        raftfsctl wait
        flock /mnt/raft/lock true
        until grep '^health: degraded: fencing across restarts is off' /mnt/raft/.status; do sleep 0.1; done
        mount -o remount,rw /dev/shm
        flock /mnt/raft/lock true
        while grep 'fencing across restarts' /mnt/raft/.status; do sleep 0.1; done
    """)


def test_inotify_returns_when_its_helper_reaches_the_mount_again(cluster):
    cluster.start(2)
    here, there = cluster.nodes
    root = here.open_root()
    try:
        with Watcher(here.mount) as watcher:
            run("mount", "-t", "tmpfs", "tmpfs", here.mount)
            try:
                there.write("missed", "value")
                here.hear("warning: degraded: inotify across nodes is off: its helper process")
                assert "health: degraded: inotify" in here.read(".status", root)
            finally:
                run("umount", "--lazy", here.mount)
            there.write("seen", "value")
            watcher.wait(("close_write", "seen"))
    finally:
        os.close(root)
    here.wait("health: ok", lambda s: s["health"] == "ok")
