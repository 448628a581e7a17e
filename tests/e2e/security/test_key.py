# SPDX-License-Identifier: MIT
"""A cluster with a key: nodes without it are refused, and it is rotated while the cluster serves."""
import os
import random
import re
import socket
import subprocess
import time

import pytest

from cluster import PATIENCE_S, RAFTFS, Node, free_port
from commands import fails
from key_files import hang_up, new_key, put_keys, set_keys
from released import PREVIOUS, released
from waiting import eventually
from writers import Writers


def start(cluster, *lines, count=3):
    for _ in range(count):
        node = cluster.add()
        first = cluster.nodes[0]
        node.start(join=None if node is first else first.address, options=put_keys(node, *lines))
    cluster.wait_whole()


def outsider(cluster, name):
    """A node that is none of the cluster's, which are to stay as they are."""
    node = Node(f"{cluster.top}/outsiders", name, f"127.0.0.1:{free_port()}")
    return node


def kept_out(cluster, node, options):
    """The node is refused, and says why; the others say so too, and take no notice."""
    terms = {n.status()["term"] for n in cluster.nodes}
    node.start(join=cluster.nodes[0].address, options=options)
    try:
        node.wait("a refusal", lambda s: "another key" in s["health"])
        assert node.status()["quorum"] == "no 0/0"
        cluster.nodes[0].hear("is refused: it has")
        cluster.nodes[1].write("k", node.name)
        assert {n.status()["term"] for n in cluster.nodes} == terms
    finally:
        node.stop()


def keyless_is_kept_out(cluster):
    node = outsider(cluster, "keyless")
    kept_out(cluster, node, put_keys(node, "none"))


def test_only_nodes_with_the_key_are_admitted(cluster):
    key = new_key()
    start(cluster, key)
    for node in cluster.nodes:
        node.write(node.name, "v")
        status = node.wait("health", lambda s: s["health"] == "ok")
        assert status["access"].startswith("nodes with a key (")
    assert len({node.status()["access"] for node in cluster.nodes}) == 1
    cluster.wait_equal()
    keyless_is_kept_out(cluster)
    other = outsider(cluster, "other")
    kept_out(cluster, other, put_keys(other, new_key()))
    late = cluster.add()
    late.start(join=cluster.nodes[1].address, options=put_keys(late, f"  {key.upper()}\r", "# a key"))
    cluster.wait_whole()


@pytest.mark.long
def test_another_key_under_load(cluster):
    old, new = new_key(), new_key()
    start(cluster, old)
    with Writers(cluster) as writers:
        for lines in [(old, new), (new, old), (new,)]:
            for node in cluster.nodes:
                writers.wait_progress()
                set_keys(node, *lines)
        writers.wait_progress()
    cluster.wait_whole()
    leaver = outsider(cluster, "leaver")
    kept_out(cluster, leaver, put_keys(leaver, old))


@pytest.mark.long
def test_from_none_to_a_key_under_load(cluster):
    key = new_key()
    start(cluster, "none")
    for node in cluster.nodes:
        assert node.status()["access"] == "anyone who reaches this node's port (none)"
    with Writers(cluster) as writers:
        for lines in [("none", key), (key, "none"), (key,)]:
            for node in cluster.nodes:
                writers.wait_progress()
                node.wait("a warning", lambda s: "lists `none`" in s["health"])
                set_keys(node, *lines)
        writers.wait_progress()
    cluster.wait_whole()
    for node in cluster.nodes:
        node.wait("health", lambda s: s["health"] == "ok")
    keyless_is_kept_out(cluster)


@pytest.mark.release
def test_the_previous_release_is_admitted_while_the_key_file_lists_none(cluster):
    key = new_key()
    for _ in range(3):
        node = cluster.add()
        node.program, node.key_file = released(PREVIOUS), None
    cluster.start_all()
    with Writers(cluster, nodes=cluster.nodes[:1]) as writers:
        for lines, node in zip([("none", key), (key, "none")], cluster.nodes[1:]):
            writers.wait_progress()
            node.stop()
            node.program = RAFTFS
            node.start(options=put_keys(node, *lines))
            cluster.wait_whole()
        writers.wait_progress()


