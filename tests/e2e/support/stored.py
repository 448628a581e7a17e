#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""stored.py - data directories as earlier releases left them, for this one to open.

tests/e2e/support/stored/COMMIT.tar.xz holds one that its founder's process left by kill -9: `data`, and in
`expected.json` what its mount showed last and when the snapshot was taken. From 0.3.0 on it also holds
`ro` and `rw`, the data directories of two killed clients of the volume VOLUME. From 0.4.0 on the
tree has Consul's keys, sessions and locks, and `expected.json` what raftfs-http answered about them.
From 0.5.0 on the history has values in history.db-values, and `voter` and `standby` are the data
directories of a second cluster, which has a voter limit of 1.
From 0.6.0 on, COMMIT-loan.tar.xz holds a third cluster, with a lent vote and -o remove_after.
From 0.7.0 on, `data` has CACHED_VOLUME, in which a third killed client holds LAPSED_LOCKS.
From 0.8.0 on, that client has also lost a taken file. COMMIT-buffered.tar.xz holds a fourth cluster. Both its
nodes were killed with a delegation, and the first with a WAL claim. Its last snapshot has those too.
7478b5e-content.tar.xz holds OLD_CONTENT, in the table that only that release had.
old_logs.py makes the archives of clusters whose stores lag behind their logs.
A release's archive is made once, by its own daemon and raftfs-http, and never again:

    tests/e2e/support/stored.py COMMIT        # as root, after a build; one of the commits in released.py
"""
import argparse
import contextlib
import errno
import fcntl
import glob
import hashlib
import json
import os
import pathlib
import shutil
import sqlite3
import stat
import struct
import subprocess
import tarfile
import tempfile

from clients import Fleet
from cluster import Cluster, write_until_done
from commands import ctl_json, ctl_ok
from fleets import volumes
from histories import index, shell, value_files, wait_written
from lingering import Programs
from locking import enqueue
from released import (HTTP_PROGRAM, LEVELS, V0_1_LEVEL_0, V0_1_LEVEL_1, V0_2, V0_3, V0_4, V0_5, V0_6, V0_7,
                      V0_8, released, since)
from same_options import wait_voters
from transactions import commit as commit_transaction
from waiting import eventually
from web import APP_WRITER, Server, operation

STORED = pathlib.Path(__file__).resolve().parent / "stored"
CHUNK = 64 * 1024
VOLUME = "apps/web"
CACHED_VOLUME = "apps/fast"
LAPSED_LOCKS = "flock", "lockf"  # each file is named after its lock
LOCK_NOTES = 7, 8, 9, 10  # as in store/tables/lock.h
TAKEN_NOTES, WAL_CLAIM = (11, 12, 13), 14  # likewise, from feature level 8 on
WRITERS = "first", "second"  # the nodes of the fourth cluster, and the buffered volume of each
SYNCED_LINES = 100  # of the file `log` in those volumes, whose lines count from 0
DATABASE = "import wal_user; db = wal_user.Database()"
FILL_DATABASE = "db('PRAGMA journal_mode=WAL', 'CREATE TABLE t(n)', 'INSERT INTO t VALUES(8)')"
ACCESSES = "ro", "rw"  # also the names of the credentials
ROLES = "voter", "standby"  # of node1 and node2 in the second cluster
LOAN_ROLES = "stayed", "stopped", "owner", "borrower", "removed"  # of node1 to node5 in the third
REMOVE_AFTER_S = 3 * 24 * 3600
LARGE_VALUES = [word * CHUNK for word in ("one", "two", "three")]  # each has a file in the history
OLD_CONTENT = {f"k{i}": f"{i:08}" for i in range(40)}  # each file repeats its text up to 1 MiB


def attribute_names(path):
    try:
        return sorted(os.listxattr(path, follow_symlinks=False))
    except OSError as e:
        if e.errno != errno.EOPNOTSUPP:  # at feature level 0
            raise
        return []


def look(path):
    """What stat and read show of it."""
    content = ""
    if os.path.islink(path):
        content = os.readlink(path)
    elif os.path.isfile(path):
        with open(path, "rb") as f:
            content = hashlib.sha256(f.read()).hexdigest()
    s = os.lstat(path)
    if stat.S_ISCHR(s.st_mode):
        content = s.st_rdev
    attributes = [[name, os.getxattr(path, name, follow_symlinks=False).hex()]
                  for name in attribute_names(path)]
    return [s.st_ino, s.st_mode, s.st_uid, s.st_gid, s.st_nlink, s.st_size, s.st_mtime_ns,
            s.st_ctime_ns, content, *attributes]


def describe(root):
    """The same of the whole tree, by path, but for special files."""
    found = {".": look(root)}
    for folder, dirs, files in os.walk(root):
        for name in {*dirs, *files} - {".status", ".leader"}:
            path = os.path.join(folder, name)
            found[os.path.relpath(path, root)] = look(path)
    return found


def describe_consul(server):
    """What Consul's API shows of the keys and sessions of fill_consul(), but for the session that expires."""
    sessions = {session["Name"]: session for session in server.session("list").json}
    sessions.pop("expired", None)
    return {"keys": server.get("app/?recurse").json, "sessions": sessions}


