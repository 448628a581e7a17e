# SPDX-License-Identifier: MIT
"""The session of a node that is no longer a member ends, and so does what only it could use."""
import contextlib
import fcntl
import os
import shutil
import sqlite3

import pytest

from cluster import close_of_gone
from corruption import scrub
from snapshots import files


def count_rows(node, *tables):
    os.listdir(node.mount)  # a snapshot holds only what its node has applied, and a read waits for that
    node.write(".raft/snapshot", "now")
    newest = max(files(node), key=lambda name: int(name[:-3].split("-")[1]))
    uri = f"file:{node.data}/snapshots/{newest}?immutable=1"
    with contextlib.closing(sqlite3.connect(uri, uri=True)) as db:
        return [db.execute(f"SELECT count(*) FROM {table}").fetchone()[0] for table in tables]


@pytest.mark.parametrize("how", ["removed", "wiped"])
def test_its_session_ends(three, how):
    leader = three.leader()
    gone, other = three.others(leader)
    leader.wait_level()
    other.write("lock", "")
    leader.write("key", "")
    (inodes,) = count_rows(leader, "inode")
    tmpfile = os.open(gone.mount, os.O_TMPFILE | os.O_RDWR)
    os.write(tmpfile, b"x" * 100000)
    locked = os.open(gone.path("lock"), os.O_RDWR)
    if how == "removed":
        fcntl.flock(locked, fcntl.LOCK_EX)
    assert count_rows(leader, "inode", "session") == [inodes + 1, 3]
    gone.kill()
    close_of_gone(tmpfile)
    close_of_gone(locked)
    if how == "wiped":
        shutil.rmtree(gone.data)
        gone.start(join=leader.address)
        gone.write("key", "")
        leader.wait_quorum(3)
        three.wait_equal()
    else:
        os.unlink(leader.path(f".raft/members/{gone.name}"))
        with open(other.path("lock")) as f:
            with pytest.raises(BlockingIOError):  # its holder may rely on the lease
                fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
            assert count_rows(leader, "inode", "session") == [inodes, 2]
            fcntl.flock(f, fcntl.LOCK_EX)
    assert count_rows(leader, "inode", "session") == [inodes, 3 if how == "wiped" else 2]
    assert count_rows(leader, "lease WHERE session NOT IN (SELECT id FROM session)") == [0]
    scrub(leader)
