# SPDX-License-Identifier: MIT
"""A node decides the locks of SQLite's transactions in WAL mode itself."""
import errno
import os
import random

import pytest

from cluster import PATIENCE_S, RAFTFS, STRETCH
from commands import ctl, ctl_json
from lingering import LINGER, Programs, resume
from locking import applied
from released import LEVELS, PREVIOUS, released
from restarts import install
from waiting import eventually

PATIENT = f"timeout={10 * PATIENCE_S}"
STEADY = ["-o", f"lock_lease={10 * PATIENCE_S},{PATIENT}"]

CONNECT = "import wal_user; db = wal_user.Database()"
CONNECT_PATIENTLY = f"import wal_user; db = wal_user.Database({10 * PATIENCE_S})"
CREATE = "db('PRAGMA journal_mode=WAL', 'CREATE TABLE t(n)', 'INSERT INTO t VALUES(0)')"
READ = "db('SELECT n FROM t')"
RAISE = "db('BEGIN IMMEDIATE', 'UPDATE t SET n = n + 1')"
COMMIT = "db('COMMIT')"
IS_CHECKPOINT_BUSY = "db('PRAGMA wal_checkpoint(TRUNCATE)')"
LOCKED = "database is locked"

OPEN = "import wal_user; shm = wal_user.Bytes()"
USE = f"{OPEN}; shm.set('r', 128)"


@pytest.fixture
def programs(fleet):
    started = Programs()
    yield started
    started.close([*fleet.nodes, *fleet.clients])


def start(fleet, kind, options=()):
    """Returns a node of that kind, and the same directory on it and on another node."""
    fleet.start(1 if kind == "client" else 2, [*STEADY, *options])
    other = fleet.leader()
    other.wait_level()
    if kind == "client":
        node = fleet.client(fleet.volume("v", "rw"), options=["-o", PATIENT, *options])
        return node, node.mount, other.path("v")
    (node,) = fleet.others(other)
    return node, node.mount, other.mount


def restart(node):
    """A client reports the name of its credential."""
    ctl(node.mount, "restart")


def listed(directory):
    """The locks and waits on WAL bytes."""
    return [(lock["state"], lock["start"], lock["pid"]) for lock in ctl_json(directory, "locks")
            if 120 <= lock["start"] < 128]


def enqueue(program, line, directory):
    program.start(line)
    eventually("a place in the queue", lambda: any(
        (state, pid) == ("waiting", program.process.pid) for state, _, pid in listed(directory)))


# ---- SQLite ----

@pytest.mark.parametrize("kind", ["member", "client"])
def test_a_query_takes_no_log_entry_and_an_insert_two(fleet, programs, kind):
    """With replicated locks they take 2 and 8. The margin is for ticks and writeback."""
    node, here, _ = start(fleet, kind)
    user = programs(here, f"{CONNECT}; {CREATE}")
    member = node if kind == "member" else fleet.leader()
    before = applied(member)
    assert user(f"{{{READ} for _ in range(100)}}") == {0}
    after_queries = applied(member)
    assert user("{db('INSERT INTO t VALUES(1)') for _ in range(50)}") == {None}
    assert after_queries - before < 50 and applied(member) - after_queries < 50 * 3
    assert node.metric("wal_locks_total") >= 100 + 50 * 2


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("kind", ["member", "client"])
def test_writers_keep_a_counter_beside_a_kill_and_a_restart(fleet, programs, kind):
    node, here, there = start(fleet, kind)
    victim = programs(here, f"{CONNECT}; {CREATE}")
    writers = [programs(here, f"{CONNECT_PATIENTLY}; db('PRAGMA wal_autocheckpoint=5')") for _ in range(4)]
    assert victim(RAISE) is None
    for writer in writers:
        writer.start(f"{{{RAISE} or {COMMIT} for _ in range(15)}}")
    victim.process.kill()
    restart(node)
    assert [writer.result() for writer in writers] == [{None}] * 4
    for writer in writers:
        writer.do("db.connection.close()")
    victim.process.wait()
    assert programs(there, CONNECT_PATIENTLY)(f"{READ}, db('PRAGMA integrity_check')") == (60, "ok")


