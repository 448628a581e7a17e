# SPDX-License-Identifier: MIT
"""A member whose data was lost and that is started without -join must not become a second cluster."""
import contextlib
import errno
import os
import shutil
import socket
import threading
import time

import pytest

from cluster import Node, free_port
from commands import fails_with
from orders import order


def wipe(node):
    node.kill()
    shutil.rmtree(node.data)


def claims(node):
    """What it says of the cluster that claims it: one line, and no other riddles about it."""
    lines = [line for line in node.lines if "cluster" in line]
    assert len(lines) == 1, lines
    assert f"says that {node.name} is a member of its cluster" in lines[0], lines
    return lines[0]


def found_heard(victim):
    """
    Wiped and started while the others dial it; its exit status. It listens for a second: on a
    machine that stands still for longer it may have to be tried again.
    """
    for _ in range(10):
        wipe(victim)
        victim.spawn()
        if not victim.hear_either("serves", "(end of output)"):
            return victim.reap()
    raise AssertionError(victim.lines)


def it_ends_and_names_join(three, victim):
    addresses = [n.address for n in three.others(victim)]
    assert found_heard(victim) == 1
    line = claims(victim)
    assert any(line.endswith(f"start this node with -join {a}") for a in addresses), line
    victim.start(join=line.rsplit(" ", 1)[1])
    three.wait_whole()
    assert victim.read("k") == "v"


def found_unheard(victim, others):
    """Wiped and started while nobody can tell it whose member it is."""
    wipe(victim)
    for other in others:
        other.pause()
    victim.start()
    victim.write("mine", "x")
    for other in others:
        other.resume()
    victim.hear("now refuses changes")


def it_stops_taking_changes_when_it_hears_later(three, victim):
    others = three.others(victim)
    found_unheard(victim, others)
    assert "an empty -data directory and -join" in claims(victim)
    for change in (lambda: victim.write("mine", "y"), lambda: victim.write("new", "y"),
                   lambda: os.mkdir(victim.path("dir")), lambda: os.unlink(victim.path("mine")),
                   lambda: order(victim, "node9", "127.0.0.1:9 voter")):
        fails_with(errno.EROFS, change)
    r = victim.shell("echo y > mine")
    assert r.returncode == 1 and "Read-only file system" in r.stderr
    assert victim.read("mine") == "x"
    status = victim.status()
    assert (status["quorum"], status["leader"], victim.leader()) == ("no 1/1", "-", "")
    assert "bootstrapped by mistake" in status["health"]
    assert any(f"-join {o.address}" in status["health"] for o in others)
    # Whoever wants to join it is told where to go.
    late = Node(three.top, "late", f"127.0.0.1:{free_port()}")
    late.spawn(join=victim.address)
    assert late.reap() == 1
    assert any("join" in line and any(o.address in line for o in others) for line in late.lines)
    # Back where it belongs, with nothing of what it took meanwhile.
    wipe(victim)
    victim.start(join=others[0].address)
    three.wait_whole()
    assert victim.read("k") == "v" and "mine" not in os.listdir(victim.mount)


@pytest.mark.long
def test_it_is_told(three):
    three.nodes[0].write("k", "v")
    it_ends_and_names_join(three, three.leader())
    it_stops_taking_changes_when_it_hears_later(three, three.others(three.leader())[0])
    three.wait_equal()


def test_a_claim_outlasts_the_node_that_made_it(cluster):
    cluster.start(3)
    victim, *others = cluster.nodes
    victim.write("k", "v")
    assert found_heard(victim) == 1
    claimant = claims(victim).rsplit(" ", 1)[1]
    for other in others:
        other.stop()
    victim.respawn()
    victim.hear(f"start this node with -join {claimant}. To start a new cluster instead, empty")
    assert victim.reap() == 1
    for other in others:
        other.restart()
    victim.start(join=claimant)
    cluster.wait_whole()
    assert victim.read("k") == "v"


def test_a_rewrite_whose_end_is_refused_can_be_read(three):
    victim = three.others(three.leader())[0]
    others = three.others(victim)
    wipe(victim)
    for other in others:
        other.pause()
    victim.start()
    victim.wait_level()
    with open(victim.path("mine"), "wb", buffering=0) as f:
        f.write(b"x")
        for other in others:
            other.resume()
        victim.wait("the refusal", lambda s: "by mistake" in s["health"])  # its reads keep the rewrite
    assert victim.shell("cat mine").stdout == "x"


def hang_up_late(server):
    """After most of the time for which a node that starts would wait for an answer."""
    with contextlib.suppress(OSError):
        while True:
            connection, _ = server.accept()
            time.sleep(0.3)
            connection.close()


def test_it_is_told_while_it_starts(three):
    """It asks for another start of its own where it was before: somebody listens, and hangs up."""
    lost, *others = three.nodes
    address = lost.address
    for node in three.nodes:
        node.stop()
    shutil.rmtree(lost.data)
    port = free_port()
    lost.address = f"127.0.0.1:{port}"
    lost.start()
    lost.stop()
    for node in others:
        node.restart()
    lost.address = address
    with socket.create_server(("127.0.0.1", port)) as server:
        threading.Thread(target=hang_up_late, args=(server,), daemon=True).start()
        lost.spawn()
        while not lost.hear_either("serves", "does not respond"):  # late, on a busy machine
            assert lost.reap() == 1
            lost.respawn()
        lost.hear("now refuses changes")


@pytest.mark.long
def test_the_others_moved_meanwhile(three):
    """They look for it, and it must neither take them in nor turn them away."""
    lost, first, second = three.nodes
    first.write("k", "v")
    for node in three.nodes:
        node.stop()
    shutil.rmtree(lost.data)
    lost.start()
    for node in (first, second):
        node.address = f"127.0.0.1:{free_port()}"
    first.spawn()
    lost.hear("now refuses changes")
    second.spawn(join=first.address)
    for node in (first, second):
        node.hear("serves")
        node.wait("a quorum", lambda s: s["quorum"] == "yes 2/3")
    assert second.read("k") == "v"
    assert "bootstrapped by mistake" in lost.status()["health"]
    assert not any("member.node2" in key for key in lost.status()), lost.status()
