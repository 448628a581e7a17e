# SPDX-License-Identifier: MIT
import pytest

from network import isolated
from web import Server


@pytest.fixture
def own_network():
    """
    For a test with a browser, before its other fixtures. Whenever an interface changes, as those of other
    tests do, Chromium fails the requests that are connecting (ERR_NETWORK_CHANGED), even on loopback.
    """
    with isolated():
        yield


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
