#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""old_logs.py - a stored cluster for each feature level, whose stores lag behind their logs.

tests/e2e/support/stored/level-N.tar.xz holds three data directories, as a power cut may leave them. All
have the whole log, but a store is not synced:

    applied    has applied every entry, by the rules of the release that appended it
    behind     has its store from before the workload
    holder     has it from half way. It was killed with locks, waiters, rewrites and an ephemeral file

`expected.json` is what the mount showed last. The workload does whatever a later level applies differently
(src/store/tables/old_levels.h). For a new level, add what the next one changes, and check that the test
fails if that rule applies too early. Make the archive once, as root, after a build:

    tests/e2e/support/old_logs.py LEVEL...
"""
import argparse
import contextlib
import glob
import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from typing import Any

from clients import Fleet
from cluster import Cluster, Node, until_done, write_until_done
from commands import as_user
from faults import WrongClock
from histories import shell
from lingering import Programs
from locking import enqueue
from released import LEVELS, V0_1_LEVEL_0, V0_1_LEVEL_1, V0_9, released, since
from stored import (DATABASE, FILL_DATABASE, STORED, describe, fill, fill_level_1, fill_level_2, go_on,
                    go_on_level_2, pack, unpack_nodes)
from transactions import attempt, commit
from waiting import eventually

ROLES = "applied", "behind", "holder"
EPHEMERAL = "ephemeral"  # the directory of the holder's ephemeral file
LOCK_LEASE_S = 6
EXPIRY_AUTHORITY_CHECKS = 2048  # as in store/apply/expiry_authority.h
SHORT_NAMES = 64  # STEPS_SHORT_NAMES in store/transaction/steps.h
CONFINED_XATTRS = 64  # of 64 KiB each: CONFINE_XATTR_BYTES in store/apply/confine.h


def unpack(level: int, cluster: Cluster) -> Any:
    """Adds the nodes of ROLES to the cluster. Returns the expected tree."""
    unpack_nodes(f"level-{level}", cluster, ROLES)
    with open(f"{cluster.top}/expected.json") as f:
        return json.load(f)


# ---- The workload -------------------------------------------------------------------------------


def user_shell(node: Node, script: str) -> None:
    done = as_user(1000, "sh", "-ec", script, cwd=node.mount)
    assert done.returncode == 0, done


def lock(node: Node, programs: Programs, name: str) -> None:
    programs(node.mount, f"fcntl.flock(open('{name}', O_RDWR | O_CREAT), fcntl.LOCK_EX)")


def use_files(node: Node) -> None:
    fill(node.mount)
    shell(node, """echo 1 >replaced; echo 2 >new; mv new replaced
                   echo 1 >sgid; chown 0:100 sgid; chmod 2666 sgid
                   touch old old-shm lock.mdb; mv old renamed""")
    user_shell(node, "echo by an outsider >>sgid")


def race_in_sticky_directory(loser: Node, winner: Node, programs: Programs) -> None:
    """A deferred creation finds another user's file, unless it is sent too early."""
    shell(loser, "mkdir -m 1777 sticky")
    racer = programs(loser.mount, "umask(0); flags = O_WRONLY | O_CREAT | O_TRUNC")
    for name in (f"sticky/{i}" for i in range(10)):
        racer(f"seteuid(1000); late = open('{name}', flags, 0o666); seteuid(0); "
              f"seteuid(1001); close(open('{winner.path(name)}', flags, 0o666)); seteuid(0); "
              "write(late, b'by the loser'); close(late)")
        racer.do("seteuid(0)")


def use_ttls(node: Node) -> None:
    shell(node, "mkdir -m 777 ttl")
    user_shell(node, """cd ttl; touch lasting spelled expired
                        setfattr -n user.raftfs.ttl -v 800000h lasting
                        setfattr -n user.raftfs.ttl -v 800000h30m spelled || true
                        setfattr -n user.raftfs.ttl -v 1 expired""")
    eventually("the expiry", lambda: not os.path.exists(node.path("ttl/expired")))


def use_trees(node: Node) -> None:
    """More names than a short transaction may walk."""
    commit(node.mount, "mkdirs wide", *(f"put wide/{i} x" for i in range(SHORT_NAMES + 1)))
    commit(node.mount, "rmtree wide")