@pytest.mark.long
@pytest.mark.parametrize("kind", ["member", "client"])
def test_transactions_outlast_a_restart_in_place_and_a_planned_stop(fleet, programs, kind):
    node, here, there = start(fleet, kind, ["-o", f"{LINGER},stop=linger"])
    writer = programs(here, f"{CONNECT}; {CREATE}")
    reader, rival = (programs(here, CONNECT) for _ in range(2))
    remote = programs(there, f"{CONNECT}; {OPEN}")

    def stop_and_resume(node):
        node.stop()
        resume(node)

    for value, interruption in enumerate([restart, stop_and_resume]):
        assert reader(f"db('BEGIN') or {READ}") == value and writer(RAISE) is None
        interruption(node)
        assert rival(RAISE) == remote(READ) == LOCKED and remote("shm.set('w', 121)") == "EAGAIN"
        assert writer(COMMIT) is None and rival(IS_CHECKPOINT_BUSY) == 1
        assert reader(f"{READ}, {COMMIT}") == (value, None)
        assert rival(IS_CHECKPOINT_BUSY) == 0 and node.metric("wal_locks_total") > 0
    for user in writer, reader, rival:
        user.do("db.connection.close()")
    assert remote(READ) == 2


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("kind", ["local", "linearizable", "client"])
def test_a_query_returns_no_old_rows_after_the_database_was_taken(fleet, programs, kind):
    """A member still trusts its lease, which is longer than the leader's. SQLite retries for 10 s."""
    fleet.start(2, ["-o", f"lock_lease=3,{PATIENT}"])
    other = fleet.leader()
    key = fleet.volume("v", "rw")
    if kind == "client":
        node = fleet.client(key, options=["-o", f"{PATIENT},consistency=local"])
    else:
        node = fleet.add()
        node.start(other.address, [*STEADY, "-o", f"consistency={kind}"])
        fleet.wait_whole()
    other.wait_level()
    here = node.mount if kind == "client" else node.path("v")
    eventually("the volume", lambda: os.path.isdir(here))
    user = programs(here, f"{CONNECT}; {CREATE}")
    assert user(READ) == 0
    node.pause()
    successor = programs(other.path("v"), CONNECT)
    eventually("the takeover", lambda: successor("db('UPDATE t SET n = 1')") is None)
    user.block(READ)
    node.resume()
    assert user.result() in ("locking protocol", "disk I/O error", LOCKED)
    assert successor(READ) == 1


# ---- Buffered volumes ----

@pytest.fixture
def buffered(fleet, monkeypatch):
    """Two members, with the volume `v`."""
    monkeypatch.setenv("RAFTFS_DELEGATE", "1")
    node, _, _ = start(fleet, "member")
    fleet.ctl("volume", "create", "v", "--buffered")
    return node, *fleet.others(node)


@pytest.mark.long
def test_neither_a_lock_nor_an_unlock_waits_for_buffered_changes(buffered, programs):
    """A batch may leave at any time, so this is repeated until a change is still not applied."""
    node, _ = buffered
    user = programs(node.path("v"), f"{USE}; shm.set('w', 120); made = 0")
    change = ("mkdir(str(made := made + 1)), shm.set('u', 120), shm.set('w', 120), shm.set('u', 120),"
              "path.exists(f'../.raft/local/v/{made}'), shm.set('w', 120)")
    eventually("a change that is still buffered", lambda: user(change)[4] is False)


