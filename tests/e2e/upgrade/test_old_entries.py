# SPDX-License-Identifier: MIT
"""Log entries of an earlier feature level give the same replica as in the release that appended them."""
import contextlib
import os
import sqlite3

import pytest

from cluster import LEVEL_HIGHEST, PATIENCE_S
from corruption import scrub
from old_logs import EPHEMERAL, unpack
from released import LEVELS, PREVIOUS
from stored import describe
from waiting import eventually

# Until the holder returns, its locks stay as the old entries left them.
OPTIONS = ["-o", f"timeout={PATIENCE_S},lock_lease={10 * PATIENCE_S}"]


def stored_index(node):
    with contextlib.closing(sqlite3.connect(f"file:{node.data}/store.db?mode=ro", uri=True)) as db:
        return db.execute("SELECT applied_index FROM state").fetchone()[0]


def assert_same_fingerprint(*nodes):
    statuses = eventually("the same index", lambda: [node.status() for node in nodes],
                          lambda statuses: len({s["applied_index"] for s in statuses}) == 1)
    assert len({s["fingerprint"] for s in statuses}) == 1


def lasting(tree):
    return {path: shown for path, shown in tree.items() if not path.startswith(EPHEMERAL)}


@pytest.mark.parametrize("level", reversed(range(LEVEL_HIGHEST)))
def test_lagging_stores_catch_up_by_the_old_rules(cluster, level):
    expected = unpack(level, cluster)
    applied, behind, holder = cluster.nodes
    assert stored_index(behind) < stored_index(holder) < stored_index(applied)
    for node in cluster.nodes:  # it is checked below: a planted bug must fail the test, not its teardown
        node.never_said.remove("different trees")
    for node in applied, behind:
        node.start(options=OPTIONS)
    for node in applied, behind:
        node.wait("a level that serves", lambda s: int(s["feature_level"]) >= LEVELS[PREVIOUS])
        os.listdir(node.mount)
    assert_same_fingerprint(applied, behind)
    assert describe(behind.mount) == expected

    holder.start(options=OPTIONS)
    holder.wait_level()
    holder.write("key", "today")
    eventually("the end of the ephemeral file", lambda: not os.path.exists(holder.path(f"{EPHEMERAL}/file")))
    assert_same_fingerprint(*cluster.nodes)
    assert lasting(describe(holder.mount)) | {"key": expected["key"]} == lasting(expected)
    scrub(holder)
    said = "\n".join(line for node in cluster.nodes for line in node.lines)
    assert "different trees" not in said and "is installed" not in said  # a repair would hide a difference
