# SPDX-License-Identifier: MIT
"""-o voters=N: further members are standbys, and take the votes of silent voters."""
import pytest

from cluster import run, write_until_done
from commands import CTL
from same_options import swap_soon, voters, wait_health, wait_voters
from web import Server


def ctl(node, *args):
    return run(CTL, "-m", node.mount, *args, check=False)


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
    assert wait_voters(a, [a, b, d])["standbys"] == c.name
    table = ctl(a, "status").stdout.splitlines()
    assert [line.split()[0] for line in table if "  standby  " in line] == [c.name]
    wait_health(a, f"the standby {c.name} is permanently lost, run: raftfsctl members remove {c.name}")
    assert ctl(a, "members", "remove", c.name).returncode == 0
    a.wait("health", lambda s: s["health"] == "ok" and s["standbys"] == "-")
    a.kill()
    write_until_done(d, "k", "w")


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
    assert ctl(a, "members", "promote", c.name).returncode == 0
    assert wait_voters(a, [a, b])["standbys"] == c.name
    with Server(top, a.mount) as server:
        server.wait_status("a standby", lambda s: s["node"] and [
            m["name"] for m in s["node"]["members"] if m["role"] == "standby"] == [c.name])
    assert ctl(a, "members", "demote", c.name).returncode == 0
    assert a.status()["standbys"] == "-"
