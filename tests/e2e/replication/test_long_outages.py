# SPDX-License-Identifier: MIT
"""A long -o timeout makes programs outwait an outage, and holds up nobody who ends or operates them."""
import concurrent.futures
import errno
import os
import signal
import sqlite3

import pytest

from cluster import PATIENCE_S, STRETCH, STRETCH_FACTOR, free_port
from commands import ctl, ctl_json, fails_with
from inotify import wait_applied
from lingering import LINGER, Programs, resume
from restarts import proc_text
from transactions import write_text
from waiting import eventually

pytestmark = pytest.mark.real_deadlines

OPTIONS = "timeout=3600,lock_lease=600"
CAP_S = 30
MAP = "fd = open('{}', O_RDWR); m = mmap.mmap(fd, 0)"
LOCK = "held = open('{}', O_RDWR | O_CREAT); fcntl.lockf(held, fcntl.LOCK_EX)"


class Site:
    """Programs run in `top` on `node`. Without the member `other` there is no quorum."""

    def __init__(self, fleet, place, options=OPTIONS):
        self.fleet, self.programs = fleet, Programs()
        self.member, self.other = fleet.add(), fleet.add()
        fleet.start_all(["-o", options])
        self.key = fleet.volume("volume", "rw")
        self.node, self.top = self.member, self.member.path("volume")
        if place == "client":
            self.node = fleet.client(self.key, [self.member], ["-o", options.replace(",lock_lease=600", "")])
            self.top = self.node.mount

    def run(self, statements):
        return self.programs(self.top, statements)

    def create(self, *names):
        for name in names:
            self.other.write(f"volume/{name}", "-" * 8192)

    def read(self, name):
        return self.other.read(f"volume/{name}")

    def begin_outage(self):
        self.other.pause()
        self.node.wait("the loss of the leader", lambda s: s["leader"] == "-")

    def end_outage(self):
        self.other.resume()
        self.fleet.wait_whole()

    def wait_unlocked(self):
        eventually("the end of all locks", lambda: not ctl_json(self.other.mount, "locks"))


@pytest.fixture
def sites(fleet):
    made = []
    yield lambda *args: made.append(Site(fleet, *args)) or made[0]
    for site in made:
        site.programs.close([site.other, site.node])


def kill(program):
    program.process.kill()
    assert program.process.wait(PATIENCE_S) == -signal.SIGKILL


def is_blocked(program):
    return "\nState:\tD" in proc_text(f"/proc/{program.process.pid}/status") or program.waits()


def start_blocked(site, program, line):
    program.start(line)
    eventually(f"the wait in {line}", lambda: is_blocked(program))
    site.node.status()


@pytest.mark.parametrize("place", ["member", "client"])
def test_kill_ends_a_program_in_any_call(sites, place):
    site = sites(place)
    site.create("read", "emptied", "synced", "direct")
    site.run("mkdir('made'); mkdir('listed')")
    calls = {
        "log = open('log', O_WRONLY | O_CREAT | O_APPEND); write(log, b'1')": "write(log, b'2')",
        "pass": "cat('read')",
        "d = open('made', O_RDONLY)": "mkdir('sub', dir_fd=d)",
        "d = open('listed', O_RDONLY)": "listdir(d)",
        LOCK.format("writer"): "write(held, b'x')",
        LOCK.format("closer"): "close(held)",
        LOCK.format("unlocker"): "fcntl.lockf(held, fcntl.LOCK_UN)",
        LOCK.format("checker"): "fcntl.fcntl(held, fcntl.F_GETLK, bytes(32))",
        "held = open('flock', O_RDWR | O_CREAT); fcntl.flock(held, fcntl.LOCK_EX)":
            "fcntl.flock(held, fcntl.LOCK_UN)",
        "free = open('free', O_RDWR | O_CREAT)": "fcntl.lockf(free, fcntl.LOCK_EX)",
        MAP.format("synced"): "m.flush()",
        "import async_io; fd = open('direct', O_RDWR | O_DIRECT); queue = async_io.Burst(1, 4096)":
            "queue.submit(1, fd); queue.close()",
        "all = [open(f'many{i}', O_RDWR | O_CREAT) for i in range(30)]; "
        "[fcntl.lockf(fd, fcntl.LOCK_EX) for fd in all]": None,
        "fd = open('emptied', O_WRONLY | O_TRUNC)": None}
    programs = {site.run(before): call for before, call in calls.items()}
    site.begin_outage()
    for program, call in programs.items():
        if call == "m.flush()":  # the unlocks drop its page, and a page fault would look blocked too
            program.do("m[:1] = b'x'")
        if call:
            start_blocked(site, program, call)
    for program in programs:
        program.process.kill()
    for program, call in programs.items():
        assert program.process.wait(PATIENCE_S) == -signal.SIGKILL, call
    site.end_outage()
    site.wait_unlocked()
    eventually("the store of a program without a lock", lambda: site.read("synced").startswith("x-"))
    assert site.read("log") in ("1", "12")
    site.run(LOCK.format("writer") + "; write(held, b'next'); fsync(held)")
    assert site.read("writer") == "next"


