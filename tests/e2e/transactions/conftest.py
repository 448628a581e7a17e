# SPDX-License-Identifier: MIT
import pytest


@pytest.fixture
def one(cluster):
    cluster.start(1)
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


@pytest.fixture
def three(cluster):
    """With time for elections on a busy machine."""
    cluster.start(3, ("-o", "timeout=30"))
    for node in cluster.nodes:
        node.wait_level()
    return cluster
