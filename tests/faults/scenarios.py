# SPDX-License-Identifier: MIT
"""scenarios.py - what the cluster does while the sweep injects a fault into node1.

A scenario starts from a copy of prepared data directories. Its action can be repeated: that is how
it is completed after the fault. Scenarios are small, since each call in one is several points.
"""
import contextlib
import errno
import glob
import os
import select
import shutil
import sqlite3
import subprocess
from collections.abc import Callable
from typing import Any, NamedTuple

from cluster import PATIENCE_S, Node
from commands import ctl_ok
from corruption import flip
from injector import EFFECTS, Point
from released import V0_1_LEVEL_0, released
from soak_worker import root_of
from trial import EDITED, VOLUME, Interrupted, Trial, value

PAGE_BYTES = 4096
SEGMENT_BYTES = 512 * 1024  # as in small_segments.c
HISTORY_FILE_BYTES = 64 * 1024  # as in value_files.h
FILLER = bytes(range(256)) * 256


# ---- Prepared data directories ----

def found(t: Trial) -> None:
    t.start(t.victim)
    for node in t.others:
        t.spawn(node, t.victim)
    t.start(*t.others)
    t.wait_voters()
    for name, size in ("small", 20), ("medium", 3000), ("large", 10000), ("doomed", 5000):
        t.do("a write", lambda: t.put(t.victim, name, value(name, size)))


def stop(t: Trial, *nodes: Node) -> None:
    for node in nodes:
        t.do("catching up", lambda: t.check_files(node))
    for node in nodes:
        t.end(node, Node.stop)


def prepare_plain(t: Trial) -> None:
    t.options += f",timeout={PATIENCE_S}"  # not all of these requests can be repeated
    found(t)
    t.victim.wait_level()
    for size in 10, 2000, HISTORY_FILE_BYTES, 30:  # the history stores each size in another way
        t.do("a write", lambda: t.put(t.victim, EDITED, value(f"of {size}", size)))
        t.past[int(t.victim.read(f".raft/history/{EDITED}/@log").split()[0])] = value(f"of {size}", size)
    t.do("an attribute", lambda: os.setxattr(t.victim.path(EDITED), "user.note", b"kept"))
    ctl_ok(t.victim, "volume", "create", VOLUME)
    ctl_ok(t.victim, "client", "add", "client1", VOLUME, "ro")
    t.listings.update({name: t.victim.read(name) for name in (".raft/volumes", ".raft/clients")})
    t.do("a TTL", lambda: os.setxattr(t.victim.path("medium"), "user.raftfs.ttl", b"1000d"))
    take_snapshot(t)
    shutil.copy(glob.glob(f"{t.victim.data}/snapshots/*")[0], f"{t.cluster.top}/backup.db")
    stop(t, *t.nodes)


def prepare_old(t: Trial) -> None:
    """Stored data in the oldest formats, which the next start migrates."""
    for node in t.nodes:
        node.program = released(V0_1_LEVEL_0)
        node.key_file = None  # it has no such option
    t.options = "timeout=1"
    found(t)
    stop(t, *t.nodes)
    for path in glob.glob(f"{t.cluster.top}/*.data/log/*"):  # only zeroes are cut off
        assert used_bytes(path) < SEGMENT_BYTES
        os.truncate(path, SEGMENT_BYTES)


def segments(node: Node) -> list[str]:
    return sorted(glob.glob(f"{node.data}/log/*.seg"))


def used_bytes(segment: str) -> int:
    with open(segment, "rb") as f:
        return len(f.read().rstrip(b"\0"))