@pytest.mark.long
def test_a_database_that_moves_in_a_buffered_volume_stays_whole(buffered, programs):
    """SQLite calls no fsync. A user that is killed leaves its log, and an open transaction."""
    programs(buffered[0].path("v"), f"{CONNECT}; {CREATE}; db.connection.close()")
    for turn, node in enumerate([*buffered, *buffered]):
        user = programs(node.path("v"), CONNECT_PATIENTLY)
        assert user(f"{READ}, db('PRAGMA integrity_check')") == (20 * turn, "ok")
        user("db('PRAGMA synchronous=OFF', 'PRAGMA wal_autocheckpoint=7')")
        assert user(f"{{{RAISE} or {COMMIT} for _ in range(20)}}") == {None}
        before = applied(node)
        assert user(f"{{{READ} for _ in range(100)}}") == {20 * turn + 20}
        assert applied(node) - before < 50
        if turn in (1, 2):
            assert user(RAISE) is None
            user.process.kill()
            user.process.wait()
        else:
            user.do("db.connection.close()")


# ---- Other users of those bytes ----

@pytest.mark.repeats
@pytest.mark.parametrize("kind,seed", [("member", 1), ("client", 2), ("member", 3), ("member", 4)])
def test_any_calls_end_as_on_a_local_disk(fleet, programs, tmp_path, kind, seed):
    node, here, _ = start(fleet, kind)
    pairs = [(programs(here, USE), programs(str(tmp_path), USE)) for _ in range(3)]
    rng = random.Random(seed)
    for step in range(400):
        first = rng.choice([119, 120, 120, 121, 121, 122, 126, 127])
        span = f"{first}, {rng.choice([1, 1, 1, 2, 3])}"
        line = rng.choices([f"shm.set('r', {span})", f"shm.set('w', {span})", f"shm.set('u', {span})",
                            f"bool(shm.find({rng.choice('rw')!r}, {span}))", "shm.set('u', 120, 8)",
                            "shm.set('r', 128)", "shm.set('u', 128)", "shm.reopen()"],
                           [6, 4, 6, 5, 2, 3, 1, 0.5])[0]
        on_mount, on_disk = rng.choice(pairs)
        assert on_mount(line) == on_disk(line), (step, line)
    assert node.metric("wal_locks_total") > 0


@pytest.mark.long
def test_locks_that_move_while_they_are_released_exclude_and_leave_nothing(fleet, programs):
    _, here, there = start(fleet, "member")
    users = [programs(here, f"{USE}; import random") for _ in range(3)]
    for user in users:
        user.start("{shm.raise_counter(random.random() < 0.2) for _ in range(60)}")
    assert [user.result() for user in users] == [{None}] * 3
    assert os.stat(f"{there}/db-shm").st_size == 180
    eventually("the last unlock", lambda: not listed(here))


def test_local_locks_are_found_listed_and_queued_for(fleet, programs):
    node, here, there = start(fleet, "member")
    holder, first = programs(here, f"{USE}; shm.set('w', 120, 2)"), programs(here, USE)
    second = programs(here, OPEN)
    pid = holder.process.pid
    assert first("shm.find('r', 121)") == second("shm.find('w', 0, 121)") == ("w", 120, 2, pid)
    assert (listed(here), listed(there)) == ([("held", 120, pid)], [])
    for waiter in first, second:
        enqueue(waiter, "shm.wait('w', 120)", there)
    assert listed(there)[0] == ("held", 120, pid)
    holder.do("shm.set('u', 120, 2)")
    assert first.result() is None and holder("shm.set('r', 120)") == "EAGAIN"
    first.do("shm.set('u', 120)")
    assert second.result() is None
    second.do("shm.set('u', 120)")
    before = node.metric("wal_locks_total")
    holder.do("shm.wait('w', 120)")
    assert node.metric("wal_locks_total") == before + 1

    first.do("shm.set('w', 121)")
    enqueue(holder, "shm.wait('w', 121)", there)
    assert first("shm.wait('w', 120)") == errno.errorcode[errno.EDEADLK]
    first.do("shm.reopen()")
    assert holder.result() is None


@pytest.mark.long
@pytest.mark.parametrize("change", ["shm.set('u', 128)", "rename('db-shm', 'other')", "unlink('db-shm')"],
                         ids=["unlock", "rename", "unlink"])
