# SPDX-License-Identifier: MIT
"""A parent that ignores SIGCHLD passes that on, and the kernel then discards each child's exit status."""
import signal

from commands import ctl
from restarts import restart_twice


def ignore_children():
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)


def test_the_daemon_mounts_and_restarts_in_place(cluster):
    node = cluster.add()
    node.start_argv = ["env", "--ignore-signal=CHLD", *node.argv()]
    node.restart()
    node.wait_quorum(1)
    node.write("key", "value")
    restart_twice(node)
    assert node.read("key") == "value"


def test_raftfsctl_learns_how_its_children_end(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("key", "old\n")
    node.write("key", "new\n")
    assert ctl(node, "diff", "key", preexec_fn=ignore_children).stdout.splitlines()[-2:] == ["-old", "+new"]
    ctl(node, "lock", "lock", "--", "sh", "-c", "exit 7", status=7, preexec_fn=ignore_children)
    assert ctl(node, "restart", preexec_fn=ignore_children).stdout.startswith("restarted")
