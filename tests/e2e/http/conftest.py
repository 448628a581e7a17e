# SPDX-License-Identifier: MIT
import pytest

from web import Server


@pytest.fixture
def serve(top, cluster):
    """serve(mount, ...) starts a raftfs-http, which ends before the cluster does."""
    started = []

    def start(mount, **settings):
        started.append(Server(top, mount, **settings))
        started[-1].start()
        return started[-1]

    yield start
    for node in cluster.nodes:
        if node.process:
            node.resume()
    for server in started:
        if server.process:
            server.stop()


@pytest.fixture
def node(cluster):
    cluster.start(1, ("-o", "timeout=30"))
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


@pytest.fixture
def server(serve, node):
    return serve(node.mount)