@pytest.mark.long
@pytest.mark.parametrize("place", ["member", "client"])
def test_what_an_ended_holder_has_stored_precedes_its_unlock(sites, place):
    site = sites(place)
    site.create("killed", "terminated", "forked", "shared", "neighbour")
    holders = {name: site.run(f"{LOCK.format(name + '.lock')}; {MAP.format(name)}")
               for name in ("killed", "terminated", "shared")}
    sharer, neighbour, parent = (site.run(MAP.format(name)) for name in ("shared", "neighbour", "forked"))
    paused = site.run("fd = open('log', O_RDWR | O_CREAT); write(fd, b'x')")
    successors = {name: site.programs(site.other.path("volume"), f"held = open('{name}.lock', O_RDWR)")
                  for name in holders}
    for program in *holders.values(), sharer, neighbour, parent:
        program.do("m[0]")
    site.begin_outage()
    for program in *holders.values(), neighbour:
        program.do("m[:6] = b'stored'")
    sharer.do("m[6:10] = b' too'")
    holders["terminated"].process.terminate()
    assert holders["terminated"].process.wait(PATIENCE_S) == -signal.SIGTERM
    kill(holders["killed"])
    kill(holders["shared"])
    assert parent("wait()[1] if fork() else (m.write(b'stored'), kill(getpid(), 9))") == signal.SIGKILL
    assert sharer("m[:10]") == b"stored too"
    sharer.start("m.flush()")
    start_blocked(site, paused, "write(fd, b'x')")  # behind the commit of those pages
    kill(paused)
    for name, successor in successors.items():
        successor.start(f"fcntl.lockf(held, fcntl.LOCK_EX) or cat('{name}')[:6]")
    site.end_outage()
    assert [successor.result() for successor in successors.values()] == [b"stored"] * 3
    assert sharer.result() is None and site.read("shared").startswith("stored too-")
    for program in neighbour, parent:
        program.do("m.flush(); m.close(); close(fd)")
    assert site.read("neighbour").startswith("stored-") and site.read("forked").startswith("stored-")
    site.run(MAP.format("killed") + "; write(fd, b'next'); fsync(fd); close(fd)")


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("lease_s", [8, 3], ids=["exits-first", "doubts-first"])
def test_nothing_of_a_killed_holder_lands_after_its_lock_has_passed_on(cluster, lease_s):
    cluster.add_namespaces(3)
    cluster.start_all(["-o", f"timeout=3600,lock_lease={lease_s}"])
    there, _, here = cluster.nodes
    there.wait_level()
    for name in "mapped", "written":
        there.write(name, "-" * 8)
    programs = Programs()
    try:
        sharer = programs(here.mount, MAP.format("mapped") + "; m[0]")
        holder = programs(here.mount, f"{LOCK.format('lock')}; {MAP.format('mapped')}; m[0]")
        holder.do("out = open('written', O_RDWR)")
        cluster.cut(here)
        holder.put_in_flight(here, "m[:4] = b'dead'; pwrite(out, b'dead', 0)")
        kill(holder)
        successor = programs(there.mount, LOCK.format("lock"))
        successor.do("[pwrite(open(name, O_RDWR), b'next', 0) for name in ('mapped', 'written')]")
        cluster.mend(here)
        assert sharer("m.flush()") == "EIO"  # it has seen stores that are lost
        kill(sharer)
        here.write("later", "value")
        for node in there, here:
            assert node.read("mapped") == node.read("written") == "next----"
    finally:
        cluster.mend(here)
        programs.close(cluster.nodes)


