# SPDX-License-Identifier: MIT
"""-o stop=linger: a planned stop is a restart in place whose successor comes later."""
import os
import shutil
import socket

import pytest

from cluster import PATIENCE_S, STRETCH
from key_files import put_keys
from lingering import LINGER, crash, resume, standalone_keeper, take_over, wait_keeper
from locking import is_free, opened, wait_free
from released import LEVELS, PREVIOUS, TOO_OLD, V0_6, VERSIONS, released
from waiting import eventually

pytestmark = pytest.mark.long

PLANNED = f"stop=linger,timeout={PATIENCE_S},lock_lease=60"
HOLD = "fd = open('lock', O_WRONLY | O_CREAT | O_APPEND); fcntl.flock(fd, fcntl.LOCK_EX)"
WRITE = "write(fd, b'x')"

SAVE = """
count = 0
while not select.select([0], [], [], 0)[0]:
    count += 1
    fd = open(f'{name}{count}' if flags & O_EXCL else name, O_WRONLY | O_CREAT | flags)
    if not flags:
        fcntl.flock(fd, fcntl.LOCK_EX)
        ftruncate(fd, 0)
    for _ in range(8):
        write(fd, b'v')
    close(fd)
"""


@pytest.fixture
def node(cluster):
    cluster.start(1, ["-o", f"{LINGER},{PLANNED}"])
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


@pytest.fixture
def pair(cluster):
    """A node, and one that has a quorum without it."""
    def start(options=PLANNED):
        cluster.start(3, ["-o", f"{LINGER},{options}"])
        for node in cluster.nodes:
            node.wait_level()
        return cluster.nodes[:2]
    return start


@pytest.mark.on_clients
def test_all_that_programs_hold_goes_on(cluster, pair, program):
    node, other = pair()
    other.write("conf", "one")
    p = program(node.mount, HOLD)
    p.do("gone = open('gone', O_RDWR | O_CREAT); unlink('gone'); write(gone, b'g' * 300000)")
    p.do("mknod('alive'); setxattr('alive', 'user.raftfs.lease', b'')")
    p.do("conf = open('conf', O_RDONLY); read(conf, 1)")
    other.write("key", "old")
    p.do("key = open('key', O_WRONLY | O_TRUNC)")
    with opened(other.path("lock")) as fd:
        node.stop()
        assert not is_free(fd) and other.read("key") == "old"
        other.write("conf", "two")
        p.block(WRITE)
        resume(node)
        assert p.result() == 1 and not is_free(fd) and os.path.exists(other.path("alive"))
        assert p("pread(gone, 9, 299999), read(conf, 9), write(key, b'n')") == (b"g", b"ne", 1)
        p.do("close(key); close(fd)")
        wait_free(fd)
    assert (other.read("lock"), other.read("key")) == ("x", "n")


@pytest.mark.on_clients
def test_other_nodes_find_whole_values_in_the_gap(cluster, pair, program):
    node, other = pair()
    saves = [("a", "O_TRUNC"), ("a", "O_TRUNC"), ("b", "O_TRUNC"), ("c", "O_EXCL"), ("d", "0")]
    savers = [program(node.mount, f"name, flags = {name!r}, {flags}") for name, flags in saves]
    for saver in savers:
        saver.start(f"exec({SAVE!r})")
    eventually("the first values", lambda: {"a", "b", "c2", "d"} <= set(os.listdir(other.mount))
               and other.read("d"))
    for _ in range(3):
        node.stop()
        values = {name: other.read(name) for name in os.listdir(other.mount)}
        assert set(values.values()) == {"v" * 8}, values
        resume(node)
        eventually("further values", lambda: len(os.listdir(other.mount)) > len(values) + 1)
    assert [saver("pass") for saver in savers] == [None] * len(savers)


def test_a_stop_waits_for_a_value_that_is_being_written(node, program):
    p = program(node.mount, f"fd = open('key', O_WRONLY | O_CREAT | O_TRUNC); {WRITE}")
    node.process.terminate()
    node.hear("stopping")
    assert [p(WRITE) for _ in range(20)] == [1] * 20
    p.do("close(fd)")
    assert node.reap() == 0
    resume(node)
    assert node.read("key") == "x" * 21


def test_the_value_of_an_idle_writer_does_not_mix_with_another(pair, program, monkeypatch):
    monkeypatch.setenv(STRETCH, "8")
    node, other = pair()
    p = program(node.mount)
    p.do(f"fd = open('key', O_WRONLY | O_CREAT | O_TRUNC); {WRITE}; kill({node.process.pid}, 15)")
    assert node.reap() == 0
    p.block(f"{WRITE}, close(fd)")
    other.write("key", "another's")
    resume(node)
    assert (p.result(), other.read("key")) == ((1, None), "xx")


def test_a_contender_in_the_gap_costs_only_the_locks(pair, program):
    node, other = pair(f"{PLANNED},lock_lease=3")
    holder = program(node.mount, HOLD)
    p = program(node.mount, "fd = open('gone', O_RDWR | O_CREAT); unlink('gone')")
    node.stop()
    holder.block(WRITE)
    with opened(other.path("lock")) as fd:
        wait_free(fd)
        resume(node)
        assert (holder.result(), p(WRITE), other.read("lock")) == ("EIO", 1, "")


