# SPDX-License-Identifier: MIT
"""A cluster of the previous release becomes one of this, a node at a time, while it serves."""
import fcntl
import os
import subprocess
from functools import partial

import pytest

from cluster import PATIENCE_S, RAFTFS, until_done
from corruption import scrub
from locking import COUNT, finish, holder, is_free, opened, python
from released import LEVELS, PREVIOUS, released
from stored import fill, go_on
from writers import MOUNT_GONE, Writer, Writers

pytestmark = pytest.mark.long


@pytest.fixture
def old():
    return released(PREVIOUS)


class ReadingWriter(Writer):
    """Reads each value back on the next node: what was acknowledged is there, on all of them."""

    def __init__(self, nodes, node, key):
        super().__init__(node, key)
        self.nodes = nodes

    def write(self, value):
        before = self.done
        super().write(value)
        if self.done > before:
            self.read(value)

    def read(self, value):
        reader = self.nodes[self.done % len(self.nodes)]
        try:
            root = reader.open_root()
        except OSError:
            return  # it is being upgraded
        try:
            found = reader.read(self.key, root)
        except OSError as e:
            if e.errno not in MOUNT_GONE:
                raise
        else:
            assert found == value
        finally:
            os.close(root)


def start_old(cluster, old, count, options=()):
    for _ in range(count):
        cluster.add().program = old
    cluster.start_all(options)


def run_instead(node, program):
    node.stop()
    node.program = program
    node.start()


def test_every_mount_is_written_and_read_meanwhile(cluster, old):
    start_old(cluster, old, 3)
    with Writers(cluster, kind=partial(ReadingWriter, cluster.nodes)) as writers:
        for node in cluster.nodes:
            writers.wait_progress()
            run_instead(node, RAFTFS)
            cluster.wait_whole()
            writers.wait_progress()
        for node in cluster.nodes:
            node.wait_level()
        writers.wait_progress()
    check_no_way_back(cluster, old)


def check_no_way_back(cluster, old):
    """Nothing is lost by trying."""
    node = cluster.nodes[0]
    node.stop()
    node.program = old
    node.spawn()
    node.hear("run the newer raftfs")
    assert node.reap() == 1
    node.program = RAFTFS
    node.start()
    cluster.wait_whole()
    cluster.wait_equal()
    late = cluster.add()
    late.program = old
    late.spawn(join=node.address)
    late.hear("upgrade")
    assert late.reap() == 1


def test_a_member_that_is_away_holds_back_the_level_and_nothing_else(cluster, old):
    start_old(cluster, old, 2)
    away = cluster.add()
    away.program = old
    away.start(join=cluster.nodes[0].address, options=["-nonvoter"])
    cluster.nodes[0].wait("its admission", lambda s: f"member.{away.name}" in s)
    away.stop()
    cluster.nodes.remove(away)
    for node in cluster.nodes:
        run_instead(node, RAFTFS)
    cluster.wait_whole()
    node = cluster.nodes[0]
    # Until then there is a way back, and whichever release leads, both make the same of a change.
    for program in old, RAFTFS:
        run_instead(node, program)
        cluster.wait_whole()
        for leader in cluster.nodes:
            leader.write(".leader", leader.name)
            root = node.path(f"{'old' if program is old else 'new'}.{leader.name}")
            fill(root)
            cluster.wait_equal()
            go_on(root)
            cluster.wait_equal()
    status = node.wait("word of who is away", lambda s: away.name in s["health"])
    assert status["feature_level"] == str(LEVELS[PREVIOUS])
    assert node.shell(f"rm .raft/members/{away.name}").returncode == 0
    for node in cluster.nodes:
        node.wait_level()
        node.wait("health", lambda s: s["health"] == "ok")
    cluster.wait_equal()


def test_snapshots_are_read_by_either_release(cluster, old):
    options = ["-o", "snapshot=20"]
    start_old(cluster, old, 2, options)
    new, kept = cluster.nodes
    new.stop()
    new.program = RAFTFS
    new.start(options=options)
    for leader, program in (new, old), (kept, RAFTFS):
        cluster.wait_whole()
        leader.write(".leader", leader.name)
        fill(leader.path(leader.name))
        go_on(leader.path(leader.name))
        for _ in range(40):  # what a checkpoint of the store has synced can be cut
            leader.write("k", "x" * 500000)
        leader.write(".raft/snapshot", "\n")
        installed = False
        while not installed:  # until the leader has cut its log, which no event tells
            late = cluster.add()
            late.program = program
            late.start(join=leader.address, options=options)
            cluster.wait_whole()
            installed = any("is installed" in line for line in late.lines)
        cluster.wait_equal()


