# SPDX-License-Identifier: MIT
"""Releases and feature levels that are too old are refused with advice, and following it loses nothing."""
import os
import shutil
import signal

import pytest

from cluster import PATIENCE_S, RAFTFS, no_quorum, run, write_until_done
from commands import CTL, ctl, fails
from lingering import LINGER, Programs, resume, take_over
from locking import is_free, opened
from released import LEVELS, PREVIOUS, TOO_OLD, V0_6, V0_7, VERSIONS, released
from rereads import undisturbed
from restarts import children, install, proc_text, restart
from waiting import eventually

pytestmark = pytest.mark.long

OLDEST = LEVELS[PREVIOUS]  # the lowest level at which this version serves
CALM = ["-o", f"timeout={PATIENCE_S},lock_lease=60"]
HOLD = ["-o", f"max_level={OLDEST}"]
LOW_HOLD = ["-o", f"max_level={OLDEST - 1}"]
HOLD_REFUSAL = f"this raftfs needs feature level {OLDEST}. Remove the option"


def link(node, program):
    node.program = f"{node.data}.installed"
    install(node.program, program)
    return node


def start_released(cluster, commit, count, options=()):
    for _ in range(count):
        link(cluster.add(), released(commit))
    cluster.start_all([*CALM, *options])
    write_until_done(cluster.nodes[0], "kept", "value")
    return cluster.nodes


def start_as(node, program, options=()):
    if node.process:
        node.stop()
    link(node, program).start(options=[*CALM, *options])


def wait_health(node, *words):
    return node.wait(f"health with {words}", lambda s: all(word in s["health"] for word in words))


def check_whole(cluster):
    """Returns the feature level."""
    cluster.wait_whole()
    for node in cluster.nodes:
        write_until_done(node, node.name, "")
        assert node.read("kept") == "value"
    cluster.wait_equal()
    return int(cluster.nodes[0].status()["feature_level"])


def check_upgraded(cluster):
    for node in cluster.nodes:
        node.wait_level()
    check_whole(cluster)
    ctl(cluster.nodes[0], "verify", "--deep")


# ---- Stopped clusters ----


@pytest.mark.parametrize("commit, options", [
    pytest.param(TOO_OLD, [], id="old release"), pytest.param(PREVIOUS, LOW_HOLD, id="low level"),
    pytest.param(V0_6, [], id=V0_6, marks=pytest.mark.release)])
def test_a_majority_of_a_stopped_cluster_starts_with_this_version(cluster, commit, options):
    *majority, last = start_released(cluster, commit, 3, options)
    for node in cluster.nodes:
        node.stop()
    for node in majority:
        start_as(node, RAFTFS)
    for node in majority:
        write_until_done(node, "key", node.name)
        assert (node.read("kept"), node.status()["feature_level"]) == ("value", str(OLDEST))
    start_as(last, RAFTFS)
    check_upgraded(cluster)
    assert last.read("key") == majority[-1].name


@pytest.mark.parametrize("command", ["--restore", "--recover"])
def test_the_first_start_after_a_repair_raises_a_low_level(cluster, top, command):
    (node,) = start_released(cluster, PREVIOUS, 1, LOW_HOLD)
    backup = [f"{top}/backup.db"] if command == "--restore" else []
    if backup:
        ctl(node, "backup", *backup)
    node.stop()
    if backup:
        shutil.rmtree(node.data)
    run(RAFTFS, command, *backup, "-data", node.data, "-id", node.name, "-addr", node.address)
    start_as(node, RAFTFS, HOLD)
    assert check_whole(cluster) == OLDEST
    start_as(node, released(PREVIOUS))
    check_whole(cluster)


# ---- Members ----


def test_a_running_cluster_is_upgraded_through_the_previous_release(cluster):
    *others, node = start_released(cluster, TOO_OLD, 3)
    start_as(node, RAFTFS)
    wait_health(node, others[0].name, "too old", VERSIONS[PREVIOUS])
    write_until_done(others[0], "meanwhile", "served")
    assert not os.path.exists(node.path(".raft/local/meanwhile"))
    for program in released(PREVIOUS), RAFTFS:
        for member in node, *others:
            start_as(member, program)
            cluster.wait_whole()
    check_upgraded(cluster)
    assert node.read("meanwhile") == "served"


