# SPDX-License-Identifier: MIT
"""Servers are upgraded one at a time, so a released raftfs-http and this one share keys and sessions."""
import os

import pytest

from cluster import PATIENCE_S, run
from commands import ctl_ok
from released import HTTP_PROGRAM, PREVIOUS, released
from stored import describe_consul, fill_consul
from web import Server, until

pytestmark = pytest.mark.long


def test_each_server_takes_over_what_the_other_has_written(cluster):
    cluster.start(1, ["-o", f"timeout={PATIENCE_S}"])
    (node,) = cluster.nodes
    node.wait_level()
    with Server(cluster.top, node.mount, program=released(PREVIOUS, HTTP_PROGRAM)) as old, \
            Server(cluster.top, node.mount) as new:
        for writer, other in (old, new), (new, old):
            answers = fill_consul(writer)
            assert describe_consul(other) == answers
            successor = other.new_session()
            assert other.put(f"app/locks/prefix?acquire={successor}").json is False
            assert other.session(f"destroy/{answers['sessions']['lasting']['ID']}").json is True
            assert other.put(f"app/locks/prefix?acquire={successor}").json is True
            assert writer.holder("app/locks/prefix") == successor
            assert other.delete("app?recurse").json is True
            for session in writer.session("list").json:
                assert other.session(f"destroy/{session['ID']}").json is True
            assert os.listdir(node.mount) == [".#sessions"] and writer.session("list").json == []


def test_a_released_server_takes_a_key_that_was_freed_in_a_full_volume(cluster):
    cluster.start(1, ["-o", f"timeout={PATIENCE_S}"])
    (node,) = cluster.nodes
    node.wait_level()
    ctl_ok(node, "volume", "create", "app")
    with Server(cluster.top, node.mount, program=released(PREVIOUS, HTTP_PROGRAM)) as old, \
            Server(cluster.top, node.mount) as new:
        session = old.new_session()
        assert old.put(f"app/lock?acquire={session}", b"value").json is True
        ctl_ok(node, "volume", "set", "app", "--quota", "1")
        for turn, server in enumerate([old, new, old], 2):
            assert new.session(f"destroy/{session}").json is True and old.holder("app/lock") is None
            session = server.new_session()
            assert server.put(f"app/lock?acquire={session}", b"value").json is True
            assert old.get("app/lock").json == new.get("app/lock").json
            assert (old.holder("app/lock"), old.get("app/lock").json[0]["LockIndex"]) == (session, turn)


def test_a_released_servers_sessions_have_no_check_and_its_directories_are_pruned(cluster):
    cluster.start(3, ["-o", f"lock_lease=3,timeout={PATIENCE_S}"])
    for node in cluster.nodes:
        node.wait_level()
    kept = cluster.leader()
    lost = cluster.others(kept)[0]
    run("setfacl", "-m", "d:u:12:rx", kept.mount)
    with Server(cluster.top, lost.mount, program=released(PREVIOUS, HTTP_PROGRAM)) as old, \
            Server(cluster.top, lost.mount) as new, Server(cluster.top, kept.mount) as survivor:
        assert old.put("a/b/key").json and new.delete("a/b/key").json and os.listdir(kept.mount) == []
        lasting, checked = old.new_session(), new.new_session()
        assert old.put(f"checked?acquire={checked}").json and new.put(f"lasting?acquire={lasting}").json
        assert old.session(f"renew/{checked}").status == 200
        lost.kill()
        until("the end of the new session", lambda: survivor.holder("checked") is None)
        assert survivor.holder("lasting") == lasting
