# SPDX-License-Identifier: MIT
"""Content that the last release has stored moves to the table of this one (store/tables/body.h)."""
import contextlib
import os
import sqlite3
import time

import pytest

from cluster import PATIENCE_S, RAFTFS, until_done
from released import V0_1_LEVEL_0, released
from snapshots import OFTEN, fill

pytestmark = pytest.mark.release

MIB = 1024 * 1024


@pytest.fixture(scope="module")
def old():
    return released(V0_1_LEVEL_0)


def value(i):
    return f"{i:08}" * (MIB // 8)


def is_moved(node):
    with contextlib.closing(sqlite3.connect(f"file:{node.data}/store.db?mode=ro", uri=True)) as db:
        tables = dict(db.execute("SELECT name, sql FROM sqlite_schema"))
    return "body_before" not in tables and "WITHOUT ROWID" not in tables["body"]


def test_it_moves_while_it_is_served(cluster, old):
    """And whenever the node is killed meanwhile."""
    node = cluster.add()
    node.program = old
    node.start()
    values = {f"k{i}": value(i) for i in range(40)}
    for key, text in values.items():
        node.write(key, text)
    node.stop()
    assert not is_moved(node)
    node.program = RAFTFS
    node.start()
    for i in range(5):
        key = f"k{7 * i}"
        with open(node.path(key), "r+b", buffering=0) as f:
            f.seek(MIB // 2)
            f.write(b"new")
        values[key] = values[key][:MIB // 2] + "new" + values[key][MIB // 2 + 3:]
        os.unlink(node.path(f"k{7 * i + 1}"))
        del values[f"k{7 * i + 1}"]
        node.kill()
        node.restart()
    end = time.monotonic() + PATIENCE_S
    while True:
        for key, text in values.items():
            assert node.read(key) == text
        node.stop()
        if is_moved(node):
            break
        assert time.monotonic() < end
        node.restart()
    node.restart()
    assert {key: node.read(key) for key in values} == values


def test_the_last_release_goes_on_with_the_new_table(cluster, old):
    """It gets one by a snapshot, reads, changes and cuts what is in it."""
    for _ in range(2):
        cluster.add().program = old
    cluster.start_all(OFTEN)
    new = cluster.nodes[0]
    new.stop()
    new.program = RAFTFS
    new.start(options=OFTEN)
    until_done(lambda: new.write(".leader", new.name))
    for i in range(4):
        new.write(f"large{i}", value(i))
    fill(new)
    late = cluster.add()
    late.program = old
    late.start(join=new.address)
    late.hear("is installed")
    cluster.wait_whole()
    assert late.read("large1") == value(1)
    with open(late.path("large1"), "r+b", buffering=0) as f:
        f.seek(MIB // 2)
        f.write(b"new")
    os.truncate(late.path("large2"), MIB // 3)
    os.unlink(late.path("large3"))
    for node in cluster.nodes:
        assert node.read("large1")[MIB // 2 - 1:][:5] == "1new0"
        assert node.read("large2") == value(2)[:MIB // 3]
    cluster.wait_equal()
