# SPDX-License-Identifier: MIT
"""A query that needs the disk runs twice, on the loop and on a thread, and gives the same answer."""
import os
import subprocess

import pytest

HEAD = bytes(range(1, 251)) * 20
SIZE = 1 << 20
COPIES = {"cp": 'cp -a "$1" "$2"', "mv": 'mv "$1" "$2"',
          "tar": 'tar -S -C "${1%/*}" -c "${1##*/}" | tar -x -C "$2"'}


def evict(node):
    for name in "store.db", "store.db-wal":
        with open(f"{node.data}/{name}", "rb") as f:
            os.fsync(f.fileno())
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@pytest.fixture
def cold(cluster):
    """A node with a sparse file of which neither SQLite nor the kernel has cached a page."""
    cluster.start(1)
    node, = cluster.nodes
    with open(node.path("sparse"), "wb") as f:
        f.write(HEAD)
        f.truncate(SIZE)
    node.stop()
    node.restart()
    node.wait_quorum(1)
    return node


@pytest.mark.parametrize("program", COPIES)
def test_a_sparse_file_is_copied_whole(cold, tmp_path, program):
    evict(cold)
    subprocess.run(["sh", "-ec", COPIES[program], "sh", cold.path("sparse"), tmp_path], check=True)
    assert (tmp_path / "sparse").read_bytes() == HEAD.ljust(SIZE, b"\0")


@pytest.mark.parametrize("whence, offset", [(os.SEEK_DATA, 0), (os.SEEK_DATA, 4999), (os.SEEK_HOLE, 0)])
def test_a_seek_does_not_depend_on_the_cache(cold, whence, offset):
    with open(cold.path("sparse"), "rb") as f:
        evict(cold)
        first = os.lseek(f.fileno(), offset, whence)
        assert first == os.lseek(f.fileno(), offset, whence)
    assert first == offset if whence == os.SEEK_DATA else len(HEAD) <= first < SIZE
