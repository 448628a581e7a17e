# SPDX-License-Identifier: MIT
"""A session without a TTL ends with its node, and with nothing less."""
import contextlib
import json
import os
import re

import pytest

from clients import Fleet
from cluster import run
from commands import ctl_ok
from transactions import commit, write_text
from web import Server, receive, send, until

SHORT_LEASE = "-o", "lock_lease=3,timeout=30"


def create(server, **fields):
    body = json.dumps({"LockDelay": 0, **fields})
    made = until("a session", lambda: server.session("create", body=body), lambda reply: reply.status == 200)
    return made.json["ID"]


def sessions(server):
    listing = until("a list", lambda: server.session("list"), lambda reply: reply.status == 200)
    return {session["ID"] for session in listing.json}


def outwait_lease(server):
    """A TTL of 3 s lasts for twice the lease."""
    clock = create(server, TTL="3s")
    until("its end", lambda: clock not in sessions(server))


def test_it_ends_when_its_node_is_silent_unless_it_has_no_checks(cluster, serve):
    cluster.start(3, SHORT_LEASE)
    lost, follower = cluster.others(cluster.leader())
    first, second = serve(lost.mount), serve(follower.mount)
    ending = [create(first), create(first, Checks=["serfHealth"]), create(second, Node=lost.name)]
    lasting = {create(first, Checks=[]), create(first, NodeChecks=None), create(first, TTL="1h"),
               create(first, Node=follower.name), create(second)}
    assert second.session(f"info/{ending[0]}").json[0]["NodeChecks"] == ["serfHealth"]
    assert first.put(f"lock?acquire={ending[0]}").json
    standby = send(second, "lock", second.get("lock").consul_index)
    second.wait_blocked(1)
    lost.kill()
    assert "Session" not in receive(standby).json[0]
    until("the end of the others", lambda: sessions(second) == lasting)


@pytest.mark.long
def test_it_outlives_its_server_and_a_cut_between_followers_but_not_a_removal(cluster, serve):
    cluster.add_namespaces(3)
    cluster.start_all(SHORT_LEASE)
    leader = cluster.leader()
    own, other = cluster.others(leader)
    first, observers = serve(own.mount), [serve(other.mount), serve(leader.mount)]
    session = create(first)
    assert first.put(f"lock?acquire={session}").json
    first.stop()
    for node in own, other:
        run("ip", "link", "set", node.outside, "type", "bridge_slave", "isolated", "on")
    until("the cut", lambda: "up=no" in other.status()[f"replica.{own.name}"])
    outwait_lease(observers[0])
    assert [server.holder("lock") for server in observers] == [session, session]
    for server in observers:
        server.stop()
    own.stop()
    ctl_ok(leader, "members", "remove", own.name, "--yes")
    assert serve(leader.mount).holder("lock") is None


@pytest.mark.long
def test_it_outlives_a_restart_of_its_node_but_not_a_reboot(node, server):
    restarted, rebooted = create(server), create(server)
    info = json.loads(node.read(f".#sessions/{rebooted}/info"))
    info["node"]["boot"] = "another"
    node.write(f".#sessions/{rebooted}/info", json.dumps(info))
    assert sessions(server) == {restarted, rebooted}  # as from a container with a boot ID of its own
    node.kill()
    node.restart()
    until("its end", lambda: sessions(server) == {restarted})


@pytest.mark.long
def test_on_a_client_it_lasts_while_a_server_runs_there(top):
    with contextlib.closing(Fleet(top)) as fleet:
        fleet.start(1, SHORT_LEASE)
        client = fleet.client(fleet.volume("web", "rw"))
        with Server(top, fleet.nodes[0].mount, ("-sessions", "web")) as outside:
            with Server(top, client.mount) as inside:
                session = create(inside)
                assert inside.session(f"info/{session}").json[0]["TTL"] == ""
            with Server(top, client.mount):
                outwait_lease(outside)
                assert sessions(outside) == {session}
            until("its end", lambda: not sessions(outside))


@pytest.mark.long
def test_a_client_renews_many_in_one_commit(top):
    def commits():
        """Of one moment: on a busy host, reading the files one by one outlasts several renewals."""
        text = commit(client.mount, *(f"get .#sessions/{session}/alive" for session in made)).text
        revisions = re.findall(r"^value \S+ (\d+)", text, re.MULTILINE)
        return {int(number) // 1000 for number in revisions} if len(revisions) == len(made) else set()

    with contextlib.closing(Fleet(top)) as fleet:
        fleet.start(1)
        client = fleet.client(fleet.volume("web", "rw"))
        with Server(top, client.mount) as server:
            made = {create(server) for _ in range(260)}  # more than fit in one
            until("their renewal", commits, lambda indexes: len(indexes) == 2)
            assert sessions(server) == made


@pytest.mark.long
def test_a_client_goes_on_renewing_after_its_user_had_too_many_requests(top):
    user = 65534
    os.chmod(top, 0o755)
    with contextlib.closing(Fleet(top)) as fleet:
        fleet.start(1, SHORT_LEASE)
        client = fleet.client(fleet.volume("web", "rw"))
        os.chown(client.mount, user, -1)
        with Server(top, client.mount, user=user) as server:
            made = [create(server, Name="x" * 3500) for _ in range(4)]  # no small result any more
            alive = client.path(f".#sessions/{made[0]}/alive")
            with contextlib.ExitStack() as stack:
                os.seteuid(user)
                stack.callback(os.seteuid, 0)
                for _ in range(64):  # all of that user's allowance
                    fd = os.open(client.path(".raft/txn"), os.O_RDWR)
                    stack.callback(os.close, fd)
                    assert write_text(fd, f"put k {'x' * (1024 * 1024 - 100)}\n") is None
                until("a missed renewal", lambda: not os.path.exists(alive))
            until("the next one", lambda: os.path.exists(alive))