def exceed_later_bounds(node: Node, client: Node) -> None:
    """What level 4 refuses in a volume."""
    shell(node, "mkdir -m 777 volume/links; touch volume/links/0")
    for i in range(1, EXPIRY_AUTHORITY_CHECKS + 1):
        os.link(node.path("volume/links/0"), node.path(f"volume/links/{i}"))
    shell(node, "chmod 666 volume/links/0")
    user_shell(node, "setfattr -n user.raftfs.ttl -v 1 volume/links/0")
    eventually("the expiry", lambda: not os.listdir(node.path("volume/links")))
    names = [f"attributes{i}" for i in range(CONFINED_XATTRS + 1)]
    for name in names:
        node.write(f"volume/{name}", "")
        os.setxattr(node.path(f"volume/{name}"), "user.large", bytes(64 * 1024))
    commit(client.mount, *(f"delete {name}" for name in names))


def use_client(fleet: Fleet, level: int, programs: Programs) -> None:
    node = fleet.nodes[0]
    client = fleet.new_client(fleet.volume("volume", "rw"), [node])
    client.program = node.program
    client.start(options=["-o", "timeout=60"])
    client.wait_healthy()
    use_trees(client)
    tag = commit(client.mount, "stat /").text.split()[-1]
    attempt(client.mount, f"if / tag {tag}", "put tagged x")
    if level == 3:
        exceed_later_bounds(node, client)
    lock(client, programs, "locked")
    client.write("stamped", "x")
    attempt(client.mount, "mtime stamped 1")
    client.kill()


def remove_a_member(cluster: Cluster, level: int, options: list[str], programs: Programs) -> None:
    """It dies in a rewrite, for whose end a transaction then waits."""
    node = cluster.nodes[0]
    namespace, _, host = cluster.add_namespace()
    guest = cluster.add("guest", f"{host}:8001", namespace)
    guest.program = node.program
    guest.start(node.address, ["-nonvoter", *options])
    write_until_done(guest, "guests", "x")
    programs(guest.mount, "write(open('guests', O_WRONLY | O_TRUNC), b'half of a val'); "
                          f"kill({guest.process.pid}, 9)")
    os.unlink(node.path(".raft/members/guest"))
    if level >= 2:
        commit(node.mount, "rename guests left")
    guest.reap()
    cluster.nodes.remove(guest)
    subprocess.run(["umount", "-l", guest.mount], check=True)


def lose_a_lock(holder: Node, other: Node, programs: Programs) -> None:
    """The holder is silent until another node has one of its two files."""
    loser = programs(holder.mount, "fds = [open(name, O_RDWR | O_CREAT) for name in ('taken', 'kept')]")
    assert loser("[fcntl.flock(fd, fcntl.LOCK_EX) for fd in fds]") == [None, None]
    holder.pause()
    shell(other, "flock taken true")
    holder.resume()
    write_until_done(holder, "key", "after the silence")
    loser("[close(fd) for fd in fds]")


def hold(holder: Node, other: Node, level: int, programs: Programs, directory: str) -> None:
    """What lasts only as long as the holder's session."""
    shell(holder, f"mkdir -p {directory}/above {EPHEMERAL}")
    user = programs(holder.path(directory), f"{DATABASE}; {FILL_DATABASE}")
    user.do("create = lambda name: open(name, O_WRONLY | O_CREAT | O_TRUNC)")
    user.do("names = 'above/locked', 'removed', 'waited', 'orphan', 'stream'")
    user.do("locked, removed, waited, orphan, stream = map(create, names)")
    user.do("write(stream, b'ends early'); fsync(stream); write(stream, b', and goes on')")
    user.do("fcntl.lockf(locked, fcntl.LOCK_EX, 5, 10); fcntl.flock(removed, fcntl.LOCK_EX)")
    user.do("fcntl.flock(waited, fcntl.LOCK_EX); unlink('orphan'); fcntl.flock(orphan, fcntl.LOCK_EX)")
    user.do(f"open('../{EPHEMERAL}/file', O_WRONLY | O_CREAT)")
    user.do(f"setxattr('../{EPHEMERAL}/file', 'user.raftfs.lease', b'')")
    for node in other, holder:  # from level 2 on, only one node may have this lock of LMDB
        programs(node.path(directory))("fcntl.lockf(open('lock.mdb', O_RDWR | O_CREAT), fcntl.LOCK_SH, 1)")
    shell(other, f"cd {directory}; rm removed; mv above renamed")
    if level >= 2:
        waiter = programs(holder.path(directory), "fd = open('waited', O_RDONLY)")
        enqueue(holder, lambda: waiter.start("fcntl.flock(fd, fcntl.LOCK_EX)"))
    user.do("write(create('rewritten'), b'half of a val')")


