# SPDX-License-Identifier: MIT
"""An unlock that fails in an outage is sent again. It must not end a lock that is taken later."""
import errno
import fcntl

import pytest

from cluster import until_done
from commands import fails_with
from locking import is_free, opened, wait_free


@pytest.mark.long
@pytest.mark.parametrize("lock", [fcntl.flock, fcntl.lockf])
def test_a_later_lock_does_not_overtake_it(cluster, lock):
    cluster.start(2, ["-o", "lock_lease=600"])
    node, other = cluster.nodes
    node.wait_level()
    with opened(node.path("f")) as fd:
        lock(fd, fcntl.LOCK_EX)
        other.kill()
        node.wait("the loss of the quorum", lambda s: s["quorum"] == "no 1/2" and s["leader"] == "-")
        lock(fd, fcntl.LOCK_UN)
        fails_with(errno.EROFS, lock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        other.restart()
        until_done(lambda: lock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB))
        cluster.wait_equal()
        with opened(other.path("f")) as rival:
            assert not is_free(rival, lock)
            lock(fd, fcntl.LOCK_UN)
            wait_free(rival, lock)
