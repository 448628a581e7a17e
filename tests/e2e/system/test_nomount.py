# SPDX-License-Identifier: MIT
"""A node that mounts nothing votes and stores like any other, and shows how it is in its directory."""
import json
import os
import subprocess

from cluster import PATIENCE_S
from commands import CTL, ctl, ctl_json, fails
from machine import run_on_machine
from web import until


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
        return ctl(node.data, "members", status=None)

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


def read(path):
    with open(path) as f:
        return f.read()


def test_its_files_say_that_it_was_killed(cluster):
    node = add_unmounted(cluster)
    assert ctl_json(node.data, "wait")["quorum"] == "yes 1/1"
    assert ctl_json(node.data, "restart")["id"] == node.name
    with subprocess.Popen([CTL, "-m", node.data, "-o", "json", "watch"], stdout=subprocess.PIPE) as watch:
        try:
            assert json.loads(watch.stdout.readline())["restarts"] == 1
            node.kill()
            assert watch.wait(PATIENCE_S) == 3
        finally:
            watch.kill()
    for command in "status", "wait", "verify", "restart":
        fails([CTL, "-m", node.data, command], 3, "has exited")
    until("its end", lambda: read(f"{node.data}/.status"),
          lambda text: "health: the daemon has exited" in text)
    assert read(f"{node.data}/.status").endswith("\nhealth_condition: daemon_exited\n")
    assert read(f"{node.data}/.raft/metrics") == ""

    node.restart()
    ctl_json(node.data, "wait")
    node.pause()
    os.utime(f"{node.data}/.status", (0, 0))  # as if that had been long ago
    fails([CTL, "-m", node.data, "status"], 3, "stalled")


def test_the_documented_upgrade_ends(cluster):
    cluster.start(1)
    node = add_unmounted(cluster, cluster.nodes[0].address)
    cluster.nodes[0].wait_quorum(2)
    for _ in range(2):
        ctl_json(node.data, "restart")
        assert ctl_json(node.data, "wait", "-t", str(PATIENCE_S))["quorum"].startswith("yes")
    for command in ["lead", "node1"], ["get", "lock"], ["verify", "--deep"], ["members", "remove", "node1"]:
        fails([CTL, "-m", node.data, *command], 1, "on a node that has a mount")


def test_its_unit():
    run_on_machine("""
        echo "OPTIONS=-nomount -addr 127.0.0.1:8001" >/etc/raftfs/node1.conf
        systemctl start raftfs@node1
        raftfsctl -m /var/lib/raftfs/node1 members | grep node1
        systemctl stop raftfs@node1
    """)