@pytest.mark.needs_no_mount
@pytest.mark.parametrize("text, words", [
    ("", ["no key", "--new-key"]),
    ("# nothing\r\n\r\n", ["no key", "--new-key"]),
    ("none\n\n0123\n", ["line 3", "--new-key"]),
    ("0" * 63 + "g", ["line 1", "--new-key"]),
    ("\0" * 100, ["line 1"]),
    ("\n".join(f"{i:064x}" for i in range(17)), ["more than 16"]),
    ("#" * 100000, ["too large"]),
])
def test_a_file_without_a_key(top, text, words):
    os.mkdir(f"{top}/mount")
    with open(f"{top}/key", "w", opener=lambda p, flags: os.open(p, flags, 0o600)) as f:
        f.write(text)
    fails([RAFTFS, "-data", f"{top}/data", "-key", f"{top}/key", f"{top}/mount"], 1, f"{top}/key",
          *words)
    assert not os.path.exists(f"{top}/data")


@pytest.mark.needs_no_mount
def test_a_file_that_everybody_may_read(top):
    os.mkdir(f"{top}/mount")
    argv = [RAFTFS, "-data", f"{top}/data", "-o", f"key={top}/key", f"{top}/mount"]
    fails(argv, 1, f"{top}/key", "No such file")
    subprocess.run(["sh", "-c", f"umask 022; {RAFTFS} --new-key > {top}/key"], check=True)
    assert os.stat(f"{top}/key").st_mode & 0o007 == 0
    os.chmod(f"{top}/key", 0o604)
    fails(argv, 1, f"{top}/key", "chmod 600")


def test_a_bad_file_changes_nothing(cluster):
    key = new_key()
    start(cluster, key, count=2)
    node = cluster.nodes[0]
    before = node.status()["access"]
    for lines in [("typo",), ()]:
        put_keys(node, *lines)
        hang_up(node, "keys not reloaded")
    os.unlink(f"{node.data}.key")
    hang_up(node, "keys not reloaded")
    assert node.status()["access"] == before
    cluster.nodes[1].kill()
    cluster.nodes[1].restart()
    cluster.wait_whole()


def wait_differing(node, *names):
    def differing():
        metrics = node.read(".raft/metrics")
        return re.findall(r'^raftfs_member_keys_differ{.*member="(\w+)"} 1$', metrics, re.M)
    eventually(f"{node.name}: other keys on {names}", differing, lambda found: found == list(names))


@pytest.mark.parametrize("outwait", [False, pytest.param(True, marks=pytest.mark.release)])
def test_a_half_changed_key_is_reported(cluster, outwait):
    old, new = new_key(), new_key()
    for _ in range(3):
        cluster.add().environment["RAFTFS_SHRINK"] = "1"  # health: waits 75 s instead of ten minutes
    for node in cluster.nodes:
        node.own_options = put_keys(node, new, old)
    cluster.start_all()
    first, second, forgotten = cluster.nodes
    for node in first, second:
        set_keys(node, new)
    wait_differing(first, "node3")
    wait_differing(forgotten, "node1", "node2")
    first.wait("no report yet", lambda s: s["health"] == "ok")
    if outwait:
        time.sleep(70)
        first.wait("a report", lambda s: "keys differ between this node and node3," in s["health"])
        forgotten.wait("a report", lambda s: "keys differ between this node and node1, node2," in s["health"])
    set_keys(forgotten, new)
    for node in cluster.nodes:
        wait_differing(node)
        node.wait("health", lambda s: s["health"] == "ok")


def hello(dice):
    """How TLS begins, and then goes wrong."""
    body = dice.randbytes(dice.randrange(1, 600))
    return b"\x16\x03\x01" + len(body).to_bytes(2, "big") + body


def meet_strangers(cluster, leader, pace):
    """500 connect and say nonsense, or nothing, while a member returns. pace() follows each step."""
    host, port = leader.address.split(":")
    dice = random.Random(11)
    strangers = []
    for _ in range(500):
        strangers.append(socket.create_connection((host, int(port)), PATIENCE_S))
        pace()
    for i, s in enumerate(strangers):
        try:
            s.sendall((hello(dice), dice.randbytes(dice.randrange(1, 3000)), b"")[i % 3])
        except ConnectionError:
            pass  # it was evicted for a newer connection
        pace()
    back = cluster.others(leader)[0]
    back.kill()
    back.restart()
    cluster.wait_whole()
    for s in strangers:
        try:
            while s.recv(4096):
                pass  # until the node hangs up
        except ConnectionError:
            pass
        s.close()


def test_unauthenticated_connections_keep_no_member_out(cluster):
    start(cluster, new_key())
    meet_strangers(cluster, cluster.leader(), lambda: None)


def test_unauthenticated_connections_end_no_leadership(cluster):
    """The loop gets a turn after each: all at once may take a slow machine an election timeout."""
    start(cluster, new_key())
    leader = cluster.leader()
    term = leader.status()["term"]
    meet_strangers(cluster, leader, lambda: leader.read(".leader"))
    assert leader.status()["term"] == term and leader.status()["state"] == "leader"
