# SPDX-License-Identifier: MIT
import contextlib
import os
import signal
import subprocess

import pytest

from cluster import close_of_gone

# No call may fail and no lock may expire, however slow the machine is.
CALM = ["-o", "timeout=30,lock_lease=60"]


@pytest.fixture
def lone(cluster):
    cluster.start(1, CALM)
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


@pytest.fixture
def pair(cluster):
    """The leader of three nodes, and another one."""
    cluster.start(3, CALM)
    for node in cluster.nodes:
        node.wait_level()
    leader = cluster.leader()
    return leader, cluster.others(leader)[0]


class Held(contextlib.ExitStack):
    """Descriptors and processes that last until the end of the test."""

    def open(self, path, flags=os.O_RDONLY):
        fd = os.open(path, flags, 0o666)
        self.callback(close_of_gone, fd)
        return fd

    def start(self, *argv, **options):
        process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                   start_new_session=True, **options)
        self.callback(self.kill, process)
        return process

    @staticmethod
    def kill(process):
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.communicate()


@pytest.fixture
def held(cluster):
    with Held() as stack:
        yield stack
