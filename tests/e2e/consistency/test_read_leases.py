# SPDX-License-Identifier: MIT
"""Follower read leases on real nodes. Exact round trips are asserted in tests/sim/sim_links.c."""
import os
import re
import threading

import pytest

from waiting import eventually

ROUND_TRIP_MS = 10
PATH = "a/b/c/file"
LOOKUPS = PATH.count("/") + 1


def read_requests(node):
    return int(re.search(r"^raftfs_read_requests_total\S* (\d+)$", node.read(".raft/metrics"), re.M)[1])


def start(cluster, links, follower_options=()):
    """Returns the leader and a follower."""
    links(3, ROUND_TRIP_MS)
    cluster.nodes[2].own_options += follower_options
    cluster.start_all()
    leader, follower = cluster.nodes[0], cluster.nodes[2]
    follower.wait_level()
    os.makedirs(leader.path(os.path.dirname(PATH)))
    leader.write(PATH, "0")
    return leader, follower


def requests_for_reads(node, count):
    before = read_requests(node)
    for _ in range(count):
        assert node.read(PATH) == "0"
    return read_requests(node) - before


def test_a_follower_reads_without_asking(cluster, links):
    """
    Without a lease every lookup asks. A busy machine may have none for seconds: grants arrive expired,
    and one late acknowledgement bars the follower for a while. So this counts only the reads with one.
    """
    _, follower = start(cluster, links)
    for _ in range(100):
        eventually("ten reads under a lease", lambda: requests_for_reads(follower, 10), lambda n: n == 0)


def test_with_lease_off_every_read_asks(cluster, links):
    _, follower = start(cluster, links, ["-o", "lease=off"])
    assert requests_for_reads(follower, 10) >= 10 * LOOKUPS


@pytest.mark.long
def test_a_holder_sees_a_write_before_the_commit_notification(cluster, links):
    leader, follower = start(cluster, links)
    for i in range(1, 50):
        leader.write(PATH, str(i))
        assert follower.read(PATH) == str(i)


def test_a_stopped_holder_blocks_no_write_and_reads_nothing_stale(cluster, links):
    """The read waits in the kernel while the daemon is stopped, beside the leader's messages."""
    leader, follower = start(cluster, links)
    while requests_for_reads(follower, 1) > 0:
        pass
    follower.pause()
    leader.write(PATH, "new")
    seen = []
    reader = threading.Thread(target=lambda: seen.append(follower.read(PATH)))
    reader.start()
    follower.resume()
    reader.join()
    assert seen == ["new"]
