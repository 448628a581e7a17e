# SPDX-License-Identifier: MIT
"""Files that are removed while they are open, or were looked up a moment ago; and descriptors."""
import os
import re
import resource

import pytest

from cluster import PATIENCE_S, until_done
from writers import Writers

MIB = 1 << 20
BLOCK = 1044480  # what one command takes
FILES = 1200
SPARE_DESCRIPTORS = 60  # far less than there are files


def descriptors(node):
    return len(os.listdir(f"/proc/{node.process.pid}/fd"))


def private_files(node):
    return os.listdir(f"{node.data}/orphans")


@pytest.fixture
def patient(cluster):
    """Three nodes for which no disk is too slow."""
    cluster.start(3, options=("-o", f"timeout={PATIENCE_S}"))
    return cluster


def test_a_node_takes_all_descriptors_that_it_may_have(cluster):
    """Shells start programs with a soft limit, which a large log would reach."""
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    most = before[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most - 1, most))
    try:
        cluster.start(1)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)
    node = cluster.nodes[0]
    assert resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE) == (most, most)


@pytest.mark.long
def test_many_files_that_were_just_looked_up_can_be_removed(patient):
    a, b, c = patient.nodes
    assert a.shell(f"mkdir d && cd d && for i in {{1..{FILES}}}; do echo $i > $i; done").returncode == 0
    for node in patient.nodes:
        most = descriptors(node) + SPARE_DESCRIPTORS
        resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (most, most))
    for node in (b, c):  # they have just been told of the files that go
        assert node.shell("cat d/* > /dev/null").returncode == 0
    done = a.shell("rm -r d")
    assert (done.returncode, done.stderr) == (0, "")
    for node in patient.nodes:
        assert "d" not in os.listdir(node.mount)
        assert private_files(node) == []
        node.write(node.name, "goes on")
        node.write(".raft/snapshot", "now\n")
    patient.wait_equal()


@pytest.mark.long
def test_many_removed_files_can_be_open_and_written_to(patient):
    a, b, _ = patient.nodes
    most = descriptors(a) + SPARE_DESCRIPTORS
    resource.prlimit(a.process.pid, resource.RLIMIT_NOFILE, (most, most))
    files = []
    for i in range(5 * SPARE_DESCRIPTORS):
        a.write(str(i), f"{i} ")
        files.append(open(a.path(str(i)), "r+b", buffering=0))
        (a if i % 2 else b).shell(f"rm {i}")
    until_done(lambda: os.listdir(a.mount))  # all is applied there
    for i, f in enumerate(files):
        f.seek(0, os.SEEK_END)
        f.write(b"mine")
        f.seek(0)
        assert f.read(100) == f"{i} mine".encode()
        f.close()
    a.write("k", "v")
    assert b.read("k") == "v"


def read_and_check(f, blocks):
    f.seek(0)
    for i in range(blocks):
        assert f.read(BLOCK) == bytes([i % 251]) * BLOCK


@pytest.mark.long
def test_removing_a_large_open_file_blocks_no_writer(patient):
    """What the others write is done long before the file has gone for good."""
    blocks = 40
    leader = patient.leader()
    follower = patient.others(leader)[0]
    with open(leader.path("big"), "wb", buffering=0) as f:
        for i in range(blocks):
            f.write(bytes([i % 251]) * BLOCK)
    opened = [open(node.path("big"), "r+b", buffering=0) for node in (leader, follower)]
    with Writers(patient) as writers:
        os.unlink(follower.path("big"))
        writers.wait_progress(20)
        for node, f in zip((leader, follower), opened):
            assert private_files(node) == []  # nothing had to be copied
            read_and_check(f, blocks)
            f.seek(5 * MIB + 3)
            f.write(b"private")
            f.seek(5 * MIB)
            assert f.read(11)[3:] == b"private" + bytes([5 * MIB // BLOCK % 251])
            f.truncate(7 * MIB)
            assert os.fstat(f.fileno()).st_size == 7 * MIB
            writers.wait_progress(20)
            f.close()
    assert "big" not in os.listdir(leader.mount)
    patient.wait_equal()


@pytest.mark.long
@pytest.mark.common_paths
def test_closing_costs_the_same_however_much_is_open(cluster):
    """Counted in the node's calls of read(2): it looks into /proc for the caller's descriptors."""
    cluster.start(1)
    node = cluster.nodes[0]

    def reads():
        with open(f"/proc/{node.process.pid}/io") as f:
            return int(re.search(r"syscr: (\d+)", f.read())[1])

    count = 500
    before = reads()
    held = [os.open(node.path(f"held{i}"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC) for i in range(count)]
    for i in range(count):
        open(node.path(f"empty{i}"), "w").close()
    for fd in held:
        os.close(fd)
    assert reads() - before < 2 * count * 100
    assert len(os.listdir(node.mount)) == 2 * count
