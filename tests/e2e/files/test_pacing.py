# SPDX-License-Identifier: MIT
"""A large write pauses for the small changes that have waited behind it, but not within a rewrite."""
import concurrent.futures
import os
import re
import time

import pytest

from cluster import PATIENCE_S
from threads import stopped_thread
from waiting import eventually

FLIGHT_S = 0.8


def flush_s(node):
    """The time for which the daemon has had FLUSH requests."""
    return sum(map(float, re.findall(r'fuse_duration_seconds_sum\{.*operation="flush"\} (\S+)',
                                     node.read(".raft/metrics"))))


@pytest.mark.long
def test_a_rewrite_pauses_at_its_close(cluster):
    """A pause between its writes would use up the time in which readers wait for the whole value."""
    def pauses_at_close():
        with open(node.path("small"), "ab", buffering=0) as small, \
                concurrent.futures.ThreadPoolExecutor(2) as threads:
            large = os.open(node.path("large"), os.O_WRONLY | os.O_TRUNC)
            with stopped_thread(node, "log-writer"):
                writes = [threads.submit(os.write, large, bytes(256 * 1024))]
                time.sleep(FLIGHT_S / 2)
                writes.append(threads.submit(small.write, b"x"))
                time.sleep(FLIGHT_S / 2)
            writes[0].result()
            before_s = flush_s(node)
            os.close(large)
            writes[1].result()
            return flush_s(node) - before_s >= FLIGHT_S / 4

    cluster.start(1, ["-o", f"timeout={PATIENCE_S}"])
    (node,) = cluster.nodes
    node.wait_level()
    node.write("large", "old")
    node.write("small", "old")
    eventually("a pause at close", pauses_at_close)  # the debt lapses if this process is slow
