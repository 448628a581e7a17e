# SPDX-License-Identifier: MIT
"""-o max_level holds the feature level. The way back in place is in restart/test_restart_upgrade.py."""
import os
import shlex
import shutil

import pytest

from cluster import LEVEL_HIGHEST, PATIENCE_S, RAFTFS, run, write_until_done
from commands import ctl, fails
from histories import log
from lingering import LINGER, Programs, take_over, wait_keeper
from released import LEVELS, PREVIOUS, VERSIONS, released
from rereads import CALM, Unit
from restarts import install, restart, try_restart
from waiting import eventually

HELD = LEVELS[PREVIOUS]


def holding(level=HELD):
    return ["-o", f"max_level={level},timeout={PATIENCE_S}"]


def assert_held(node, holders):
    """A rise would be in the log before the write."""
    node.wait(holders, lambda s: sorted(s.get("level_held_by", "").split()) == holders.split())
    write_until_done(node, "key", holders)
    assert node.status()["feature_level"] == str(HELD)


def test_the_level_rises_when_the_last_hold_ends(cluster):
    first, second = cluster.add(), cluster.add()
    units = [Unit(first, shlex.join(holding())), Unit(second, shlex.join(holding()), first.address)]
    cluster.wait_whole()
    assert_held(first, "node1=max_level node2=max_level")
    units[0].reread(f"{CALM} -o max_level=off")
    for node in cluster.nodes:
        assert_held(node, "node2=max_level")
        node.wait("health", lambda s: s["health"] == "ok")
    units[1].reread()
    for node in cluster.nodes:
        assert "level_held_by" not in node.wait_level()


def test_what_is_no_level_is_refused(cluster):
    node = cluster.add()
    for value in "", "0", "-1", "0.6.0", "6x", LEVEL_HIGHEST + 1, 256 + HELD:
        fails(node.argv(options=holding(value)), 2, f"give a number from 8 to {LEVEL_HIGHEST}")


@pytest.mark.long
def test_an_upgrade_without_reread_is_refused(cluster, top):
    node = cluster.add()
    node.program = f"{top}/installed"
    install(node.program, released(PREVIOUS))
    unit = Unit(node)
    node.wait_level(HELD)
    install(node.program, RAFTFS)
    for more, lines in (f"{CALM},max_level={HELD}", ""), (CALM, f"  -o max-level='{HELD}'\n"):
        unit.edit(more, lines)
        r = try_restart(node.mount, "--yes")
        assert r.returncode == 1 and f"max_level={HELD} in {unit.path}" in r.stderr, r
        assert "restart --reread" in r.stderr and node.status()["restarts"] == "0"
    unit.reread(f"{CALM},max_level={HELD}")
    restart(node)
    assert_held(node, "node1=max_level")


def test_a_plain_restart_is_refused_only_for_a_stricter_hold(cluster):
    node = cluster.add()
    unit = Unit(node, f"{CALM},max_level={HELD}")
    for level, status in (HELD - 1, 1), (HELD + 1, 0), ("off", 0):
        unit.edit(f"{CALM},max_level={level}", " # -o max_level=1\n")
        assert try_restart(node.mount).returncode == status
    assert_held(node, "node1=max_level")


def failing_late(node):
    """Options that pass the preflight, and with which the successor cannot start."""
    busy = node.address.replace("127.0.0.1", "0.0.0.0")
    return f"-client-addr {busy}"


@pytest.mark.long
def test_a_failed_reread_keeps_the_hold(cluster):
    node = cluster.add()
    unit = Unit(node, shlex.join(holding()))
    unit.edit(failing_late(node))
    unit.fails("returned to its old options", restarts=1)
    assert_held(node, "node1=max_level")
    unit.reread()
    node.wait_level()


