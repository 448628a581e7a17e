# SPDX-License-Identifier: MIT
"""A file that open(2) has created exists, on all nodes and before its first write."""
import concurrent.futures
import errno
import os

import pytest

from commands import fails_with
from locking import enqueue, opened
from truncations import EMPTYING


@pytest.mark.each_parameter
@pytest.mark.parametrize("flags", [EMPTYING, os.O_WRONLY | os.O_CREAT | os.O_APPEND], ids=["value", "log"])
def test_another_node_finds_it(cluster, flags):
    cluster.start(2)
    node, other = cluster.nodes
    os.mkdir(node.path("d"))
    with opened(node.path("d/f"), flags):
        fails_with(errno.EEXIST, os.open, other.path("d/f"), os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        fails_with(errno.ENOTEMPTY, os.rmdir, other.path("d"))


def test_an_empty_value_waits_for_the_rewrite_of_another_node(cluster):
    cluster.start(2)
    node, other = cluster.nodes
    for each in cluster.nodes:
        each.wait_level()
    other.write("f", "old")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with open(other.path("f"), "wb", buffering=0) as rewrite:
            rewrite.write(b"first half, ")
            emptying = enqueue(node, lambda: pool.submit(node.write, "f", ""))
            rewrite.write(b"second half")
        emptying.result()
    assert node.read("f") == other.read("f") == ""