def turn_the_clock_back(leader: Node, clock: WrongClock) -> None:
    for offset_s in 3, 0:
        clock.set(offset_s)
        leader.write(f"at {offset_s}", "x")


# ---- Making one ---------------------------------------------------------------------------------


def maker_of(level: int) -> tuple[str, list[str]]:
    """A release and its options. The mount of 0.9.0 also sends flags that an older level must ignore."""
    if level == 0:
        return V0_1_LEVEL_0, []
    if level == 1:
        return V0_1_LEVEL_1, ["-o", f"lock_lease={LOCK_LEASE_S}"]
    release = next(commit for commit in since(V0_9) if LEVELS[commit] >= level)
    return release, ["-o", f"max_level={level},lock_lease={LOCK_LEASE_S},history=off"]


def save_store(node: Node) -> None:
    """Of a node that is paused or killed."""
    os.mkdir(f"{node.data}.saved")
    for path in glob.glob(f"{node.data}/store.db*"):
        shutil.copy(path, f"{node.data}.saved")


def return_to_saved_store(node: Node) -> None:
    for path in glob.glob(f"{node.data}/store.db*"):
        os.unlink(path)
    for path in glob.glob(f"{node.data}.saved/*"):
        shutil.move(path, node.data)


def work(cluster: Cluster, program: str, options: list[str], level: int, programs: Programs) -> None:
    applied, behind, holder = cluster.nodes
    clock = WrongClock(applied)
    for node in cluster.nodes:
        node.program = program
    Cluster.start_all(cluster, options)
    if level:
        holder.wait_level(level)
    behind.pause()
    save_store(behind)
    behind.resume()
    if level >= 1:  # the store learns which files are locked at the first removal (store/locks/lapses.c)
        lock(holder, programs, "removed last")
    use_files(holder)
    race_in_sticky_directory(holder, applied, programs)
    remove_a_member(cluster, level, options, programs)
    if level >= 1:
        fill_level_1(holder.mount)
        use_ttls(holder)
        hold(holder, applied, level, programs, "crashed")
    if level >= 2:
        fill_level_2(holder.mount)
    holder.kill()
    save_store(holder)
    holder.restart()
    write_until_done(holder, "key", "after the crash")
    go_on(holder.mount)
    os.unlink(holder.path("large"))
    if level >= 2:
        go_on_level_2(holder.mount)
    if isinstance(cluster, Fleet):
        use_trees(holder)
        use_client(cluster, level, programs)
    if level >= 1:
        lose_a_lock(holder, applied, programs)
        lock(holder, programs, "removed last")
        os.unlink(applied.path("removed last"))
        hold(holder, applied, level, programs, "held")
    assert cluster.leader() is applied, "try again"
    turn_the_clock_back(applied, clock)


@contextlib.contextmanager
def closing(cluster: Cluster) -> Iterator[Programs]:
    programs = Programs()
    try:
        yield programs
    finally:
        programs.close(cluster.nodes)
        cluster.close()


def make(top: str, level: int) -> list[str]:
    """Returns the names in `top` that belong in the archive."""
    release, options = maker_of(level)
    os.chmod(top, 0o755)  # for other users
    cluster = Fleet(top) if level >= 3 else Cluster(top)
    with closing(cluster) as programs:
        cluster.add_namespaces(len(ROLES))
        for node, role in zip(cluster.nodes, ROLES):
            node.data = f"{top}/{role}"
        applied, behind, holder = cluster.nodes
        work(cluster, released(release), options, level, programs)
        expected = until_done(lambda: describe(applied.mount))
        cluster.wait_equal()
        assert applied.status().get("feature_level", "0") == str(level)
        for node in cluster.nodes:
            node.kill()
    assert not glob.glob(f"{top}/*/snapshots/*.db"), "a snapshot would replace the entries"
    for node in behind, holder:
        return_to_saved_store(node)
    for path in glob.glob(f"{top}/*/ballast") + glob.glob(f"{top}/*/log/reserve"):
        os.unlink(path)  # spare space, which a start makes again
    with open(f"{top}/expected.json", "w") as f:
        json.dump(expected, f)
    return [*ROLES, "expected.json"]


def main() -> None:
    parser = argparse.ArgumentParser(description="Makes a cluster with old log entries for the tests.")
    parser.add_argument("levels", metavar="LEVEL", type=int, nargs="+", choices=sorted(set(LEVELS.values())))
    for level in parser.parse_args().levels:
        pack(make, level, STORED / f"level-{level}.tar.xz")


if __name__ == "__main__":
    main()
