# SPDX-License-Identifier: MIT
"""A node that mounts nothing votes and stores like any other, and shows how it is in its directory."""
import os
import subprocess

from commands import CTL
from machine import run_on_machine


def add_unmounted(cluster, join=None):
    node = cluster.add()
    node.start_argv = node.argv(join=join, options=["-nomount"])[:-1]
    node.respawn()
    node.hear("serves")
    return node


def test_a_third_vote(cluster):
    one, two = (cluster.add() for _ in range(2))
    one.start()
    two.start(join=one.address)
    third = add_unmounted(cluster, one.address)
    one.wait_quorum(3)
    one.write("key", "before")
    two.kill()
    one.write("key", "with the vote of a node without a mount")
    two.restart()
    one.wait_quorum(3)
    one.stop()
    two.wait("a leader", lambda s: s["leader"] not in ("-", one.name))
    assert two.read("key") == "with the vote of a node without a mount"
    two.write("key", "after")
    third.stop()

    r = subprocess.run([third.program, "-nomount", third.mount], capture_output=True, text=True)
    assert r.returncode == 2 and "choose one" in r.stderr, r


def test_its_status(cluster):
    node = add_unmounted(cluster)
    status, metrics = f"{node.data}/.status", f"{node.data}/.raft/metrics"

    def ask():
        return subprocess.run([CTL, "-m", node.data, "members"], capture_output=True, text=True)

    assert ask().stdout == f"{node.name} {node.address} voter\n"
    with open(metrics) as f:
        assert f'node="{node.name}"}} 1\n' in f.read()
    node.kill()
    os.utime(status, (0, 0))  # as if that had been long ago
    assert ask().returncode == 3 and "has exited" in ask().stderr
    node.respawn()
    node.hear("serves")
    node.stop()
    assert not os.path.exists(status) and not os.path.exists(metrics)


def test_its_unit():
    run_on_machine("""
        echo "OPTIONS=-nomount -addr 127.0.0.1:8001" >/etc/raftfs/node1.conf
        systemctl start raftfs@node1
        raftfsctl -m /var/lib/raftfs/node1 members | grep node1
        systemctl stop raftfs@node1
    """)