def test_a_member_cannot_go_back_further_than_the_previous_release(cluster):
    """Even if the older one has the cluster's level."""
    first, _, node = start_released(cluster, PREVIOUS, 3)
    for member in cluster.nodes:
        start_as(member, RAFTFS, HOLD)
        cluster.wait_whole()
    start_as(node, released(TOO_OLD))
    node.hear(f"{node.name} runs raftfs {VERSIONS[TOO_OLD]}")
    wait_health(first, node.name, "too old", VERSIONS[PREVIOUS])
    write_until_done(first, "meanwhile", "served")
    start_as(node, released(PREVIOUS))
    assert check_whole(cluster) == OLDEST and node.read("meanwhile") == "served"


def test_an_old_node_cannot_join(cluster):
    first, late = cluster.add(), link(cluster.add(), released(TOO_OLD))
    first.start(options=[*CALM, *HOLD])
    first.write("kept", "value")
    late.spawn(first.address, CALM)
    late.hear("too old")
    late.hear(VERSIONS[PREVIOUS])
    assert late.reap() == 1 and f"member.{late.name}" not in first.status()
    install(late.program, released(PREVIOUS))
    late.restart()
    assert check_whole(cluster) == OLDEST


@pytest.mark.parametrize("commit, options, advice", [
    pytest.param(TOO_OLD, [], f"upgrade all members to {VERSIONS[PREVIOUS]}", id="old release"),
    pytest.param(PREVIOUS, LOW_HOLD, f"needs level {OLDEST}: remove it", id="low level")])
def test_a_new_node_waits_to_join_an_old_cluster(cluster, commit, options, advice):
    (old,) = start_released(cluster, commit, 1, options)
    late = cluster.add()
    late.start(old.address, CALM)
    wait_health(late, "not a member yet", old.name, advice)
    old.write("meanwhile", "served")
    start_as(old, released(PREVIOUS))
    assert check_whole(cluster) == OLDEST and late.read("meanwhile") == "served"


# ---- Low feature levels ----


def test_a_cluster_that_is_held_at_a_low_level_takes_back_a_node_that_tried_this_version(cluster):
    first, _, node = start_released(cluster, PREVIOUS, 3, LOW_HOLD)
    with undisturbed(node, first):
        install(node.program, RAFTFS)
        fails([CTL, "-m", node.mount, "restart"], 1, "keeps serving", f"at feature level {OLDEST - 1}",
              "without -o max_level")
    node.stop()
    fails(node.start_argv, 1, HOLD_REFUSAL, f"or run {VERSIONS[PREVIOUS]}")
    start_as(node, RAFTFS)
    wait_health(node, f"max_level={OLDEST - 1}", "remove it")
    write_until_done(first, "meanwhile", "served")
    start_as(node, released(PREVIOUS), LOW_HOLD)
    assert check_whole(cluster) == OLDEST - 1 and node.read("meanwhile") == "served"


def test_a_majority_of_this_version_ends_a_low_hold(cluster):
    *majority, last = start_released(cluster, PREVIOUS, 3, LOW_HOLD)
    for node in majority:
        start_as(node, RAFTFS)
    write_until_done(majority[0], "meanwhile", "served")
    assert check_whole(cluster) == OLDEST
    last.hear("lowers nothing")
    start_as(last, RAFTFS)
    check_upgraded(cluster)


