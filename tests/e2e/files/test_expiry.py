# SPDX-License-Identifier: MIT
"""Files that go by themselves: some time after their last change, or with their node."""
import contextlib
import errno
import itertools
import os
import subprocess
import time

import pytest

from cluster import PATIENCE_S, write_until_done
from commands import as_user
from listings import names, wait_names

TTL = "user.raftfs.ttl"
LEASE = "user.raftfs.lease"
GROUP = 2000


def make_directory(node, path, attribute, value):
    os.makedirs(node.path(path))
    os.setxattr(node.path(path), attribute, value)


def test_a_file_expires_one_ttl_after_its_last_change(three):
    a, b, c = three.nodes
    os.mkdir(a.path("d"))
    a.write("d/key", "1")
    a.write("d/kept", "1")
    os.link(a.path("d/key"), a.path("d/other name"))
    with open(c.path("d/key")) as opened:
        changed = time.monotonic()
        os.setxattr(b.path("d/key"), TTL, b"2s")
        with contextlib.suppress(FileNotFoundError):  # on a slow machine: not early, see below
            assert os.getxattr(c.path("d/key"), TTL) == b"2s"
            for _ in range(3):
                time.sleep(0.7)
                begun = time.monotonic()
                os.utime(b.path("d/key"))
                changed = begun
        wait_names(a, "d", ["kept"])
        assert time.monotonic() - changed >= 2
        assert opened.read() == "1"
    assert names(b, "d") == names(c, "d") == ["kept"]
    three.wait_equal()


@pytest.mark.long
def test_elections_expire_no_file_early(three):
    a = three.nodes[0]
    make_directory(a, "d", TTL, b" 3 S\n")
    changed = {}
    for round_ in range(3):
        leader = three.leader()
        for node in three.others(leader):
            name = f"{round_}.{node.name}"
            changed[name] = time.monotonic()
            write_until_done(node, f"d/{name}", "x")
        if round_ == 1:
            leader.write(".leader", three.others(leader)[0].name)
        else:
            leader.kill()
            subprocess.run(["umount", "-l", leader.mount], check=True)
            leader.restart()
        three.wait_whole()
    end = time.monotonic() + PATIENCE_S
    while changed:
        looked = time.monotonic()
        assert looked < end
        for gone in set(changed) - set(names(a, "d")):
            assert time.monotonic() - changed.pop(gone) >= 3
        time.sleep(0.02)
    three.wait_equal()


@pytest.mark.long
def test_a_ttl_runs_out_while_nodes_restart_in_turn(three):
    ttl_s = 10
    for node in three.nodes:
        node.wait_level()
    make_directory(three.nodes[0], "d", TTL, b"%ds" % ttl_s)
    changed = time.monotonic()
    three.nodes[0].write("d/key", "1")
    for node in itertools.cycle(three.nodes):
        node.stop()
        node.restart()
        three.wait_whole()
        time.sleep(1.5)  # no node stays up for as long as the TTL
        if not names(node, "d"):
            break
        assert time.monotonic() - changed < ttl_s + PATIENCE_S
    assert time.monotonic() - changed >= ttl_s
    three.wait_equal()


def as_member(uid, node, script):
    r = as_user(uid, "bash", "-ec", script, groups=[GROUP], cwd=node.mount)
    assert r.returncode == 0, r


@pytest.mark.parametrize("attribute, value", [(TTL, "2s"), (LEASE, "")])
def test_a_group_member_deletes_nothing_private_by_expiry(cluster, attribute, value):
    cluster.start(3, ("-o", "allow_other"))
    a, b, c = cluster.nodes
    for node in cluster.nodes:
        node.wait_level()
    os.mkdir(a.path("shared"))
    os.chown(a.path("shared"), 0, GROUP)
    os.chmod(a.path("shared"), 0o2775)
    as_member(1001, a, f"/usr/bin/python3 -c 'import os; "
                       f"os.setxattr(\"shared\", \"{attribute}\", b\"{value}\")'")
    as_member(1002, b, "umask 002; mkdir -m 700 shared/private; mkdir shared/{private/sub,common}; "
                       "touch shared/{private/diary,private/sub/notes,common/scratch}")
    if attribute == LEASE:
        b.stop()
        b.restart()
    wait_names(c, "shared/common", [])  # the youngest
    assert names(c, "shared/private") == ["diary", "sub"]
    assert names(c, "shared/private/sub") == ["notes"]
    assert os.listxattr(c.path("shared/private/diary")) == []
    cluster.wait_equal()


@pytest.mark.long
def test_services_are_found_while_their_nodes_are_up(cluster):
    cluster.start(3, ("-o", "lock_lease=3"))
    everybody = [node.name for node in cluster.nodes]
    make_directory(cluster.nodes[0], "services/web", LEASE, b"")
    for node in cluster.nodes:
        assert node.shell(f"touch services/web/{node.name}").returncode == 0
    assert names(cluster.nodes[0], "services/web") == everybody
    for dead in (cluster.leader(), cluster.others(cluster.leader())[0]):
        other = cluster.others(dead)[0]
        dead.kill()
        subprocess.run(["umount", "-l", dead.mount], check=True)
        wait_names(other, "services/web", [name for name in everybody if name != dead.name])
        dead.restart()
        write_until_done(dead, f"services/web/{dead.name}", "up")
        assert names(other, "services/web") == everybody
    cluster.wait_equal()


def test_a_restart_deletes_the_nodes_ephemeral_files(three):
    node, other = three.nodes[1:]
    make_directory(other, "services", LEASE, b"")
    node.write("services/a", "up")
    assert names(other, "services") == ["a"]
    node.kill()
    subprocess.run(["umount", "-l", node.mount], check=True)
    node.restart()
    assert names(node, "services") == []


@pytest.mark.long
def test_many_files_of_a_dead_node_expire_without_stalling_writes(cluster):
    cluster.start(3, ("-o", "lock_lease=3"))
    leader = cluster.leader()
    dead, other = cluster.others(leader)
    make_directory(leader, "services", LEASE, b"")
    assert dead.shell("cd services && touch {1..500}").returncode == 0
    leader.write("services/mine", "1")
    dead.kill()
    subprocess.run(["umount", "-l", dead.mount], check=True)
    end = time.monotonic() + PATIENCE_S
    while names(other, "services") != ["mine"]:
        other.write("meanwhile", "1")
        assert time.monotonic() < end
    dead.restart()
    cluster.wait_equal()


def test_invalid_expiry_attributes_are_refused(three):
    node = three.nodes[0]
    node.write("key", "1")
    for attribute, value, error in ((TTL, b"soon", errno.EINVAL), (TTL, b"0", errno.EINVAL),
                                    (LEASE, b"node1", errno.EINVAL),
                                    ("user.raftfs.tll", b"30s", errno.EOPNOTSUPP)):
        with pytest.raises(OSError) as e:
            os.setxattr(node.path("key"), attribute, value)
        assert e.value.errno == error
    os.setxattr(node.path("key"), TTL, b"1h")
    subprocess.run(["cp", "-a", node.path("key"), node.path("copy")], check=True)
    assert os.getxattr(node.path("copy"), TTL) == b"1h"
    os.removexattr(node.path("key"), TTL)
    assert os.listxattr(node.path("key")) == []
