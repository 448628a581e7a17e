# SPDX-License-Identifier: MIT
"""A member that has never caught up shows no tree, also to readers that accept a stale one."""
import errno
import os

import pytest

from cluster import until_done
from commands import fails_with
from transactions import attempt


@pytest.mark.each_parameter
@pytest.mark.parametrize("consistency, tree", [("local", "."), ("linearizable", ".raft/local")])
def test_local_reads_fail_until_it_has_caught_up_once(cluster, consistency, tree):
    cluster.start(1)
    (founder,) = cluster.nodes
    founder.write("key", "value")
    founder.pause()
    new = cluster.add()
    new.start(join=founder.address, options=["-o", f"consistency={consistency},timeout=1"])
    fails_with(errno.ETIMEDOUT, os.listdir, new.path(tree))
    fails_with(errno.ETIMEDOUT, os.stat, new.path(f"{tree}/key"))
    assert attempt(new.mount, "stale", "get key").error == "ETIMEDOUT"
    assert new.status()["quorum"].startswith("no")

    founder.resume()
    assert until_done(lambda: new.read(f"{tree}/key")) == "value"
    cluster.wait_whole()
    new.stop()
    founder.kill()
    new.restart()
    assert new.read(f"{tree}/key") == "value"
    assert attempt(new.mount, "stale", "get key").values() == {"key": b"value"}