def test_a_local_lock_still_excludes_other_nodes_after(fleet, programs, change):
    _, here, there = start(fleet, "member")
    holder, remote = programs(here, f"{USE}; shm.set('w', 120)"), programs(there, OPEN)
    holder.do(change)
    assert remote("shm.set('r', 120)") == "EAGAIN"
    holder.do("shm.set('u', 120, 9)")
    remote.do("shm.set('w', 120, 9)")


@pytest.mark.long
def test_an_unlock_commits_only_its_holders_truncation(fleet, programs, monkeypatch):
    monkeypatch.setenv(STRETCH, "1000")
    node, here, _ = start(fleet, "member")
    for name in "own", "strangers":
        node.write(name, "old")
    programs(here, "key = open('strangers', O_WRONLY | O_TRUNC)")
    holder = programs(here, f"{USE}; shm.set('w', 120); key = open('own', O_WRONLY | O_TRUNC)")
    holder.do("shm.set('u', 120)")
    (other,) = fleet.others(node)
    assert (os.stat(other.path("own")).st_size, other.read("strangers")) == (0, "old")


@pytest.mark.long
def test_a_lock_settles_a_change_that_has_timed_out(fleet, programs, monkeypatch):
    """Only a later command keeps that change from landing under the lock."""
    monkeypatch.setenv(STRETCH, "1000")
    node, here, _ = start(fleet, "member")
    user = programs(here, f"{USE}; shm.set('w', 120); write(shm.fd, b'x'); fsync(shm.fd)")
    assert user("getxattr('.status', 'trusted.raftfs.lose') and write(shm.fd, b'y')") == "ETIMEDOUT"
    user.do("shm.set('u', 120)")
    before = applied(node)
    user.do("shm.set('r', 123)")
    assert applied(node) > before


@pytest.mark.long
def test_a_lock_needs_a_quorum_and_an_unlock_does_not(fleet, programs):
    node, here, _ = start(fleet, "member", ["-o", "consistency=local"])
    user = programs(here, f"{USE}; shm.set('w', 120)")
    (other,) = fleet.others(node)
    other.pause()
    user.do("shm.set('u', 120)")
    user.start("shm.set('w', 120)")
    node.wait("the loss of the leader", lambda s: s["leader"] == "-")
    assert node.metric("wal_locks_total") == 1
    other.resume()
    assert user.result() is None and node.metric("wal_locks_total") == 2


@pytest.mark.long
def test_a_lock_fails_after_its_file_was_taken(fleet, programs):
    """The lock follows the resumption at once, so the node may not have asked the log yet."""
    fleet.start(1, ["-o", "lock_lease=3"])
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v", "rw"), options=["-o", PATIENT])
    user = programs(client.mount, f"{USE}; shm.set('r', 123); shm.set('u', 123)")
    client.pause()
    successor = programs(member.path("v"), OPEN)
    eventually("the takeover", lambda: successor("shm.set('w', 120)") is None)
    user.block("shm.set('r', 123)")
    client.resume()
    assert user.result() == "EIO"


@pytest.mark.long
def test_a_transaction_outlasts_an_upgrade_and_the_way_back(fleet, programs):
    node = fleet.add()
    node.program = f"{fleet.top}/raftfs"
    install(node.program, released(PREVIOUS))
    node.start(options=[*STEADY, "-o", f"max_level={LEVELS[PREVIOUS]}"])
    node.wait_level(LEVELS[PREVIOUS])
    writer, rival = programs(node.mount, f"{CONNECT}; {CREATE}"), programs(node.mount, CONNECT)
    for count, daemon in enumerate([RAFTFS, released(PREVIOUS)], 1):
        assert writer(RAISE) is None and node.metric("wal_locks_total") > 0
        install(node.program, daemon)
        restart(node)
        assert rival(RAISE) == LOCKED
        assert (writer(COMMIT), rival(READ)) == (None, count)
