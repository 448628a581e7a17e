# SPDX-License-Identifier: MIT
"""Members compare their real time, and each names the one whose clock is wrong."""
import json
import re
import subprocess

import pytest

from cluster import readable
from commands import CTL, ctl, ctl_json
from faults import WrongClock

DAY_S = 86400


def wait_health(nodes, start):
    for node in nodes:
        node.wait(start, lambda s: s["health"].startswith(start))


def test_every_node_names_the_member_whose_clock_is_behind(cluster):
    one, _, wrong = (cluster.add() for _ in range(3))
    WrongClock(wrong).set(-3 * DAY_S)
    cluster.start_all()
    wait_health(cluster.nodes, f"wrong clock: node3 at {wrong.address} is 3 days behind most members")
    for node in one, wrong:
        members = ctl_json(node.mount, "members")
        assert [m["clock"] for m in members] == ["ok", "ok", "behind"]
        assert members[2]["clock_offset_ms"] == pytest.approx(-3 * DAY_S * 1000, abs=1000)
        (offset,) = re.findall(r'clock_offset_seconds\{.*member="node3"\} (\S+)', node.read(".raft/metrics"))
        assert float(offset) == pytest.approx(-3 * DAY_S, abs=1)
    table = ctl(one, "status", status=None)
    assert table.returncode == 5
    assert re.search(r"\nThe clock of node3 is 259\d+\.\d s behind\.\n$", table.stdout)

    wrong.kill()
    wait_health([one], f"node3 at {wrong.address} cannot be reached")
    last = ctl_json(one.mount, "members")[2]
    assert (last["clock"], last["clock_offset_ms"]) == (None, None)


@pytest.mark.long
def test_a_clock_jumps_and_is_corrected_in_an_idle_cluster_of_two(cluster):
    one, two = cluster.add(), cluster.add()
    clock = WrongClock(two)
    cluster.start_all()
    one.wait_level()
    one.wait("the first comparison", lambda s: "clock=ok" in s["replica.node2"])
    clock.set(3 * DAY_S)
    wait_health([one], f"clocks differ: node2 at {two.address} is 3 days ahead of this node")
    wait_health([two], f"clocks differ: node1 at {one.address} is 3 days behind this node")
    one.hear("warning: clocks differ: node2")
    clock.set(0)
    wait_health(cluster.nodes, "ok")


@pytest.mark.long
def test_watch_prints_a_change_of_health_alone(cluster):
    """No role, term or member changes, and nothing else reads the watched node's .status."""
    one, two = cluster.add(), cluster.add()
    clock = WrongClock(two)
    cluster.start_all()
    one.wait_level()
    one.wait("the first comparison", lambda s: "clock=ok" in s["replica.node2"])
    with subprocess.Popen([CTL, "-m", one.mount, "-o", "json", "watch"], stdout=subprocess.PIPE,
                          bufsize=0) as watch:
        def hear(start):
            while True:
                assert readable(watch.stdout), f"watch does not print {start!r}"
                if json.loads(watch.stdout.readline())["health"].startswith(start):
                    return
        try:
            hear("ok")
            clock.set(3 * DAY_S)
            hear("clocks differ")
            clock.set(0)
            hear("ok")
        finally:
            watch.kill()
