# SPDX-License-Identifier: MIT
"""A daemon's failed assertion fails its test, also one that kills and restarts that node anyway."""
import contextlib
import resource
import signal

import pytest

from cluster import Cluster


def log_an_assertion(node):
    with open(f"/proc/{node.process.pid}/fd/2", "w") as log:
        log.write("a.c:1: f: Assertion `false' failed\n")


def abort_silently(node):
    resource.prlimit(node.process.pid, resource.RLIMIT_CORE, (0, 0))
    node.process.send_signal(signal.SIGABRT)
    node.hear("(end of output)")


@pytest.mark.each_parameter
@pytest.mark.parametrize("fail", [log_an_assertion, abort_silently])
def test_an_abort_is_not_forgotten(top, fail):
    cluster = Cluster(top)
    try:
        cluster.start(1)
        (node,) = cluster.nodes
        fail(node)
        with contextlib.suppress(AssertionError):  # as if in a thread that causes faults
            node.kill()
        node.restart()
    finally:
        with pytest.raises(AssertionError, match="node1 has aborted"):
            cluster.close()