def test_a_failed_start_other_files_and_other_options_cost_nothing(node, program):
    p = program(node.mount, HOLD)
    node.stop()
    with open(f"{node.data}/raftfs.log", "w") as f:
        f.write("a line")
    host, port = node.address.rsplit(":", 1)
    with socket.create_server((host, int(port))):
        node.respawn()
        assert node.reap() == 1
    for options in f"{LINGER},{PLANNED},consistency=fallback,history=off,special=visible", "linger=off":
        node.start_argv = node.argv(options=["-o", f"timeout={PATIENCE_S},{options}"])
        resume(node)
        assert p(WRITE) == 1
        node.stop()
    assert os.listdir(node.mount) == []


def test_what_counts_as_a_crash(node, program):
    def put_back():
        node.stop()
        os.rename(shutil.copy2(f"{node.data}/store.db", f"{node.data}/copy"), f"{node.data}/store.db")
        take_over(node)
        node.hear("counts as a crash, so locks are lost: the data directory")

    def read_locally():
        node.stop()
        node.start_argv = node.argv(options=["-o", f"{LINGER},{PLANNED},consistency=local"])
        take_over(node)
        node.hear("counts as a crash, so locks are lost: -o consistency")

    for fault in lambda: crash(node), put_back, read_locally:
        p = program(node.mount, HOLD)
        node.stop()
        resume(node)
        assert p(WRITE) == 1
        fault()
        assert p(WRITE) == "EIO"
    assert node.read("lock") == "xxx"


def test_clients_that_are_read_only_displaced_or_given_another_volume(fleet, program):
    fleet.start(1)
    key, options = fleet.volume("v", "rw"), ["-o", f"{LINGER},stop=linger,timeout={PATIENCE_S}"]
    writer = fleet.client(key, options=options)
    fleet.client(key).stop()
    writer.wait_health("read-only: another client has started")
    writer.stop()
    take_over(writer)
    writer.write("key", "value")

    reader = fleet.client(fleet.credential("reader", "v"), options=options)
    reader.wait_value("key", "value")
    p = program(reader.mount, "fd = open('key', O_RDONLY)")
    reader.stop()
    resume(reader)
    assert p("read(fd, 9)") == b"value"
    reader.stop()
    put_keys(reader, fleet.volume("w"))
    reader.restart()
    reader.hear("the key is for another volume")
    assert p("listdir()") == "ENOTCONN"


def test_a_client_that_is_displaced_during_its_stop_writes_again_without_its_locks(fleet, program):
    fleet.start(1)
    key = fleet.volume("v", "rw")
    writer = fleet.client(key, options=["-o", f"{LINGER},stop=linger,timeout={PATIENCE_S}"])
    p = program(writer.mount, f"{HOLD}; {WRITE}")
    writer.stop()
    other = fleet.client(key)
    other.write("key", "other")
    resume(writer)
    other.wait_health("read-only: another client has started")
    assert writer.read("key") == "other"
    writer.write("key", "value")
    assert p(WRITE) == "EIO"
    assert (other.read("key"), other.read("lock")) == ("value", "x")


@pytest.mark.parametrize("keeper", [PREVIOUS, TOO_OLD, pytest.param(V0_6, marks=pytest.mark.release)])
def test_to_and_from_the_previous_release(cluster, program, keeper):
    """As in helm upgrade and helm rollback, which replace no keeper. The last start lets the level rise."""
    node, level = cluster.add(), LEVELS[PREVIOUS]
    options = ["-o", f"{LINGER},{PLANNED}"]
    holding, new = node.argv(options=[*options, "-o", f"max_level={level}"]), node.argv(options=options)
    node.program = released(PREVIOUS)
    old = node.argv(options=options)
    with standalone_keeper(node, program=released(keeper)):
        node.start(options=options)
        node.wait_level(level)
        p = program(node.mount, HOLD)
        p.do("gone = open('gone', O_RDWR | O_CREAT); unlink('gone'); write(gone, b'g' * 300000)")
        p.do("mknod('alive'); setxattr('alive', 'user.raftfs.lease', b'')")
        for node.start_argv in holding, old, new:
            wait_keeper(node, "standalone")
            node.stop()
            p.block(WRITE)
            resume(node)
            assert node.status()["version"].startswith(VERSIONS[PREVIOUS]) == (node.start_argv is old)
            assert p.result() == 1 and p("pread(gone, 9, 299999), path.exists('alive')") == (b"g", True)
            with opened(node.path("lock")) as fd:
                assert not is_free(fd)
        node.wait_level()
        assert p(WRITE) == 1 and node.read("lock") == "xxxx"


def test_a_stop_without_a_quorum_outwaits_its_requests(start_pair, program):
    node, other = start_pair("stop=linger,timeout=3")
    p = program(node.mount)
    eventually("a file", lambda: p("fd = open('log', O_RDWR | O_CREAT | O_APPEND)") is None)
    other.kill()
    p.put_in_flight(node, WRITE)
    node.stop()
    other.restart()
    resume(node)
    assert p.result() in ("ETIMEDOUT", "EROFS", 1)  # one that was never sent goes on
    eventually("a write", lambda: p(WRITE) == 1)
