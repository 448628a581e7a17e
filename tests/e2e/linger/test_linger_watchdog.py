# SPDX-License-Identifier: MIT
"""WATCHDOG_USEC without a service manager."""
import os
import time

import pytest

import costs
from cluster import free_port, until_done
from faults import FaultyDisk
from lingering import LINGER, take_over, wait_keeper
from threads import PTRACE_INTERRUPT, PTRACE_SEIZE, WAIT_ALL, ptrace

LIMIT_S = 6


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("kind", ["member", "client"])
def test_a_hung_loop_ends_the_daemon_and_a_pause_does_not(fleet, kind):
    if kind == "client":
        fleet.start(1)
    node = fleet.add() if kind == "member" else fleet.new_client(fleet.volume("app", "rw"))
    node.environment["WATCHDOG_USEC"] = str(LIMIT_S * 1000000)
    node.start(options=["-o", LINGER])
    node.write("key", "value")
    wait_keeper(node, "own")
    node.pause()
    time.sleep(LIMIT_S + 2)
    node.resume()
    node.wait("health", lambda s: s["health"] == "ok")
    assert node.read("key") == "value"

    loop = int(costs.threads(node, "loop")[0].name)
    ptrace(PTRACE_SEIZE, loop)
    ptrace(PTRACE_INTERRUPT, loop)
    while os.WIFSTOPPED(os.waitpid(loop, WAIT_ALL)[1]):
        pass
    node.hear(f"the event loop has hung for {LIMIT_S} s")
    assert node.reap() == 1
    del node.environment["WATCHDOG_USEC"]
    take_over(node)
    assert node.read("key") == "value"


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("start", ["at a new address", "as a founder"])
def test_a_slow_start_is_no_hang(cluster, start):
    """Both run the event loop for a moment before they open the store."""
    node = cluster.add()
    disk = FaultyDisk(node, "store.db")
    if start == "at a new address":
        node.start()
        node.write("key", "value")
        node.kill()
        node.address = f"127.0.0.1:{free_port()}"
    node.environment["WATCHDOG_USEC"] = str(LIMIT_S * 1000000)
    with disk.stall():
        node.spawn()
        disk.wait_stalled()
        time.sleep(LIMIT_S + 2)
        assert not [line for line in node.lines if "serves" in line], "the start was not slow"
    node.hear("serves")
    until_done(lambda: node.write("key", "other"))