def lapsed_locks(node):
    return [lock for lock in ctl_json(node.mount, "locks") if lock["state"] == "lapsed"]


def extract(name, top):
    with tarfile.open(STORED / f"{name}.tar.xz") as tar:
        tar.extractall(top)


def unpack_nodes(name, cluster, directories):
    """Adds a node to the cluster for each of the archive's data directories."""
    extract(name, cluster.top)
    cluster.add_namespaces(len(directories))
    for node, directory in zip(cluster.nodes, directories):
        node.data = f"{cluster.top}/{directory}"


def unpack(commit, top):
    """The data directory's path and what is expected of it."""
    extract(commit, top)
    with open(f"{top}/expected.json") as f:
        return f"{top}/data", json.load(f)


def unpack_loan(commit, cluster):
    unpack_nodes(f"{commit}-loan", cluster, LOAN_ROLES)


def unpack_buffered(commit, cluster):
    unpack_nodes(f"{commit}-buffered", cluster, WRITERS)


def old_content():
    return {key: text * (1024 * 1024 // len(text)) for key, text in OLD_CONTENT.items()}


def last_snapshot(node):
    return max(glob.glob(f"{node.data}/snapshots/*.db"), key=os.path.getmtime, default=None)


# ---- Making one ---------------------------------------------------------------------------------


def fill(root):
    """What a user may have: each kind of row that the store has, and each length of content."""
    os.makedirs(f"{root}/etc/app/conf.d")
    for name, bytes_ in ("empty", 0), ("short", 5), ("head", 1024), ("body", 1025), (
            "chunk", CHUNK), ("chunks", 3 * CHUNK + 7):
        with open(f"{root}/etc/app/{name}", "wb") as f:
            f.write((name.encode() * (bytes_ // len(name) + 1))[:bytes_])
    with open(f"{root}/hole", "wb") as f:
        f.seek(2 * CHUNK + 100)
        f.write(b"behind a hole")
    with open(f"{root}/naïve – name", "w") as f:
        f.write("name\n")
    os.symlink("etc/app/short", f"{root}/link")
    os.chown(f"{root}/etc/app/short", 1000, 100)
    os.chmod(f"{root}/etc/app/short", 0o4750)
    os.utime(f"{root}/etc/app/head", ns=(10**18, 10**18 + 1))
    os.mkdir(f"{root}/gone")
    os.rmdir(f"{root}/gone")


def fill_level_1(root):
    """What a user may have from feature level 1 on."""
    os.link(f"{root}/etc/app/head", f"{root}/second name")
    os.mkfifo(f"{root}/fifo")
    os.mknod(f"{root}/device", stat.S_IFCHR | 0o600, os.makedev(1, 3))
    os.setxattr(f"{root}/etc/app/head", "user.short", b"value")
    os.setxattr(f"{root}/etc/app/head", "user.long", bytes(range(256)) * 8)
    os.mkdir(f"{root}/shared")
    # u::rwx, u:1000:rw-, g::r-x, m::rwx, o::---
    entries = (1, 7, -1), (2, 6, 1000), (4, 5, -1), (16, 7, -1), (32, 0, -1)
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    os.setxattr(f"{root}/shared", "system.posix_acl_default", acl)
    os.setxattr(f"{root}/shared", "user.raftfs.ttl", b"800000h")
    with open(f"{root}/shared/inherits", "w") as f:
        f.write("an ACL and a TTL\n")


def hold_level_1(root):
    """What a node holds only while it runs. Returns the open files."""
    names = "locked", "ephemeral", "orphan"
    locked, ephemeral, orphan = files = [open(f"{root}/{name}", "wb", buffering=0) for name in names]
    for f in files:
        f.write(b"x" * 2000)
    fcntl.flock(locked, fcntl.LOCK_EX)
    fcntl.lockf(locked, fcntl.LOCK_EX, 5, 10)
    os.setxattr(ephemeral.name, "user.raftfs.lease", b"")
    os.unlink(orphan.name)
    return files


def fill_level_2(root):
    """What a user may have from feature level 2 on."""
    commit_transaction(root, "mkdir atomic", "put atomic/a one", "put atomic/b two", "put atomic/c three",
                       "rename atomic/c atomic/a")
    os.mkdir(f"{root}/spool")
    os.chown(f"{root}/spool", 1000, 100)
    subprocess.run(["setfattr", "-n", "user.raftfs.ttl", "-v", "800000h30m", "spool"], cwd=root, check=True,
                   user=1000, group=100, extra_groups=[])
    with open(f"{root}/spool/job", "w") as f:
        f.write("expires on a user's authority\n")


def go_on_level_2(root):
    """Commands of feature level 2 in the log after the snapshot."""
    commit_transaction(root, "if atomic/a equals three", "put atomic/d four", "rename atomic/d atomic/b")


def fill_level_3(fleet):
    """What a user may have from feature level 3 on. Returns the credentials' keys."""
    (node,) = fleet.nodes
    fill(node.path(VOLUME))
    fleet.ctl("volume", "create", VOLUME, "--quota", "1M", "--files", "100")
    fleet.ctl("volume", "create", "apps/db", "--symlinks", "any")
    commit_transaction(node.mount, "mkdirs steps/a/b", "put steps/a/b/c one", "put steps/kept two",
                       "symlink steps/link kept", "chmod steps/kept 640", "chown steps/kept 1000:100",
                       "setxattr steps/kept user.a 1", "setxattr steps/kept user.b 2")
    shell(node, "echo one >edited; echo two >edited; echo gone >deleted; chmod 600 deleted; rm deleted")
    return {name: fleet.credential(name, VOLUME, access)
            for name, access in [*zip(ACCESSES, ACCESSES), ("revoked", "rw")]}


def go_on_level_3(fleet, keys, program):
    """Commands of feature level 3 after the snapshot. Returns the clients, which have a copy and records."""
    (node,) = fleet.nodes
    commit_transaction(node.mount, "rmtree steps/a", "removexattr steps/kept user.b", "mkdirs steps/x/y")
    fleet.ctl("volume", "set", "apps/db", "--quota", "2M")
    fleet.ctl("client", "remove", "revoked")
    shell(node, "echo three >edited.new; mv edited.new edited; echo secret >forgotten; rm forgotten")
    fleet.ctl("forget", "/forgotten")
    ro, rw = clients = [fleet.new_client(keys[access]) for access in ACCESSES]
    for client in clients:
        client.program = program
        client.start()
        client.wait_healthy()
    shell(rw, "ln etc/app/head linked; setfattr -n user.by -v client linked; mv etc/app/body moved")
    commit_transaction(rw.mount, "mkdirs by/client", "put by/client/key last")
    ro.wait_value("by/client/key", "last")
    return clients


def fill_level_5(node):
    """What a user may have from feature level 5 on. Returns the index of each of LARGE_VALUES."""
    indexes = []
    for value in LARGE_VALUES:
        commit_transaction(node.mount, f"put large-edited {value}")
        indexes.append(index(node))
    return indexes


def fill_level_7(node):
    """What a user may have from feature level 7 on."""
    ctl_ok(node, "volume", "create", CACHED_VOLUME, "--cached")
    node.write(f"{CACHED_VOLUME}/key", "cached")


def fill_level_8(node):
    """What a user may have from feature level 8 on, and keeps without a running program."""
    commit_transaction(node.mount, "put stamped 1", "mtime stamped 1")
    ctl_ok(node, "volume", "create", "apps/buffered", "--buffered")
    for i in range(50):
        node.write(f"apps/buffered/{i}", "buffered")
    shell(node, "sync apps/buffered")


def lapse(fleet, program, takes):
    """Leaves a row of each of LOCK_NOTES, and of TAKEN_NOTES if it `takes`. Returns the lapsed locks."""
    (node,) = fleet.nodes
    client = fleet.new_client(fleet.credential("lapsed", CACHED_VOLUME, "rw"))
    client.program = program
    client.start()
    client.wait_healthy()
    files = {name: open(client.path(name), "w") for name in ("removed", *LAPSED_LOCKS, *["taken"] * takes)}
    fcntl.flock(files["removed"], fcntl.LOCK_EX)
    shell(node, f"cd {CACHED_VOLUME}; rm removed; mkdir directory; mv directory renamed")
    for name in LAPSED_LOCKS:
        getattr(fcntl, name)(files[name], fcntl.LOCK_EX)
    if takes:
        fcntl.flock(files["taken"], fcntl.LOCK_EX)
    client.kill()
    for f in files.values():
        with contextlib.suppress(OSError):  # the mount is dead
            f.close()
    eventually("the lapse", lambda: len(lapsed_locks(node)) >= len(LAPSED_LOCKS))
    if takes:
        shell(node, f"flock {CACHED_VOLUME}/taken true")
    return lapsed_locks(node)


def make_standby(top, commit):
    """The second cluster. Its members remember each other's address, which namespaces keep the same."""
    cluster = Cluster(f"{top}/second")
    try:
        cluster.add_namespaces(len(ROLES))
        voter, standby = cluster.nodes
        voter.program = standby.program = released(commit)
        voter.start(options=["-o", "voters=1"])
        standby.start(voter.address)
        standby.wait("a standby", lambda s: s.get("standbys") == standby.name)
        standby.write(".raft/snapshot", "\n")
        standby.write("key", "after the snapshot")
        for node in cluster.nodes:
            node.kill()
    finally:
        cluster.close()
    return cluster.nodes


def make_loan(top, commit):
    """The third cluster. Returns the names in `top` that belong in its archive."""
    cluster = Cluster(top)
    try:
        cluster.add_namespaces(len(LOAN_ROLES))
        stayed, stopped, owner, borrower, removed = cluster.nodes
        for count, (node, role) in enumerate(zip(cluster.nodes, LOAN_ROLES), 1):
            node.program, node.data = released(commit), f"{top}/{role}"
            node.start(stayed.address if count > 1 else None, ["-o", "voters=3,remove_after=5s"])
            write_until_done(node, "key", node.name)
            wait_voters(stayed, cluster.nodes[:min(count, 3)])
        removed.kill()
        stayed.wait("the removal", lambda s: f"member.{removed.name}" not in s)
        stopped.stop()
        stopped.start(options=["-o", f"remove_after={REMOVE_AFTER_S}s"])
        stayed.wait("the new setting", lambda s: s["remove_after"] == str(REMOVE_AFTER_S))
        stopped.stop()
        owner.stop()
        borrower.wait("the loan", lambda s: s.get("lent_votes") == f"{owner.name}={borrower.name}")
        write_until_done(borrower, "key", "before the snapshot")
        borrower.write(".raft/snapshot", "\n")
        borrower.write("key", "with a lent vote")
        stayed.kill()
        borrower.kill()
    finally:
        cluster.close()
    return LOAN_ROLES


def make_buffered(top, commit):
    """The fourth cluster. Returns the names in `top` that belong in its archive."""
    cluster, programs = Cluster(top), Programs()
    wanted = [f"lock WHERE kind = {WAL_CLAIM}",
              *(f"delegation WHERE volume = {i} AND state = 1 AND landed > 0" for i in (1, 2))]

    def is_in_snapshot():
        with contextlib.suppress(sqlite3.Error):  # there is none yet, or a newer one
            with sqlite3.connect(f"file:{last_snapshot(first)}?immutable=1", uri=True) as db:
                return all(db.execute(f"SELECT * FROM {rows}").fetchone() for rows in wanted)
    try:
        cluster.add_namespaces(len(WRITERS))
        first, second = cluster.nodes
        for node, name in zip(cluster.nodes, WRITERS):
            node.program, node.data = released(commit), f"{top}/{name}"
        first.start(options=["-o", "snapshot=50"])
        second.start(first.address, ["-nonvoter"])
        second.wait_level(LEVELS[commit])
        programs(first.mount, f"{DATABASE}; {FILL_DATABASE}")
        for name in WRITERS:
            ctl_ok(first, "volume", "create", name, "--buffered")
        for node, name in zip(cluster.nodes, WRITERS):
            writer = programs(node.path(name), "import time; fd = open('log', O_WRONLY | O_CREAT | O_APPEND)")
            writer.do(f"[write(fd, b'%d\\n' % i) for i in range({SYNCED_LINES})]; fsync(fd)")
            writer.start("[write(fd, b'%d\\n' % i) and time.sleep(0.001) "
                         f"for i in range({SYNCED_LINES}, 10**6)]")
        eventually("a snapshot with the delegations and the claim", is_in_snapshot)
        for node in cluster.nodes:
            node.kill()
    finally:
        programs.close(cluster.nodes)
        cluster.close()
    assert is_in_snapshot() and all(has_rows(first.data, rows) for rows in wanted), "try again"
    return WRITERS


def make_content(top, commit):
    """More content than one step of the migration moves. Returns the names that belong in its archive."""
    cluster = Cluster(top)
    try:
        node = cluster.add()
        node.program, node.data = released(commit), f"{top}/data"
        node.start()
        for key, text in old_content().items():
            node.write(key, text)
    finally:
        cluster.close()
    return ["data"]


def fill_consul(server):
    """Each form that raftfs-http gives a key, a session and a lock. Returns the answers about them."""
    for key, value in [("app/plain?flags=7", b"first"), ("app/plain?flags=7", b"second"), ("app/empty", b""),
                       ("app/state?flags=9", b"a key and a prefix"), ("app/state/", b"a folder"),
                       ("app/state/beneath", b"\0\xff"), ("app/implicit/a/key", b"in directories of PUT")]:
        assert server.put(key, value).json is True
    lasting = server.new_session(Name="lasting", NodeChecks=[])  # it must outlive this machine
    renewed = server.new_session(Name="renewed", TTL="24h", LockDelay="60s")
    deleting = server.new_session(APP_WRITER, Name="deleting", Behavior="delete", NodeChecks=[])
    for key in [f"app/locks/freed?acquire={lasting}", f"app/locks/freed?release={lasting}",
                f"app/locks/held?acquire={lasting}", f"app/locks/prefix?acquire={lasting}&flags=3",
                "app/locks/prefix/beneath", f"app/locks/delayed?acquire={renewed}",
                f"app/locks/ephemeral?acquire={deleting}"]:
        assert server.put(key, b"value").json is True
    return describe_consul(server)


def go_on_consul(server):
    """The same in the log after the snapshot."""
    sessions = describe_consul(server)["sessions"]
    assert server.session(f"renew/{sessions['renewed']['ID']}").status == 200
    assert server.txn(operation("set", "app/late", b"above"), operation("set", "app/late/key", b"beneath"),
                      operation("lock", "app/locks/late", Session=sessions["lasting"]["ID"])).status == 200
    answers = describe_consul(server)
    answers["expired"] = server.new_session(Name="expired", TTL="1s")
    assert server.put(f"abandoned?acquire={answers['expired']}", b"value").json is True
    return answers


def through_http(top, node, commit, work):
    with Server(top, node.mount, program=released(commit, HTTP_PROGRAM)) as server:
        return work(server)


def begin_rewrite(path):
    """The file stays marked for 250 ms."""
    f = open(path, "wb", buffering=0)
    f.write(b"half of a val")
    return f


def go_on(root):
    """Changes behind the snapshot."""
    os.rename(f"{root}/etc/app/body", f"{root}/etc/app/conf.d/moved")
    with open(f"{root}/etc/app/chunks", "r+b") as f:
        f.seek(CHUNK - 3)
        f.write(b"across two chunks")
    os.truncate(f"{root}/etc/app/chunk", 100)
    with open(f"{root}/large", "wb") as f:
        f.truncate(64 * CHUNK)
        f.write(bytes(64 * CHUNK))


def has_rows(data, source):
    with tempfile.TemporaryDirectory() as copy:
        for path in glob.glob(f"{data}/store.db*"):
            shutil.copy(path, copy)
        with sqlite3.connect(f"{copy}/store.db") as db:
            return db.execute(f"SELECT count(*) FROM {source}").fetchone()[0] > 0


def make(top, commit):
    """Returns the names in `top` that belong in the archive."""
    level = LEVELS[commit]
    has_clients = level >= LEVELS[V0_3]
    cluster = Fleet(top) if has_clients else Cluster(top)
    node = cluster.add("node1")
    node.program = released(commit)
    node.start()
    fill(node.mount)
    if level >= LEVELS[V0_1_LEVEL_1]:
        node.wait_level(level)
        fill_level_1(node.mount)
    if level >= LEVELS[V0_2]:
        fill_level_2(node.mount)
    expected = {"keys": fill_level_3(cluster)} if has_clients else {}
    if commit in since(V0_4):
        expected["snapshot consul"] = through_http(top, node, commit, fill_consul)
    if commit in since(V0_5):
        expected["large indexes"] = fill_level_5(node)
    if commit in since(V0_7):
        fill_level_7(node)
    if commit in since(V0_8):
        fill_level_8(node)
    expected["snapshot"] = describe(node.mount)
    assert node.shell("echo > .raft/snapshot").returncode == 0
    if has_clients:
        expected["snapshot volumes"] = volumes(node)
        wait_written(node)
    node.kill()
    node.restart()
    clients = go_on_level_3(cluster, expected["keys"], node.program) if has_clients else []
    if commit in since(V0_4):
        expected["consul"] = through_http(top, node, commit, go_on_consul)
        session = node.path(f".#sessions/{expected['consul'].pop('expired')}")
        eventually("a session that is due", lambda: "alive" not in os.listdir(session))
    if commit in since(V0_7):
        expected["lapsed"] = lapse(cluster, node.program, commit in since(V0_8))
    if has_clients:
        expected["volumes"] = volumes(node)
        expected["replica"] = describe(clients[0].mount)
        expected["log"] = node.read(".raft/history/edited/@log")
        wait_written(node)
    go_on(node.mount)
    held = hold_level_1(node.mount) if level >= LEVELS[V0_1_LEVEL_1] else []
    if has_clients:
        held.append(open(clients[1].path("linked")))
        fcntl.flock(held[-1], fcntl.LOCK_EX)
    if level >= LEVELS[V0_2]:
        go_on_level_2(node.mount)
        waiter = enqueue(node, lambda: subprocess.Popen(["flock", node.path("locked"), "true"]))
    expected["data"] = describe(node.mount)
    if level >= LEVELS[V0_2]:
        held.append(begin_rewrite(node.path("rewritten")))
        expected["data"]["rewritten"] = look(node.path("rewritten"))
    expected["data"].pop("ephemeral", None)
    del expected["data"]["large"]
    os.unlink(node.path("large"))  # its content is garbage, which is freed soon
    expected["data"]["."] = look(node.mount)
    for process in node, *clients:
        process.kill()
    for f in held:
        with contextlib.suppress(OSError):  # the mount is dead
            f.close()
    if level >= LEVELS[V0_2]:
        waiter.wait()
    cluster.close()
    for table in ["garbage"] + (["rewrite", "lock_wait", "tick"] if level >= LEVELS[V0_2] else []):
        assert has_rows(node.data, table), f"the table {table} was empty at the end: try again"
    for kind in LOCK_NOTES * (commit in since(V0_7)) + TAKEN_NOTES * (commit in since(V0_8)):
        assert has_rows(node.data, f"lock WHERE kind = {kind}"), f"no note of kind {kind}: try again"
    directories = dict(zip(["data", *ACCESSES], [node, *clients]))
    if commit in since(V0_5):
        assert len(value_files(node)) >= len(LARGE_VALUES) - 1
        directories |= zip(ROLES, make_standby(top, commit))
    for name, process in directories.items():
        os.rename(process.data, f"{top}/{name}")
    with open(f"{top}/expected.json", "w") as f:
        json.dump(expected, f)
    return [*directories, "expected.json"]


def pack(maker, commit, path):
    with tempfile.TemporaryDirectory() as top:
        names = maker(top, commit)
        with tarfile.open(path, "w:xz", preset=9) as tar:
            for name in names:
                tar.add(f"{top}/{name}", name)
    print(path, path.stat().st_size, "bytes")


def main():
    parser = argparse.ArgumentParser(description="Makes a release's data directory for the tests.")
    parser.add_argument("commit", choices=LEVELS)
    commit = parser.parse_args().commit
    pack(make, commit, STORED / f"{commit}.tar.xz")
    if commit == V0_1_LEVEL_0:
        pack(make_content, commit, STORED / f"{commit}-content.tar.xz")
    if commit in since(V0_6):
        pack(make_loan, commit, STORED / f"{commit}-loan.tar.xz")
    if commit in since(V0_8):
        pack(make_buffered, commit, STORED / f"{commit}-buffered.tar.xz")


if __name__ == "__main__":
    main()