def test_requests_wait_while_an_absent_member_keeps_a_previous_leader_at_a_low_level(cluster):
    (leader,) = start_released(cluster, PREVIOUS, 1, LOW_HOLD)
    node, absent = (link(cluster.add(), released(PREVIOUS)) for _ in range(2))
    for member in node, absent:
        member.start(leader.address, [*CALM, "-nonvoter"])
        assert member.read("kept") == "value"
    absent.stop()
    start_as(leader, released(PREVIOUS))
    start_as(node, RAFTFS, ["-o", "timeout=1"])
    status = wait_health(node, f"requests wait until the cluster has feature level {OLDEST}",
                         "upgrade the leader")
    node.wait("the holder", lambda s: f"{absent.name}=down" in s.get("level_held_by", ""))
    with no_quorum():
        os.mkdir(node.path("early"))
    assert status["feature_level"] == str(OLDEST - 1) and os.listdir(leader.mount) == ["kept"]
    start_as(leader, RAFTFS)
    write_until_done(node, "key", "value")
    start_as(absent, RAFTFS)
    absent.wait_level()
    assert (absent.read("kept"), absent.read("key")) == ("value", "value")
    cluster.wait_equal()


def test_a_stale_low_hold_only_warns_unless_the_store_is_empty(cluster):
    (node,) = start_released(cluster, PREVIOUS, 1)
    start_as(node, RAFTFS, LOW_HOLD)
    node.hear(f"lowers nothing: the cluster already has feature level {OLDEST}")
    assert check_whole(cluster) == OLDEST
    late = cluster.add()
    for join in None, node.address:
        fails(late.argv(join, LOW_HOLD), 1, HOLD_REFUSAL)
    late.start(node.address, CALM)
    assert check_whole(cluster) == OLDEST


# ---- Clients ----


@pytest.mark.release
def test_an_old_client_is_refused_until_it_is_upgraded(fleet):
    fleet.start(1, CALM)
    client = link(fleet.new_client(fleet.volume("v")), released(V0_7))
    fleet.nodes[0].write("v/key", "value")
    client.start()
    wait_health(client, "too old: upgrade it")
    client.stop()
    install(client.program, RAFTFS)
    client.restart()
    client.wait_value("key", "value")


def test_a_client_waits_for_a_cluster_whose_level_is_too_low_for_it(fleet):
    member = link(fleet.add(), released(PREVIOUS))
    fleet.start_all([*CALM, "-o", "max_level=4"], 4)
    client = fleet.new_client(fleet.volume("v"))
    member.write("v/key", "value")
    client.start()
    wait_health(client, "is too old: upgrade its members")
    start_as(member, RAFTFS)
    client.wait_value("key", "value")


# ---- Restarts in place and planned stops ----


@pytest.fixture(params=["member", "client"])
def start_daemon(request, fleet):
    """start_daemon(program) returns one that runs it, in a cluster that every program here may serve."""
    def start(program, options=()):
        member = link(fleet.add(), program if request.param == "member" else RAFTFS)
        fleet.start_all([*CALM, *HOLD, *(options if request.param == "member" else [])], OLDEST)
        if request.param == "member":
            return member
        fleet.ctl("volume", "create", "v")
        client = link(fleet.new_client(fleet.credential("client1", "v", "rw")), program)
        client.start(options=["-o", f"timeout={PATIENCE_S}", *options])
        client.wait_healthy()
        return client
    return start


def test_an_old_daemon_restarts_in_place_only_through_the_previous_release(start_daemon):
    node = start_daemon(released(TOO_OLD))
    advice = f"to {VERSIONS[PREVIOUS]} first"
    with undisturbed(node):
        install(node.program, RAFTFS)
        together = ", on all members together" if f"member.{node.name}" in node.status() else ""
        fails([CTL, "-m", node.mount, "restart"], 1, "too old", "no signal was sent", advice,
              f"start the new version{together}\n")
        assert node.status()["restart_failures"] == "0"
        node.process.send_signal(signal.SIGUSR2)
        status = node.wait("the answer", lambda s: (s["restarts"], s["restart_failures"]) != ("0", "0"))
        assert status["version"].startswith(VERSIONS[TOO_OLD])
        assert "too old" in status["restart_error"] and advice in status["restart_error"]
        install(node.program, released(PREVIOUS))
        node.process.send_signal(signal.SIGUSR2)
        node.wait("the restart", lambda s: s["version"].startswith(VERSIONS[PREVIOUS]))
        install(node.program, RAFTFS)
        restart(node)


