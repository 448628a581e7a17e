# SPDX-License-Identifier: MIT
import pytest

from cluster import PATIENCE_S
from lingering import LINGER, Programs


@pytest.fixture
def program(request):
    """program(directory, statements) starts one. Name this fixture after that of the nodes."""
    programs = Programs()
    yield programs
    cluster = request.node.cluster
    programs.close([*cluster.nodes, *getattr(cluster, "clients", [])])


@pytest.fixture
def lone(cluster):
    cluster.start(1, ["-o", f"{LINGER},timeout={PATIENCE_S}"])
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


@pytest.fixture
def start_pair(cluster):
    """The first of the two lingers, and follows. With `needed`, the other has no quorum alone."""
    def start(options=f"timeout={PATIENCE_S}", needed=True, both=()):
        other, node = cluster.add(), cluster.add()
        other.start(options=["-o", f"timeout={PATIENCE_S}", *both])
        node.start(other.address, ["-o", f"{LINGER},{options}", *both])
        if not needed and other.member is other:
            cluster.add().start(other.address)
        cluster.wait_whole()
        node.wait_level()
        return node, other
    return start
