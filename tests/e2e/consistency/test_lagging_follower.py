# SPDX-License-Identifier: MIT
"""Admin requests and commands on a follower act on the changes that have returned on other nodes."""
import concurrent.futures
import contextlib
import os

import pytest

from cluster import PATIENCE_S
from commands import ctl
from costs import MIB, put
from slowness import SlowLink
from threads import stopped_thread

pytestmark = pytest.mark.long
WARNING = "may be stale"


@contextlib.contextmanager
def applying_nothing(follower, leader):
    follower.wait("the leader's state", lambda s: s["applied_index"] == leader.status()["commit_index"])
    with stopped_thread(follower, "apply"):
        put(leader.path("large"), bytes(MIB))  # only that thread applies so much
        yield


def start(cluster, timeout_s):
    leader, follower = cluster.nodes or (cluster.add(), cluster.add())
    leader.start(options=["-o", f"timeout={PATIENCE_S}"])
    follower.start(leader.address, ["-nonvoter", "-o", f"consistency=local,timeout={timeout_s}"])
    follower.hear("is a member now")
    ctl(follower, "wait")
    return leader, follower


def in_snapshot(node):
    top = node.path(".raft/snapshots")
    return set(os.listdir(f"{top}/{max(os.listdir(top))}"))


def test_commands_wait_for_the_backlog(cluster):
    leader, follower = start(cluster, PATIENCE_S)
    leader.write("secret", "value")
    commands = ["log /key", "diff /key", "undo /undone", "forget /gone --dry-run",
                "volume list", "client list"]
    with concurrent.futures.ThreadPoolExecutor(len(commands) + 1) as pool:
        with applying_nothing(follower, leader):
            for key in "key", "undone", "gone":
                for value in "good\n", "bad\n":
                    ctl(leader, "put", key, value)
            ctl(leader, "rm", "secret", "gone")
            ctl(leader, "volume", "create", "apps")
            ctl(leader, "client", "add", "web", "apps", "ro")
            snapshot = pool.submit(follower.write, ".raft/snapshot", "\n")
            running = [pool.submit(ctl, follower, *line.split()) for line in commands]
            assert not concurrent.futures.wait([snapshot, *running], 1).done
        snapshot.result()
        log, diff, _, forget, volumes, clients = (each.result().stdout for each in running)
    assert not any(WARNING in each.result().stderr for each in running)
    assert in_snapshot(follower) & {"secret", "key"} == {"key"}
    assert log.count("key\n") == 2 and "-good\n+bad\n" in diff and "gone" in forget
    assert leader.read("undone") == "good\n"
    assert "apps" in volumes and "web" in clients


def test_without_a_barrier_they_warn_and_use_the_replica(cluster):
    leader, follower = start(cluster, 1)
    leader.write("early", "value")
    with applying_nothing(follower, leader):
        ctl(leader, "volume", "create", "late")
        listed = ctl(follower, "volume", "list")
        assert WARNING in listed.stderr and "late" not in listed.stdout
        assert WARNING not in ctl(follower, "status", status=None).stderr
        follower.write(".raft/snapshot", "\n")
        follower.hear(WARNING)
        assert in_snapshot(follower) & {"early", "late"} == {"early"}
    leader.kill()
    follower.wait("no quorum", lambda s: s["quorum"].startswith("no"))
    for command, text in ("snapshot", "index: "), ("log", "early"):
        done = ctl(follower, command)
        assert text in done.stdout and done.stderr.count(WARNING) == 1


def test_a_log_without_a_quorum_warns_in_the_default_mode(cluster):
    leader, follower = start(cluster, PATIENCE_S)
    leader.write("early", "value")
    follower.stop()
    follower.start(leader.address, ["-nonvoter", "-o", "timeout=1"])
    follower.wait("the leader's state", lambda s: s["applied_index"] == leader.status()["commit_index"])
    assert WARNING not in ctl(leader, "log").stderr
    leader.kill()
    follower.wait("no quorum", lambda s: s["quorum"].startswith("no"))
    done = ctl(follower, "log")
    assert "early" in done.stdout and done.stderr.count(WARNING) == 1


def test_new_members_are_found(cluster):
    cluster.add_namespaces(2)
    link = SlowLink(cluster.nodes[1])
    leader, follower = start(cluster, PATIENCE_S)
    link.set(True)
    for _ in range(32):
        put(leader.path("filler"), os.urandom(64 << 10))
    new = [cluster.add(address=leader.address.replace("8001", port), netns=leader.netns)
           for port in ("8002", "8003")]
    for node in new:
        node.start(leader.address, ["-nonvoter"])
        node.hear("is a member now")
        node.kill()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        removals = [pool.submit(os.unlink, follower.path(f".raft/members/{new[0].name}")),
                    pool.submit(ctl, follower, "members", "remove", new[1].name)]
        concurrent.futures.wait(removals, 1)
        link.set(False)
        for removal in removals:
            removal.result()
    assert sorted(os.listdir(leader.path(".raft/members"))) == [leader.name, follower.name]
