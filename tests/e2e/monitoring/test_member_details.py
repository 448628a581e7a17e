# SPDX-License-Identifier: MIT
"""Any node shows each member's version, key IDs and lag, and calls unknown what it does not know."""
import re

import pytest

from cluster import write_until_done
from commands import ctl, ctl_json
from key_files import new_key, put_keys, set_keys
from released import PREVIOUS, released


def key_ids(node):
    return re.findall(r"[0-9a-f]{16}", node.status()["access"])


def wait_members(node, column, expected):
    def shown():
        return [m[column] for m in ctl_json(node.mount, "members")]
    node.wait(f"{column} {expected}", lambda _: shown() == expected)


def start(cluster, key):
    for node in cluster.nodes:
        node.own_options = put_keys(node, key)
    cluster.start_all()


def test_a_rotation_and_a_failure_seen_from_any_node(cluster):
    old, new = new_key(), new_key()
    one, two, three = (cluster.add() for _ in range(3))
    start(cluster, old)
    before = key_ids(one)
    set_keys(two, old, new)
    write_until_done(one, ".leader", one.name)
    version = one.status()["version"]
    for node in cluster.nodes:
        wait_members(node, "key_ids", [before, key_ids(two), before])
        wait_members(node, "version", [n.status()["version"] for n in cluster.nodes])
        wait_members(node, "lag", [0, 0, 0])
    table = ctl(three, "status", status=None).stdout
    assert re.search(rf"node1 .* yes +\S+ +{re.escape(version)} +{before[0]}\n", table), table
    assert ",".join(key_ids(two)) in table

    three.wait("each member's progress", lambda s: not any(" match=0 " in line for line in s.values()))
    two.kill()
    one.write("key", "that node2 lacks")
    wait_members(three, "lag", [0, None, 0])
    wait_members(three, "key_ids", [before, None, before])
    assert ctl_json(three.mount, "members")[1]["version"] is None
    three.wait("an unknown lag", lambda s: " lag=-1 " in s["member.node2"])
    one.kill()
    three.wait("no quorum", lambda s: s["leader"] == "-" and "up=no" in s["replica.node1"])
    status = ctl_json(three.mount, "status", statuses=[5])
    assert status["leader"] is None and status["restart_error"] is None
    assert [m["lag"] for m in status["members"]] == [None] * 3
    assert [m["match"] for m in status["members"][:2]] == [None] * 2


@pytest.mark.release
def test_beside_a_member_of_the_last_release(cluster):
    old, one, _ = (cluster.add() for _ in range(3))
    old.program = released(PREVIOUS)
    start(cluster, new_key())
    for leader in one, old:
        write_until_done(one, ".leader", leader.name)
        for node in cluster.nodes:
            wait_members(node, "key_ids", [key_ids(one)] * 3)
            wait_members(node, "version", [n.status()["version"] for n in cluster.nodes])
            wait_members(node, "lag", [0, 0, 0])
    old.wait("the others' reports", lambda s: "agrees=yes" in s["replica.node2"])
    assert old.metric("bad_inputs_total") == 0


def test_a_wrong_key_is_named_on_both_sides(cluster):
    key = new_key()
    one, two, three = (cluster.add() for _ in range(3))
    start(cluster, key)
    for wrong in new_key(), "none":
        set_keys(three, wrong)
        for node, start_of_line in (three, "no quorum"), (one, f"node3 at {three.address}"):
            health = node.wait("the cause", lambda s: s["health"].startswith(start_of_line) and
                               "another key" in s["health"])["health"]
            assert "firewall" not in health and "start it" not in health
        set_keys(three, key)
        for node in cluster.nodes:
            node.wait("health", lambda s: s["health"] == "ok")
    set_keys(three, new_key())
    one.wait("the cause", lambda s: "another key" in s["health"])
    three.kill()
    one.wait("the new cause", lambda s: "start it" in s["health"])