@pytest.mark.long
def test_a_taken_lock_costs_the_pages_of_its_killed_workers_and_nothing_else(cluster):
    """They are gone from /proc long before the node hears of the loss."""
    cluster.add_namespaces(3)
    cluster.start_all(["-o", "timeout=3600,lock_lease=3"])
    there, _, here = cluster.nodes
    there.wait_level()
    names = "child", "orphan", "stranger"
    for name in names:
        there.write(name, "----")
    programs = Programs()
    try:
        started = {name: programs(here.mount) for name in names}
        for name in "child", "orphan":
            started[name].do(LOCK.format(f"{name}.lock"))
            started[name].do("fork() and wait()")  # the worker answers until it is killed
            started[name].do("close(held)")
        ids = {name: program("getpid()") for name, program in started.items()}
        for name, program in started.items():
            program.do(MAP.format(name) + "; m[0]")
        neighbour = programs(here.mount, LOCK.format("neighbour.lock"))
        cluster.cut(here)
        for program in started.values():
            program.do("m[:] = b'dead'")
        started["orphan"].process.kill()
        for pid in ids.values():
            os.kill(pid, signal.SIGKILL)
        for program in started["orphan"], started["stranger"]:
            program.process.wait(PATIENCE_S)
        assert started["child"].result() is None
        eventually("the orphan's end", lambda: not os.path.exists(f"/proc/{ids['orphan']}/fd/0"))
        neighbour.put_in_flight(here, "close(held)")
        for name in "child", "orphan":
            successor = programs(there.mount, LOCK.format(f"{name}.lock"))
            successor.do(f"pwrite(open('{name}', O_RDWR), b'next', 0)")
        cluster.mend(here)
        closed = neighbour.result()
        neighbour.do(LOCK.format("neighbour.lock") + "; close(held)")  # an unlock follows all such pages
        assert (closed, [there.read(name) for name in names]) == (None, ["next", "next", "dead"])
    finally:
        cluster.mend(here)
        programs.close(cluster.nodes)


@pytest.mark.long
def test_kill_ends_a_program_behind_the_writeback_of_another(sites):
    site = sites("member", OPTIONS + ",consistency=local")
    wait_applied(site.other, site.member)
    site.create("grown", "closed")
    wait_applied(site.member, site.other)
    mappers = {name: site.run(MAP.format(name)) for name in ("grown", "closed")}
    looker = site.run("fd = open('grown', O_PATH)")
    reader = site.run("fd = open('closed', O_RDONLY)")
    os.truncate(site.other.path("volume/grown"), 3 * 8192)
    site.run(LOCK.format("lock") + "; close(held)")  # which follows that change and its invalidations
    for mapper in mappers.values():
        mapper.do("m[0]")
    site.begin_outage()
    for mapper in mappers.values():
        mapper.do("m[:1] = b'x'")
    start_blocked(site, looker, "fstat(fd).st_size")
    kill(looker)
    kill(reader)
    site.end_outage()
    for name, mapper in mappers.items():
        assert mapper("m.flush()") is None
        wait_applied(site.other, site.member)
        assert site.read(name)[:2] == "x-"


@pytest.mark.long
def test_a_database_starts_again_after_a_kill_in_an_outage(sites):
    site = sites("member")
    connect = "import sqlite3; db = sqlite3.connect('db', isolation_level=None, timeout=3600)"
    first = site.run(f"{connect}; db.executescript('PRAGMA journal_mode=WAL; CREATE TABLE t(n)')")
    second = site.run(f"{connect}; db.execute('INSERT INTO t VALUES (1)')")
    first.do("db.execute('INSERT INTO t VALUES (2)')")
    site.begin_outage()
    start_blocked(site, first, "db.execute('INSERT INTO t VALUES (0)')")
    kill(first)
    second.start("db.execute('INSERT INTO t VALUES (3)').rowcount")
    site.end_outage()
    assert second.result() == 1
    site.run(f"{connect}; db.execute('INSERT INTO t VALUES (4)'); db.close()")
    second.do("db.close()")
    site.wait_unlocked()
    db = sqlite3.connect(site.other.path("volume/db"))
    try:
        assert db.execute("SELECT n FROM t WHERE n").fetchall() == [(1,), (2,), (3,), (4,)]
        assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
    finally:
        db.close()


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("place, stop", [("member", f",{LINGER},stop=linger"), ("client", ""), ("member", ""),
                                         ("client", f",{LINGER},stop=linger")],
                         ids=["member-lingers", "client", "member", "client-lingers"])
