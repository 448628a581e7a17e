# SPDX-License-Identifier: MIT
"""A file that open(2) has created exists, though its creation waits for the first write."""
import concurrent.futures
import errno
import os

import pytest

from async_io import Ring, has_io_uring
from locking import enqueue, opened
from transactions import commit
from waiting import eventually

ROUNDS = 10  # on a loaded machine the creation may be committed before the removal is called


def replace(node, directory):
    os.mkdir(node.path(f"{directory}.new"))
    os.rename(node.path(f"{directory}.new"), node.path(directory))


REMOVALS = {
    "rmdir": lambda node, d: os.rmdir(node.path(d)),
    "rename": replace,
    "delete": lambda node, d: commit(node.mount, f"delete {d}"),
    "move and delete": lambda node, d: commit(node.mount, f"rename {d} {d}.old", f"delete {d}.old"),
    "mkdir and rename": lambda node, d: commit(node.mount, f"mkdir {d}.new", f"rename {d}.new {d}"),
}


@pytest.fixture
def node(cluster):
    cluster.start(1)
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


@pytest.mark.parametrize("removal", REMOVALS)
def test_its_directory_is_not_empty(node, removal):
    for directory in (f"d{i}" for i in range(ROUNDS)):
        os.mkdir(node.path(directory))
        with open(node.path(f"{directory}/f"), "wb"), pytest.raises(OSError) as e:
            REMOVALS[removal](node, directory)
        assert e.value.errno == errno.ENOTEMPTY
        assert os.listdir(node.path(directory)) == ["f"]


@pytest.mark.long
def test_a_transaction_lists_it(node):
    node.wait_level()
    commit(node.mount, "mkdirs d/e")
    for i in range(ROUNDS):
        for name, lines in (f"d/e/{i}", ["tree /"]), (f"d/{i}", ["put k v", "list none", "list d"]):
            with open(node.path(name), "wb"):
                assert f"entry {name} file " in commit(node.mount, *lines).text


@pytest.mark.long
def test_a_creation_beside_a_transaction_fails_or_stays(node):
    script = """for ((i = first; i < first + 20; i++)); do
                    mkdir d$i
                    printf 'delete d%s\\ncommit' $i > .raft/txn &
                    if : > d$i/f; then wait; test -e d$i/f || exit 1; else wait; fi
                done"""
    for first in range(0, 200, 20):  # a shell's time is limited
        assert node.shell(f"first={first}; {script}").returncode == 0


@pytest.mark.skipif(not has_io_uring(), reason="this kernel has no io_uring")
@pytest.mark.parametrize("flags", [0, os.O_TRUNC, os.O_APPEND])
def test_a_direct_descriptor_creates_its_file(three, flags):
    writer, reader, _ = three.nodes
    with Ring() as ring:
        for name in (f"f{i}" for i in range(ROUNDS)):
            ring.open_and_close_direct(writer.path(name), os.O_WRONLY | os.O_CREAT | flags)
            assert writer.read(name) == ""
            eventually("the creation", lambda: os.path.exists(reader.path(name)))


@pytest.mark.long
def test_fsync_of_its_directory_makes_it_durable(node):
    with pytest.raises(OSError), open(node.path("f"), "wb"):  # its close fails
        with opened(node.mount, os.O_RDONLY) as directory:
            os.fsync(directory)
        node.kill()
    node.restart()
    assert node.read("f") == ""


def test_a_creation_that_has_timed_out_is_repeated(node):
    """The file has been shown, so it must come to exist, though its creator never writes or closes."""
    def control(word):  # src/fuse/ops/test_control.h
        os.getxattr(node.path(".status"), f"trusted.raftfs.{word}")

    def is_committed():
        control("deadline")
        return node.status()["applied_index"] != before and node.status()["keys"] == "1"

    before = node.status()["applied_index"]
    control("lose")
    with open(node.path("f"), "wb") as f:
        eventually("the second commit", is_committed)
        f.write(b"v")
    assert node.read("f") == "v"


def test_an_empty_value_waits_for_the_rewrite_of_another_node(cluster):
    cluster.start(2)
    node, other = cluster.nodes
    for each in cluster.nodes:
        each.wait_level()
    other.write("f", "old")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with open(other.path("f"), "wb", buffering=0) as rewrite:
            rewrite.write(b"first half, ")
            emptying = enqueue(node, lambda: pool.submit(node.write, "f", ""))
            rewrite.write(b"second half")
        emptying.result()
    assert node.read("f") == other.read("f") == ""