def test_no_member_is_upgraded_in_place_beside_an_old_one(cluster):
    old, node = link(cluster.add(), released(TOO_OLD)), link(cluster.add(), released(PREVIOUS))
    cluster.start_all(CALM)
    node.wait("the other's version", lambda s: s[f"version.{old.name}"].startswith(VERSIONS[TOO_OLD]))
    install(node.program, RAFTFS)
    fails([CTL, "-m", node.mount, "restart"], 1, old.name, "no signal was sent",
          f"all members to {VERSIONS[PREVIOUS]} first")
    start_as(old, released(PREVIOUS))
    node.wait("the upgrade", lambda s: s[f"version.{old.name}"].startswith(VERSIONS[PREVIOUS]))
    restart(node)


def test_the_empty_store_of_a_node_that_waits_to_join_is_not_too_old(cluster):
    first, node = cluster.add(), link(cluster.add(), released(PREVIOUS))
    node.start(first.address, CALM)
    install(node.program, RAFTFS)
    restart(node)
    first.start(options=CALM)
    first.write("kept", "value")
    check_upgraded(cluster)


def test_a_waiting_node_with_a_low_hold_is_not_replaced_by_one_that_would_exit(cluster):
    first, node = cluster.add(), link(cluster.add(), released(PREVIOUS))
    node.start(first.address, LOW_HOLD)
    install(node.program, RAFTFS)
    fails([CTL, "-m", node.mount, "restart"], 1, "keeps serving", "without -o max_level")


def test_an_old_binary_cannot_take_over_in_place(start_daemon):
    node = start_daemon(RAFTFS)
    with undisturbed(node):
        install(node.program, released(TOO_OLD))
        fails([CTL, "-m", node.mount, "restart"], 1, "keeps serving", "too old",
              f"install raftfs {VERSIONS[PREVIOUS]}")
        assert node.status()["restarts"] == "0"
        install(node.program, released(PREVIOUS))
        restart(node)


def test_the_planned_stop_of_an_old_daemon_counts_as_a_crash(start_daemon):
    node = start_daemon(released(TOO_OLD), ["-o", f"{LINGER},stop=linger"])
    programs = Programs()
    try:
        lock = "fd = open('{}', O_WRONLY | O_CREAT | O_APPEND); fcntl.flock(fd, fcntl.LOCK_EX)"
        holder = programs(node.mount, lock.format("lost") + "; write(fd, b'a')")
        writer = programs(node.mount, "fd = open('log', O_WRONLY | O_CREAT | O_APPEND); write(fd, b'a')")
        node.stop()
        install(node.program, RAFTFS)
        take_over(node)
        node.hear(f"a crash, so locks are lost: the last daemon was older than {VERSIONS[PREVIOUS]}")
        assert (holder("write(fd, b'b')"), writer("write(fd, b'b')")) == ("EIO", 1)
        holder = programs(node.mount, lock.format("lock"))
        node.stop()
        resume(node)
        assert holder("write(fd, b'c')") == 1
        assert [node.read(name) for name in ("lost", "log", "lock")] == ["a", "ab", "c"]
        with opened(node.path("lock")) as fd:
            assert not is_free(fd)
    finally:
        programs.close([node])


def test_the_previous_release_is_recognized_where_proc_is_of_an_outer_pid_namespace(cluster):
    """There, the daemon's own PID names another program."""
    node = link(cluster.add(), released(PREVIOUS))
    unshare = ["unshare", "--pid", "--fork", "--kill-child"]
    node.start_argv = [*unshare, "--mount-proc", *unshare, *node.argv()[:-1], "-nomount"]
    node.respawn()
    node.hear("serves")
    eventually("its level", lambda: f"feature_level: {OLDEST}\n" in proc_text(f"{node.data}/.status"))
    (inner,) = children(node.process.pid)
    (daemon,) = children(inner)
    install(node.program, RAFTFS)
    os.kill(daemon, signal.SIGUSR2)
    restarted = node.hear_either("restarted in place", "not restarted")
    os.kill(daemon, signal.SIGTERM)  # unshare ignores it
    assert node.reap() == 0 and restarted, node.lines
