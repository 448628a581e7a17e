# SPDX-License-Identifier: MIT
"""Content in the table of store format 3 moves to today's (store/tables/body.h)."""
import contextlib
import os
import sqlite3
import time

import pytest

from cluster import PATIENCE_S
from released import V0_1_LEVEL_0
from stored import extract, old_content

MIB = 1024 * 1024


def is_moved(node):
    with contextlib.closing(sqlite3.connect(f"file:{node.data}/store.db?mode=ro", uri=True)) as db:
        tables = dict(db.execute("SELECT name, sql FROM sqlite_schema"))
    return "body_before" not in tables and "WITHOUT ROWID" not in tables["body"]


@pytest.mark.long
def test_it_moves_while_it_is_served(cluster):
    """And whenever the node is killed meanwhile."""
    node = cluster.add()
    extract(f"{V0_1_LEVEL_0}-content", cluster.top)
    node.data, values = f"{cluster.top}/data", old_content()
    assert not is_moved(node)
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