@pytest.mark.long
def test_a_failed_upgrade_holds_the_level(cluster, top):
    node = cluster.add()
    node.program = f"{top}/installed"
    install(node.program, released(PREVIOUS))
    unit = Unit(node)
    node.wait_level(HELD)
    install(node.program, RAFTFS)
    for hold in holding(), []:
        unit.edit(f"{failing_late(node)} {shlex.join(hold)}")
        unit.fails("returned to its old options", restarts=1)
        assert_held(node, "node1=max_level")
    unit.edit(CALM)
    restart(node)
    assert_held(node, "node1=max_level")
    unit.reread()
    node.wait_level()


@pytest.mark.long
def test_a_failed_downgrade_is_corrected_in_place(cluster, top):
    node = cluster.add()
    node.program = f"{top}/installed"
    install(node.program, RAFTFS)
    unit = Unit(node, shlex.join([*holding(), "-o", "keep_free=1M"]))
    install(node.program, released(PREVIOUS))
    unit.edit(failing_late(node))
    assert "returned to its old options" in try_restart(node.mount, "--reread").stderr
    assert unit.reread()["version"].startswith(VERSIONS[PREVIOUS])


@pytest.mark.long
@pytest.mark.release
def test_nodes_without_a_conf_file_go_there_and_back_under_lock_holders(cluster):
    options = ["-o", f"{LINGER},stop=linger,lock_lease={PATIENCE_S},timeout={PATIENCE_S}"]
    for node in [cluster.add() for _ in range(3)]:
        node.program = f"{node.data}.installed"
        install(node.program, released(PREVIOUS))
    cluster.start_all(options)
    programs = Programs()
    try:
        holders = [programs(node.mount, f"fd = open({node.name!r}, O_RDWR | O_CREAT); "
                                        "fcntl.flock(fd, fcntl.LOCK_EX)") for node in cluster.nodes]
        for node in cluster.nodes:
            install(node.program, RAFTFS)
            restart(node)
            node.stop()
            node.start(options=[*options, *holding()])
            assert [holder("write(fd, b'x')") for holder in holders] == [1] * 3
        for node in cluster.nodes:
            node.stop()
            node.start(options=options)
            install(node.program, released(PREVIOUS))
            restart(node)
            assert [holder("write(fd, b'x')") for holder in holders] == [1] * 3
            assert node.status()["version"].startswith(VERSIONS[PREVIOUS])
    finally:
        programs.close(cluster.nodes)


@pytest.mark.long
def test_a_member_that_is_down_may_return_with_the_option(cluster):
    first, second, third = (cluster.add() for _ in range(3))
    unit = Unit(first, shlex.join(holding()))
    for node in second, third:
        node.start(first.address, CALM.split())
    cluster.wait_whole()
    assert_held(second, "node1=max_level")
    third.stop()
    assert_held(second, "node1=max_level node3=down")
    unit.reread()
    write_until_done(second, "key", "")
    ctl(second, "lead", second.name)  # it has met the third without the option
    assert_held(second, "node3=down")
    third.start(options=holding())
    assert_held(second, "node3=max_level")


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("holder", [2, 0, 1])
def test_any_node_holds_the_level_of_a_bootstrap(cluster, holder):
    nodes = [cluster.add() for _ in range(3)]
    for node in nodes:
        node.spawn(",".join(n.address for n in nodes),
                   ["-bootstrap", "-o", "voters=3", *holding(HELD if node is nodes[holder] else "off")])
    for node in nodes:
        node.hear("serves")
    cluster.wait_whole()
    for node in nodes:
        assert_held(node, f"{nodes[holder].name}=max_level")


@pytest.mark.long
def test_in_a_cluster_beyond_it_a_node_joins_and_warns(cluster):
    first, second = cluster.add(), cluster.add()
    first.never_said.append("too old")
    first.start()
    write_until_done(first, "key", "value")
    level = first.status()["feature_level"]
    second.never_said.append("too old")
    for _ in "joins", "returns":
        second.start(first.address, holding())
        second.hear(f"lowers nothing: the cluster already has feature level {level}")
        cluster.wait_whole()
        assert second.read("key") == "value"
        second.wait("health", lambda s: (s["health"], s["feature_level"]) == ("ok", level))
        second.stop()