def test_operators_do_not_wait_for_the_timeout(sites, place, stop):
    site = sites(place, OPTIONS + stop)
    writer = site.run(LOCK.format("file"))
    site.begin_outage()
    start_blocked(site, writer, "write(held, b'x')")
    late = site.fleet.new_client(site.key, [site.member])
    late.spawn(options=["-o", "timeout=3600"])
    patience_s = CAP_S + PATIENCE_S
    with concurrent.futures.ThreadPoolExecutor() as pool:
        commands = [
            pool.submit(ctl, site.member, "lead", site.other.name, status=4),
            pool.submit(ctl, site.member, "members", "add", "new", f"127.0.0.1:{free_port()}", status=4),
            pool.submit(ctl, site.node, "lock", "-t", "0", "other", "true", status=124)]
        ctl(site.node, "lock", "-t", "0.1", "other", "true", status=124)
        site.node.wait("the cause", lambda s: "no quorum" in s["health"])
        ctl(site.node, "wait", "-t", "0.1", status=4)
        for command in commands:
            command.result(patience_s)
    late.hear("serves")
    late.stop()
    assert writer.waits()
    site.node.stop(patience_s)
    if stop:
        site.node.restart()
        site.end_outage()
    assert writer.result() in ((1, "ETIMEDOUT") if stop else ("EROFS", "ETIMEDOUT"))


@pytest.mark.long
@pytest.mark.parametrize("place", ["member", "client"])
def test_a_planned_stop_leaves_unsent_calls_to_its_successor(sites, monkeypatch, place):
    monkeypatch.setenv(STRETCH, str(STRETCH_FACTOR))  # the truncations must be pending until the outage
    site = sites(place, f"{OPTIONS},{LINGER},stop=linger")
    site.create("read", "emptied", "rewritten", "synced", "cut", "signalled")
    site.run("[mkdir(name) for name in 'abc']; close(open('b/gone', O_CREAT))")
    calls = {
        "log = open('log', O_RDWR | O_CREAT | O_APPEND); write(log, b'1')": ("write(log, b'2')", 1),
        "pass": ("cat('read')[:1]", b"-"),
        "d = open('a', O_RDONLY)": ("mkdir('sub', dir_fd=d)", None),
        "d = open('b', O_RDONLY)": ("unlink('gone', dir_fd=d)", None),
        "d = open('c', O_RDONLY)": ("listdir(d)", []),
        "fd = open('cut', O_RDWR)": ("ftruncate(fd, 1)", None),
        "free = open('free', O_RDWR | O_CREAT)": ("fcntl.lockf(free, fcntl.LOCK_EX)", None),
        f"{LOCK.format('lock')}; {MAP.format('synced')}; m[0]": ("m.write(b'x') and m.flush()", None),
        "txn = open('.raft/txn', O_RDWR)": ("write(txn, b'put %s t\\ncommit' % key) > 0", True),
        "fd = open('emptied', O_WRONLY | O_TRUNC)": ("close(fd)", None),
        "fd = open('rewritten', O_WRONLY | O_TRUNC)": ("write(fd, b'new') and close(fd)", None)}
    up, key = ("../", b"volume/put") if place == "member" else ("", b"put")
    killed = site.run("import signal; signal.signal(signal.SIGUSR1, lambda *_: 0)")
    programs = {site.run(f"key = {key}; " + before.replace(".raft", up + ".raft")): call
                for before, call in calls.items()}
    site.begin_outage()
    for program, (call, _) in programs.items():
        start_blocked(site, program, call)
    start_blocked(site, killed, "cat('signalled')")
    killed.process.send_signal(signal.SIGUSR1)  # the kernel tells only of the first signal
    site.node.stop(CAP_S + PATIENCE_S)
    resume(site.node)
    kill(killed)
    site.end_outage()
    assert {call: program.result() for program, (call, _) in programs.items()} == dict(calls.values())
    expected = {"log": "12", "cut": "-", "synced": "x-", "put": "t", "emptied": "", "rewritten": "ne"}
    assert {name: site.read(name)[:2] for name in expected} == expected
    assert [os.listdir(site.other.path(f"volume/{name}")) for name in "ab"] == [["sub"], []]


@pytest.mark.parametrize("call", ["attribute", "transaction"])
def test_a_node_that_has_not_joined_calls_nothing_unsupported(cluster, call):
    """Its store has no feature level yet. The answer is still "nothing happened"."""
    node = cluster.add()
    node.start(join=f"127.0.0.1:{free_port()}", options=["-o", "timeout=0.1"])
    assert node.status()["feature_level"] == "0"
    if call == "attribute":
        fails_with(errno.EROFS, os.setxattr, node.mount, "user.name", b"value")
        return
    with open(node.path(".raft/txn"), "r+b", buffering=0) as f:
        assert write_text(f.fileno(), "put key value\ncommit\n") == "EROFS"
