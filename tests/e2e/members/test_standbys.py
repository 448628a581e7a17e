# SPDX-License-Identifier: MIT
"""-o voters=N: further members are standbys, and take the votes of silent voters."""
import pytest

from cluster import RAFTFS, write_until_done
from commands import ctl
from same_options import swap_soon, voters, wait_health, wait_voters
from web import Server


def test_a_standby_takes_the_vote_of_a_dead_voter(cluster):
    a, b, c, d = nodes = [cluster.add() for _ in range(4)]
    for node in nodes:
        swap_soon(node)
    a.start()
    for node in (b, c):
        node.start(a.address)
    wait_voters(a, [a, b, c])
    assert "voter_limit" not in a.status()
    d.start(a.address, ["-o", "voters=3"])  # the only node with the option
    write_until_done(d, "k", "v")
    status = d.status()
    assert status["voter_limit"] == "3" and len(voters(status)) <= 3 and status["standbys"] != "-"

    c.kill()
    status = wait_voters(a, [a, b, d])
    assert status["standbys"] == c.name and status["lent_votes"] == f"{c.name}={d.name}"
    promotion = ctl(a, "members", "promote", c.name, status=None)
    assert promotion.returncode == 0
    assert "is a standby" in promotion.stderr and "members demote" in promotion.stderr
    table = ctl(a, "status", status=None).stdout.splitlines()
    assert [line.split()[0] for line in table if "  standby  " in line] == [c.name]
    wait_health(a, f"the standby {c.name} is permanently lost, run: raftfsctl members remove {c.name}")
    ctl(a, "members", "remove", c.name)
    a.wait("health", lambda s: s["health"] == "ok" and s["standbys"] == "-" and "lent_votes" not in s)
    a.kill()
    write_until_done(d, "k", "w")


def start_with_standbys(cluster, count):
    nodes = [cluster.add() for _ in range(3 + count)]
    for node in nodes:
        node.start(nodes[0].address if node is not nodes[0] else None, ["-o", "voters=3"])
        write_until_done(node, "k", node.name)
        wait_voters(nodes[0], nodes[:min(3, nodes.index(node) + 1)])
    return nodes


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("order", ["follower last", "leader last", "together"])
def test_a_voter_whose_stop_would_end_the_quorum_lends_its_vote(cluster, order):
    nodes = start_with_standbys(cluster, 1)
    leader = next(node for node in nodes if node.name == nodes[0].status()["leader"])
    first, other = (node for node in nodes[:3] if node is not leader)
    second, last = (other, leader) if order == "follower last" else (leader, other)
    if order == "together":
        first.process.terminate()
        second.stop()
        assert first.reap() == 0
    else:
        first.stop()
        assert "lent_votes" not in last.status()
        second.stop()
        last.wait("the loan", lambda s: s.get("lent_votes") == f"{second.name}={nodes[3].name}")
    write_until_done(last, "k", "two of four")

    last.stop()
    nodes[3].stop()
    for node in nodes[:3]:
        node.restart()
    write_until_done(first, "k", "the owners alone")


@pytest.mark.release
def test_an_owner_takes_its_vote_back_and_a_restart_in_place_lends_none(cluster, monkeypatch):
    monkeypatch.setenv("RAFTFS_SHRINK", "1")
    monkeypatch.setattr("cluster.next_program", lambda: RAFTFS)
    a, b, c, d = start_with_standbys(cluster, 1)
    c.stop()
    ctl(b, "restart")
    wait_voters(a, [a, b, d])
    a.hear(f"{c.name} is away, and has lent its vote to {d.name}")
    assert not any(f"{b.name} is away" in line for line in a.lines)
    c.restart()
    assert "lent_votes" not in wait_voters(a, [a, b, c])


@pytest.mark.long
def test_the_limit_is_replicated_and_the_last_start_changes_it(cluster, top):
    a, b, c = nodes = [cluster.add() for _ in range(3)]
    a.start(options=["-o", "voters=1"])
    b.start(a.address)
    a.wait("a standby", lambda s: s.get("standbys") == b.name)
    c.start(a.address, ["-nonvoter"])
    write_until_done(c, "k", "v")
    a.stop()
    a.start()
    assert wait_voters(a, [a])["voter_limit"] == "1"

    c.stop()
    c.start(a.address, ["-nonvoter", "-o", "voters=3"])
    assert wait_voters(a, [a, b])["standbys"] == "-"  # the nonvoter stays one

    b.stop()
    b.start(a.address, ["-o", "voters=1"])
    for node in nodes:
        node.wait("the lower limit", lambda s: s.get("voter_limit") == "1")
    c.hear("another node has set -o voters=1, and this one will set 3 again")
    ctl(a, "members", "promote", c.name)
    assert wait_voters(a, [a, b])["standbys"] == c.name
    with Server(top, a.mount) as server:
        server.wait_status("a standby", lambda s: s["node"] and [
            m["name"] for m in s["node"]["members"] if m["role"] == "standby"] == [c.name])
    ctl(a, "members", "demote", c.name)
    assert a.status()["standbys"] == "-"