@pytest.mark.long
def test_a_member_of_the_previous_release_holds_the_level_without_the_option(cluster):
    new, old = cluster.add(), cluster.add()
    old.program = released(PREVIOUS)
    unit = Unit(new, shlex.join(holding()))
    old.start(new.address)
    cluster.wait_whole()
    for leader in old, new:
        ctl(new, "lead", leader.name)
        assert_held(new, "node1=max_level node2=version")
    unit.reread()
    assert_held(new, "node2=version")


@pytest.mark.long
def test_locks_expire_by_the_rules_of_the_held_level(cluster):
    first, silent, old = (cluster.add() for _ in range(3))
    options, programs = [*holding(), "-o", "lock_lease=3"], Programs()
    first.start(options=options)
    silent.start(first.address, [*options, "-nonvoter"])
    try:
        holder = programs(silent.mount, "fd = open('lock', O_RDWR | O_CREAT); lockf(fd, F_LOCK, 0)")
        onlooker = programs(first.mount, "fd = open('lock', O_RDWR)")
        silent.pause()
        eventually("the lease's end", lambda: onlooker("lockf(fd, F_TEST, 0)") is None)
        silent.resume()
        assert holder("write(fd, b'late')") == 4  # the lease has only lapsed
        old.program = released(PREVIOUS)
        old.start(first.address, CALM.split())
        cluster.wait_equal()
    finally:
        programs.close(cluster.nodes)


@pytest.mark.long
@pytest.mark.parametrize("command", ["--restore", "--recover"])
def test_a_repair_keeps_the_way_back(cluster, top, command):
    node = cluster.add()
    node.start(options=holding())
    node.write("kept", "value")
    ctl(node, "backup", f"{top}/backup.db")
    node.stop()
    backup = [f"{top}/backup.db"] if command == "--restore" else []
    if backup:
        shutil.rmtree(node.data)
    advice = run(RAFTFS, command, *backup, "-data", node.data, "-id", node.name, "-addr", node.address,
                 *holding()).stderr
    assert advice.count(f" -o max_level={HELD}\n") == 2
    node.restart()
    assert_held(node, "node1=max_level")
    node.stop()
    node.program = released(PREVIOUS)
    node.start(options=CALM.split())
    assert node.read("kept") == "value"


@pytest.mark.long
@pytest.mark.parametrize("ending", ["stop", "kill"])
def test_the_previous_release_takes_a_lingering_mount_back(cluster, ending):
    """As in helm upgrade and helm rollback, where the keeper stays that of the previous release."""
    node, programs = cluster.add(), Programs()
    options = ["-o", f"{LINGER},stop=linger,timeout={PATIENCE_S}"]
    new = node.argv(options=[*options, "-o", f"max_level={HELD}"])
    node.program = released(PREVIOUS)
    old = node.argv(options=options)
    node.start(options=options)
    os.mkdir(node.path("app"))
    try:
        program = programs(node.path("app"), "fd = open('log', O_WRONLY | O_CREAT | O_APPEND)")
        for count, node.start_argv in enumerate([new, old, new, old], 1):
            assert program("write(fd, b'x')") == 1
            node.write("key", str(count))
            assert node.read("key") == str(count)
            os.utime(node.path("app"))  # carries the rewrite's end, which a kill would leave as a gap
            history = log(node, node.path("key"))
            wait_keeper(node, "own")
            getattr(node, ending)()
            take_over(node)
            assert program("cat('log')") == b"x" * count
            assert log(node, node.path("key")) == history
        status = node.wait("health", lambda s: s["health"] == "ok")
        assert status["version"].startswith(VERSIONS[PREVIOUS])
        node.stop()
    finally:
        programs.close([node])