def fill(t: Trial, node: Node, size: int) -> None:
    """Grows the log, but not the store."""
    for _ in range(size // len(FILLER)):
        t.do("a write", lambda: t.put(node, "filler", FILLER))
    t.do("a write", lambda: t.put(node, "filler", b"x" * (size % len(FILLER))))


def prepare_long_log(t: Trial) -> None:
    """The victim's only segment is almost full."""
    found(t)
    while (left := SEGMENT_BYTES - used_bytes(segments(t.victim)[0])) > 128 * 1024:
        fill(t, t.victim, (left - 96 * 1024) // 2)
    t.do("a write", lambda: t.put(t.victim, "filler", b""))
    stop(t, *t.nodes)
    assert len(segments(t.victim)) == 1


def prepare_behind(t: Trial) -> None:
    """The other nodes have compacted entries that the victim lacks."""
    def compacted() -> bool:
        t.put(t.others[0], "filler", b"")
        return not any(segments(node)[0].endswith("01.seg") for node in t.others)

    found(t)
    stop(t, t.victim)
    fill(t, t.others[0], SEGMENT_BYTES)
    stop(t, *t.others)  # only what the store has synced is compacted
    t.options += ",snapshot=4"
    t.start(*t.others)
    t.until("compaction", compacted)
    t.do("a write", lambda: t.put(t.others[0], "large", value("missed", 9000)))
    t.do("a delete", lambda: t.remove(t.others[0], "doomed"))
    for node in t.others:
        t.do("catching up", lambda: t.check_files(node))
        t.do("a snapshot", lambda: t.request(node, ".raft/snapshot", "\n"))
    stop(t, *t.others)


TEMPLATES = {"plain": prepare_plain, "old": prepare_old, "long log": prepare_long_log,
             "behind": prepare_behind}


# ---- Bits ----

def pages(database: str) -> dict[str, list[int]]:
    """Of each table and index in a database of a stopped node."""
    found: dict[str, list[int]] = {}
    with contextlib.closing(sqlite3.connect(f"file:{database}?immutable=1", uri=True)) as db:
        for name, page in db.execute("SELECT name, pageno FROM dbstat"):
            found.setdefault(name, []).append(page)
    return found


def flip_page(database: str, page: int) -> None:
    """The bit is in the last row, if the page has one."""
    flip(database, page * PAGE_BYTES - 10)


# ---- Before the fault ----

def start_others(t: Trial) -> None:
    t.start(*t.others)
    t.do("a leader", lambda: t.check_files(t.others[0]))


def start_with(t: Trial, leader: Node) -> None:
    t.start(*t.nodes)
    t.wait_voters()
    t.do("a transfer of leadership", lambda: t.request(leader, ".leader", leader.name))
    t.do("catching up", lambda: t.check_files(t.victim))


def as_leader(t: Trial) -> None:
    start_with(t, t.victim)


def as_follower(t: Trial) -> None:
    start_with(t, t.others[0])


def after_kill(t: Trial) -> None:
    """With a WAL to recover, and entries to catch up on."""
    as_follower(t)
    t.do("a write", lambda: t.put(t.victim, "small", b"before the kill"))
    t.do("a flush of the store", t.verify)
    t.end(t.victim)
    t.do("a write", lambda: t.put(t.others[0], "missed", b"while it was down"))


def before_compaction(t: Trial) -> None:
    """A stop syncs the store. Only the newest entries, which always stay, hold the first segment."""
    as_follower(t)
    next_segment(t)
    t.do("a write", lambda: t.put(t.victim, "small", b"in the second segment"))
    t.end(t.victim, Node.stop)
    t.options += ",snapshot=10"
    start(t)


def wiped(t: Trial) -> None:
    shutil.rmtree(t.victim.data)
    start_others(t)


def with_bad_page(t: Trial) -> None:
    store = f"{t.victim.data}/store.db"
    flip_page(store, pages(store)["body"][1])
    t.start(*t.nodes)
    t.wait_voters()


def with_bad_log(t: Trial) -> None:
    flip(segments(t.victim)[0], 4096 + 64)
    start_others(t)


def without_data(t: Trial) -> None:
    for node in t.nodes:
        shutil.rmtree(node.data)


# ---- Actions ----

def start(t: Trial) -> None:
    t.start(t.victim)
    t.do("reading", lambda: t.check_files(t.victim))


def write(t: Trial) -> None:
    t.do("a creation", lambda: t.put(t.victim, "new", b"value"))
    t.do("an overwrite", lambda: t.put(t.victim, "large", value("second", 6000)))
    t.do("a delete", lambda: t.remove(t.victim, "doomed"))
    t.do("reading", lambda: t.check_files(t.victim))


def write_and_stop(t: Trial) -> None:
    """A stop makes the checkpoint that otherwise takes 8 MiB of changes."""
    t.start(t.victim)
    t.do("an overwrite", lambda: t.put(t.victim, "large", value("second", 6000)))
    t.victim.process.terminate()
    t.until("the stop", lambda: t.victim.process.poll() is not None)
    if t.victim.process.returncode:
        raise Interrupted("the stop")
    t.end(t.victim, Node.reap)


def take_snapshot(t: Trial) -> None:
    t.do("a snapshot", lambda: t.request(t.victim, ".raft/snapshot", "\n"))


def snapshot(t: Trial) -> None:
    t.do("a write", lambda: t.put(t.victim, "small", b"in the snapshot"))
    take_snapshot(t)


def next_segment(t: Trial) -> None:
    def begun() -> bool:
        t.put(t.victim, "filler", FILLER[:30000])
        return not segments(t.victim)[-1].endswith("01.seg")

    t.until("the next segment", begun)


def compact(t: Trial) -> None:
    def compacted() -> bool:
        t.put(t.victim, "small", b"after the first segment")
        return not segments(t.victim)[0].endswith("01.seg")

    t.until("compaction", compacted)


def change_members(t: Trial) -> None:
    def set_role(node: Node, role: str) -> None:
        try:
            t.request(t.victim, f".raft/members/{node.name}", role)
        except OSError as e:  # EBUSY: it has not heard from enough voters yet
            raise OSError(errno.EROFS, str(e)) if e.errno == errno.EBUSY else e

    def remove(name: str) -> None:
        with contextlib.suppress(FileNotFoundError), root_of(t.victim) as root:
            os.unlink(f"{root}/.raft/members/{name}")

    if len(t.nodes) == 3:
        t.add_node(Point(t.point.scenario)).own_options = ["-nonvoter"]
        t.spawn(t.nodes[3], t.victim)
    guest = t.nodes[3]
    if guest.name not in t.removed:
        t.until("the join", lambda: f"member.{guest.name}" in t.status(t.victim))
        t.do("a promotion", lambda: set_role(guest, "voter"))
        t.do("a demotion", lambda: set_role(guest, "nonvoter"))
    t.removed.add(guest.name)
    t.do("a removal", lambda: remove(guest.name))


def join(t: Trial) -> None:
    if not t.victim.process:
        t.spawn(t.victim, t.others[0])
    start(t)
    t.wait_voters()


def upgrade(t: Trial) -> None:
    start(t)
    t.until("the new level", lambda: t.status(t.victim)["feature_level"] != "0")
    t.do("a write", lambda: t.put(t.victim, "large", value("upgraded", 6000)))


def record_and_forget(t: Trial) -> None:
    """A query writes what the history has queued. Forgetting removes a file, and rewrites history.db."""
    def has_answered() -> bool:
        assert t.check_history() or t.plan.fired, "the history lacks a value"
        return True

    t.do("an overwrite", lambda: t.put(t.victim, "medium", value("second", HISTORY_FILE_BYTES)))
    t.do("an overwrite", lambda: t.put(t.victim, "medium", value("third", 2000)))
    t.until("a query", has_answered)
    t.do("forgetting", lambda: t.request(t.victim, ".raft/history/medium/@forget", "\n"))
    t.until("a query", has_answered)


def scrub(t: Trial) -> None:
    t.until("a clean scrub", t.verify)


def repair(t: Trial) -> None:
    """A process that ends during the installation does not announce it; the later scrub must pass."""
    start(t)
    t.until("the repair", lambda: t.exits or t.has_said(t.victim, "is repaired")
            or t.has_said(t.victim, "restarted in place"))


def resynchronize(t: Trial) -> None:
    start(t)
    t.wait_voters()


def run_restore(t: Trial) -> subprocess.CompletedProcess[str]:
    """The log retries a failed write for as long as the fault lasts, so the fault then ends."""
    def has_ended() -> bool:
        if process.poll() is None and t.has_lasted() and select.select([process.stderr], [], [], 0)[0]:
            t.plan.effect = EFFECTS.index("once")
        return process.poll() is not None

    node = t.victim
    argv = [node.program, "--restore", f"{t.cluster.top}/backup.db", "-id", node.name, "-addr", node.address,
            "-data", node.data]
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True,
                          env={**os.environ, **node.environment}) as process:
        try:
            t.until("the end of the restore", has_ended, patient=True)
        finally:
            process.kill()
        return subprocess.CompletedProcess(argv, process.wait(), "", process.communicate()[1])


def restore(t: Trial) -> None:
    """A restore that fails leaves a directory that the next one accepts."""
    node = t.victim
    if not node.process:
        done = run_restore(t)
        node.lines = done.stderr.splitlines()
        t.end(node, Node.check_output)  # a sanitizer also exits with 1
        if done.returncode:
            assert t.plan.armed and t.plan.fired, "a restore fails without a fault"
            assert done.stderr if done.returncode == 1 else t.point.effect in ("kill", "power-cut"), done
            cannot_delete = (t.point.call, t.point.effect) == ("unlink", "persistent")
            if done.returncode < 0 or "fatal: " in done.stderr or cannot_delete:  # it could not clean up
                shutil.rmtree(node.data)
            raise Interrupted("the restore")
        t.plan.armed = False
        t.spawn(node)
        for other in t.others:
            t.spawn(other, node)
    t.start(*t.nodes)


class Scenario(NamedTuple):
    template: str
    before: Callable[[Any], None]  # both take a `trial`
    action: Callable[[Any], None]
    corrupts: bool = False
    trial: type[Trial] = Trial


SCENARIOS = {
    "start": Scenario("plain", after_kill, start),
    "write": Scenario("plain", as_leader, write),
    "stop": Scenario("plain", as_follower, write_and_stop),
    "snapshot": Scenario("plain", as_follower, snapshot),
    "install": Scenario("behind", start_others, start),
    "roll": Scenario("long log", as_follower, next_segment),
    "compact": Scenario("long log", before_compaction, compact),
    "members": Scenario("plain", as_leader, change_members),
    "join": Scenario("plain", wiped, join),
    "join-late": Scenario("behind", wiped, join),
    "upgrade": Scenario("old", start_others, upgrade),
    "history": Scenario("plain", as_follower, record_and_forget),
    "scrub": Scenario("plain", as_follower, scrub),
    "repair": Scenario("plain", with_bad_page, repair, corrupts=True),
    "resync": Scenario("plain", with_bad_log, resynchronize, corrupts=True),
    "restore": Scenario("plain", without_data, restore),
}
