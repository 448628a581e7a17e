# SPDX-License-Identifier: MIT
"""A file that open(2) has created exists, though its creation waits for the first write."""
import errno
import os

import pytest

from async_io import Ring, has_io_uring
from locking import opened
from restarts import eventually
from transactions import commit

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
    cluster.nodes[0].wait_feature("transactions")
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
    script = """for ((i = 0; i < 200; i++)); do
                    mkdir d$i
                    printf 'delete d%s\\ncommit' $i > .raft/txn &
                    if : > d$i/f; then wait; test -e d$i/f || exit 1; else wait; fi
                done"""
    assert node.shell(script).returncode == 0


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
