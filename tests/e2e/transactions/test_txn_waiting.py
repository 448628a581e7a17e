# SPDX-License-Identifier: MIT
"""What a transaction waits for: rewrites of the files that it names, and no other transaction."""
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import PATIENCE_S
from locking import opened
from processes import iterations, processes
from transactions import commit
from watchdog import connections, fusectl


def rewrite(name, letter):
    """In pieces, and without a pause in which the file would be free."""
    for _ in iterations(10):
        fd = os.open(name, os.O_WRONLY | os.O_TRUNC)
        for _ in range(3):
            os.write(fd, letter.encode() * 4)
        os.close(fd)


def transact(names, letter):
    """Returns the values that were not whole, each with its name."""
    torn = []
    text = "".join(f"get {name}\nput {name} {letter * 12}\n" for name in names) + "commit"
    for _ in iterations(10):
        fd = os.open(".raft/txn", os.O_RDWR)
        os.write(fd, text.encode())
        values = [line.split(" ")[3] for line in os.read(fd, 4096).decode().splitlines()[1:]]
        torn += [(name, value) for name, value in zip(names, values, strict=True)
                 if not value or value != value[0] * 12]
        os.close(fd)
    return torn


@pytest.mark.long
@pytest.mark.parametrize("writers", [(0, 0, 0), (1, 2, 0)], ids=["this node", "all nodes"])
def test_it_gets_whole_values_and_its_turn_among_loops_of_writers(three, writers):
    """Two name the files in opposite orders: neither may hold a turn that the other needs first."""
    a, b, _ = three.nodes
    commit(a.mount, *(f"put {name} {'0' * 12}" for name in "xyz"))
    with processes(three) as group:
        for name, node in zip("xyz", writers):
            group.python(three.nodes[node], rewrite, name, name)
        for node, names in (a, "xyz"), (a, "zyx"), (b, "zyx"):
            group.python(node, transact, names, "T")
        assert group.finish()[3:] == [[], [], []]
    three.wait_equal()


@pytest.mark.long
def test_waiting_ends_with_its_process_or_its_node(three):
    """Neither leaves a turn behind that would hold the writers up."""
    a, b, c = three.nodes
    commit(a.mount, *(f"put {name} {'0' * 12}" for name in "xy"))

    def start_waiting():
        loop = "echo; while printf 'get x\\nget y\\ncommit' > .raft/txn; do :; done"
        loops = [subprocess.Popen(["sh", "-c", loop], cwd=a.mount, stdout=subprocess.PIPE) for _ in range(4)]
        for process in loops:
            process.stdout.readline()
        commit(a.mount, "get y", "get x")
        return loops

    with processes(three) as group:
        group.python(b, rewrite, "x", "b")
        group.python(c, rewrite, "y", "c")
        for _ in range(5):
            for process in start_waiting():
                process.kill()
                process.communicate()
        loops = start_waiting()
        a.stop()
        for process in loops:
            process.communicate()
        group.finish()
    commit(b.mount, "get x", "get y")


@pytest.mark.real_deadlines
def test_it_waits_until_an_idle_rewrite_ends(three):
    a, b, _ = three.nodes
    with opened(a.path("k"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC) as fd:
        os.write(fd, b"part")
        assert commit(b.mount, "get k").values() == {"k": b"part"}
        assert three.rewrite_timeouts() > 0


def test_it_does_not_wait_for_a_rewrite_of_its_own_process(three):
    """A wait would end the rewrites by time."""
    a = three.nodes[0]
    for _ in range(10):
        r = a.shell("""exec 3> k 4> l 5<> .raft/txn; printf a >&3; printf b >&4
            printf 'get k\nget l\ncommit' >&5; cut -d' ' -f4 <&5""")
        assert r.stdout.split() == ["a", "b"], r
    assert three.rewrite_timeouts() == 0


def test_transactions_of_one_node_run_side_by_side(cluster):
    """Without a quorum none returns, so all reach the daemon only if none waits for another."""
    cluster.start(2, ("-o", f"timeout={PATIENCE_S}"))
    leader = cluster.leader()
    leader.wait_level()
    follower, = cluster.others(leader)
    with ThreadPoolExecutor(8) as pool:
        for done in [pool.submit(commit, leader.mount, "put warm up") for _ in range(16)]:
            done.result()
        follower.pause()
        running = [pool.submit(commit, leader.mount, f"put k{i} v") for i in range(8)]
        try:
            leader.wait("eight requests", lambda _: all(
                requests_in_daemon(cluster, leader) >= 8 for _ in range(5)))  # not just passing ones
        finally:
            follower.resume()
        assert len({done.result().text for done in running}) == 8


def requests_in_daemon(cluster, node):
    """As the kernel counts them; one that waits for the inode's lock is not among them."""
    with fusectl() as top, open(f"{top}/{connections(cluster)[node.mount]}/waiting") as f:
        return int(f.read())