def overwrite(writer, nodes):
    """The ways in which programs replace a value; every node reads each result."""
    source = f"{writer.mount}.source"
    with open(source, "w") as f:
        f.write(f"copied by {writer.name}\n" * 20000)
    lines = "".join(f"{writer.name} line {i}\n" for i in range(25))
    for script, value in [
        (f"echo {writer.name} > value", f"{writer.name}\n"),
        (f"printf %s '{lines}' > value", lines),
        (f"cp {source} value", f"copied by {writer.name}\n" * 20000),
        (": > value", ""),
        ("echo renamed > value.new && mv value.new value", "renamed\n"),
        ("rm value && (set -C && echo created > value)", "created\n"),
    ]:
        done = writer.shell(script)
        assert done.returncode == 0, (writer.name, script, done.stderr)
        for reader in nodes:
            assert reader.read("value") == value, (writer.name, script, reader.name)


def update_in_place(writer, nodes):
    with opened(writer.path("value"), os.O_RDWR | os.O_TRUNC) as fd:
        os.write(fd, b"one two\n")
        os.write(fd, b"three\n")
        assert os.pread(fd, 100, 0) == b"one two\nthree\n"
    with opened(writer.path("value"), os.O_RDWR) as fd:
        os.pwrite(fd, b"TWO", 4)
        assert os.pread(fd, 100, 0) == b"one TWO\nthree\n"
    for reader in nodes:
        assert reader.read("value") == "one TWO\nthree\n"


def append_at_once(nodes):
    nodes[0].write("log", "")
    script = 'for i in $(seq 20); do echo "$0 $i" >> "$1" || exit; done'
    for process in [subprocess.Popen(["bash", "-c", script, n.name, n.path("log")]) for n in nodes]:
        assert process.wait(PATIENCE_S) == 0
    expected = sorted(f"{node.name} {i}" for node in nodes for i in range(1, 21))
    for reader in nodes:
        assert sorted(reader.read("log").splitlines()) == expected


def count_under_locks(nodes):
    for how in "flock", "lockf":
        nodes[0].write("counter", "0\n")
        for process in [python(COUNT, node.path("counter"), how, 10) for node in nodes]:
            finish(process)
        for reader in nodes:
            assert reader.read("counter") == f"{10 * len(nodes)}\n"


def do_ordinary_work(cluster):
    for writer in cluster.nodes:
        overwrite(writer, cluster.nodes)
        update_in_place(writer, cluster.nodes)
    append_at_once(cluster.nodes)
    count_under_locks(cluster.nodes)
    cluster.wait_equal()


def test_old_and_new_nodes_share_ordinary_work(cluster, old):
    """Whichever release leads. The next level comes with the last node, also to files that are open."""
    start_old(cluster, old, 3)
    first, second, last = cluster.nodes
    for node in first, second:
        run_instead(node, RAFTFS)
        cluster.wait_whole()
        for leader in node, last:
            until_done(partial(leader.write, ".leader", leader.name))
            cluster.wait_whole()
            do_ordinary_work(cluster)
        assert [n.status()["feature_level"] for n in cluster.nodes] == [str(LEVELS[PREVIOUS])] * 3
    with opened(first.path("open"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC) as fd:
        os.write(fd, b"before\n")
        with opened(first.path("locked")) as locked:
            fcntl.flock(locked, fcntl.LOCK_EX)
            run_instead(last, RAFTFS)
            for node in cluster.nodes:
                node.wait_level()
            with opened(last.path("locked")) as wanted:
                assert not is_free(wanted)
        os.write(fd, b"after\n")
    assert last.read("open") == "before\nafter\n"
    do_ordinary_work(cluster)
    scrub(first)


def test_a_lock_wait_times_out_and_outlives_the_upgrade(cluster, old):
    start_old(cluster, old, 3)
    new, *kept = cluster.nodes
    run_instead(new, RAFTFS)
    cluster.wait_whole()
    new.write("f", "0")
    with holder(new.path("f")):
        waiters = [python(COUNT, new.path("f"), "flock", 1) for _ in range(3)]
        timed = subprocess.run(["flock", "-w", "0.2", new.path("f"), "true"], timeout=PATIENCE_S)
        assert timed.returncode == 1
        for node in kept:
            run_instead(node, RAFTFS)
            cluster.wait_whole()
        new.wait_level()
        assert [waiter.poll() for waiter in waiters] == [None] * 3
    for waiter in waiters:
        finish(waiter)
    assert new.read("f") == "3\n"
