# SPDX-License-Identifier: MIT
"""Slow and idle links between nodes. The tests count bytes, not seconds."""
import os
import subprocess

import pytest

MEGABYTE = 1000 * 1000
MOST_OVERHEAD = 1.3
PATIENT = ["-o", "timeout=60"]  # on a busy machine the link is slower than its rate


def write_large(node, count):
    values = {f"large{i}": os.urandom(MEGABYTE // 2).hex() for i in range(count)}
    for key, value in values.items():
        node.write(key, value)
    return values


def test_a_slow_link_carries_each_byte_once(cluster, links):
    link = links(3, round_trip_ms=2, rate=MEGABYTE)
    cluster.start_all(PATIENT)
    leader = cluster.leader()
    before = link.bytes_sent()
    values = write_large(leader, 2)
    leader.write("small", "value")
    cluster.wait_equal()
    needed = 2 * 2 * MEGABYTE
    assert needed < link.bytes_sent() - before <= MOST_OVERHEAD * needed
    for node in cluster.nodes:
        assert {key: node.read(key) for key in values} == values


@pytest.mark.long
def test_catching_up_from_the_disk_carries_each_byte_once(cluster, links):
    """A restarted leader has no entries in memory and knows none of their sizes."""
    link = links(3, round_trip_ms=2, rate=2 * MEGABYTE)
    cluster.start_all(PATIENT)
    behind = cluster.others(cluster.leader())[0]
    behind.stop()
    write_large(cluster.leader(), 3)
    for node in cluster.others(behind):
        node.stop()
        node.restart()
    for node in cluster.others(behind):
        node.write("small", "value")
    before = link.bytes_sent()
    behind.restart()
    cluster.wait_equal()
    assert 3 * MEGABYTE < link.bytes_sent() - before <= MOST_OVERHEAD * 3 * MEGABYTE


def connections_with_keepalive(node):
    """A connection shows another timer while it has unacknowledged data."""
    lines = subprocess.run(["ss", "-Htnop", "state", "established"], check=True, text=True,
                           capture_output=True).stdout.splitlines()
    return {tuple(line.split()[2:4]) for line in lines
            if f"pid={node.process.pid}," in line and "timer:(keepalive," in line}


def test_every_connection_has_keepalive(three):
    for node in three.nodes:
        seen = set()

        def all_seen(_, node=node, seen=seen):
            seen.update(connections_with_keepalive(node))
            return len(seen) >= 8  # two peers, two lanes, dialled and accepted

        node.wait("keepalive on all connections", all_seen)
