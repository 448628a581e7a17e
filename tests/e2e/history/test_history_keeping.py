# SPDX-License-Identifier: MIT
"""How long history lasts: restarts, crashes, gaps, its limit, full disks, and forgetting."""
import contextlib
import errno
import os
import sqlite3
import subprocess
import time

import pytest

from cluster import RAFTFS, until_done
from commands import ctl, fails
from corruption import flip
from costs import history_io
from disks import small_disks
from faults import FaultyDisk
from histories import describe, files_of, index, kinds, log, shell, stored_bytes, wait_written
from restarts import restart
from waiting import eventually


MIB = 1024 * 1024


def start_alone(cluster, *options):
    node = cluster.add()
    node.start(options=[word for option in options for word in ("-o", option)])
    node.wait_level()
    return node


def restart_with(node, option):
    node.stop()
    node.start(options=["-o", option])
    node.wait_quorum(1)


@pytest.mark.long
def test_rm_rf_of_1000_files_is_undone_after_any_restart(cluster):
    node = start_alone(cluster)
    for d in range(10):
        ctl(node, "txn", input=f"mkdirs tree/{d}\n" + "".join(
            f"put tree/{d}/{i} {d}.{i}\n" for i in range(100)) + "commit\n")
    then, before = index(node), describe(node.path("tree"))
    shell(node, "rm -rf tree")
    lines = log(node)
    with open(node.path(".raft/history/@log.1")) as held:
        restart(node)
        assert held.read().split()[4:8] == ["delete", "-", "1", "/tree/"]
    node.stop()
    node.restart()
    until_done(lambda: node.write("last", "1"))
    shell(node, "echo 2 >last; mkdir end")
    wait_written(node)
    node.kill()
    node.restart()
    node.wait_quorum(1)
    assert log(node)[3:] == lines  # nothing is lost, or recorded twice
    ctl(node, "undo", "tree", "--to", then)
    ctl(node, "undo", "last")
    assert describe(node.path("tree")) == before and node.read("last") == "1"
    assert {os.stat(path).st_mode & 0o777 for path in files_of(node)} == {0o600}


def test_a_log_that_is_replayed_is_not_recorded_twice(cluster, top):
    """As after a power cut, in which the store has lost more than the history."""
    node = start_alone(cluster)
    node.stop()
    subprocess.run(f"cp {node.data}/store.db* {top}", shell=True, check=True)
    node.restart()
    node.wait_quorum(1)
    shell(node, "echo 1 >f; echo 2 >f; echo 3 >>f")
    lines = log(node)
    node.stop()
    subprocess.run(f"rm {node.data}/store.db*; cp {top}/store.db* {node.data}", shell=True, check=True)
    node.restart()
    assert until_done(lambda: node.read("f")) == "2\n3\n" and log(node) == lines


def test_a_value_older_than_the_history_is_kept_and_a_gap_is_never_guessed_over(cluster):
    node = start_alone(cluster, "history=off")
    shell(node, "mkdir d")
    early = index(node)
    shell(node, "seq 3000 >d/old")
    old = describe(node.path("d/old"))
    assert "keeps no history" in ctl(node, "log", status=1).stderr and not files_of(node)
    assert node.status()["history"] == "off"
    restart_with(node, "history=1M")
    shell(node, "echo oops >d/old")
    ctl(node, "undo", "d/old")
    assert describe(node.path("d/old")) == old
    assert "history starts after" in ctl(node, "undo", "d", "--to", early, status=1).stderr

    shell(node, "cd d; for f in quiet hidden; do echo 1 >$f; echo 2 >$f; done")
    then = index(node)
    node.stop()
    subprocess.run(["cp", f"{node.data}/history.db", f"{node.data}/saved"], check=True)
    node.restart()
    until_done(lambda: node.write("d/hidden", "3\n"))
    in_gap = time.time_ns()
    node.stop()
    os.rename(f"{node.data}/saved", f"{node.data}/history.db")  # as if a crash had lost the rest
    node.restart()
    node.wait_quorum(1)
    assert kinds(node, "d/hidden") == ["gap", "write", "create", "gap"]
    assert "has a gap" in ctl(node, "undo", "d/hidden", status=1).stderr
    assert "has a gap" in ctl(node, "undo", "d", "--to", then, status=1).stderr
    with pytest.raises(OSError, match=os.strerror(errno.ENODATA)):
        node.read(f".raft/history/d/hidden/@ns{in_gap}")
    assert node.read("d/hidden") == "3\n"
    ctl(node, "undo", "d/hidden", "--to", then)
    ctl(node, "undo", "d/quiet")
    assert (node.read("d/hidden"), node.read("d/quiet")) == ("2\n", "1\n")


def test_a_restore_and_a_snapshot_install_start_with_a_gap(cluster, top):
    lost = start_alone(cluster)
    shell(lost, "mkdir d; echo old >d/f")
    ctl(lost, "backup", f"{top}/backup")
    lost.stop()
    cluster.nodes.clear()
    first = cluster.add("first")
    subprocess.run([first.program, "--restore", f"{top}/backup", "-id", first.name, "-addr",
                    first.address, "-data", first.data], check=True, capture_output=True)
    first.start()
    first.wait_quorum(1)
    assert kinds(first, "d/f") == ["gap"]
    second = cluster.add()
    second.start(join=first.address)
    cluster.wait_whole()
    assert until_done(lambda: kinds(second, "d/f")) == ["gap"]
    assert "history starts after" in ctl(second, "undo", "d/f", status=1).stderr

    def is_recorded():  # it indexes the snapshot's names first
        first.write("d/f", "old\n")
        return kinds(second, "d/f")[0] == "write"
    eventually("recording", is_recorded)
    first.write("d/f", "new\n")
    ctl(second, "undo", "d/f")
    assert first.read("d/f") == "old\n" and log(second, "d/f")[1]["node"] == "first"


def rewrite_large(node, n):
    node.write("busy", f"{n:100000}")
    return 100000


def save_by_rename(node, n):
    ctl(node, "txn", input="".join(
        f"put tmp{n}.{i} {i:1000}\nrename tmp{n}.{i} busy\n" for i in range(400)) + "commit\n")
    return 400000


def rewrite_in_bulk(node, n):
    ctl(node, "txn", input="".join(f"put busy {n}.{i:1000}\n" for i in range(900)) + "commit\n")
    return 900000


def write_pages(node, n):
    with open(node.path("busy"), "r+b") as f:
        f.seek(n % 8 * 65536)
        return f.write(n.to_bytes(4, "big") * 16384)


@pytest.mark.long
def test_a_quiet_file_survives_ten_times_the_limit_in_writes_to_another(cluster):
    node = start_alone(cluster, "history=1M")
    shell(node, "mkdir d; echo 0 >busy")
    # On a loaded machine, a shell's open and write can be two changes.
    ctl(node, "put", "d/small", "small")
    ctl(node, "put", "d/large", "".join(f"{k}\n" for k in range(3000)))
    then, before = index(node), describe(node.path("d"))
    ctl(node, "put", "d/small", "oops")
    shell(node, "rm d/large")
    for write in rewrite_in_bulk, save_by_rename, write_pages, rewrite_large:
        written = n = 0
        while written < 10 * MIB:
            written += write(node, n := n + 1)
        assert kinds(node, "d") == ["delete", "write", "create", "create", "create"]
        assert os.path.getsize(f"{node.data}/history.db") < 1.25 * MIB
    assert kinds(node, "busy")[-1] == "dropped"
    assert "not in this node's history" in ctl(node, "undo", "busy", "--to", then, status=1).stderr
    ctl(node, "undo", "busy")
    assert int(node.read("busy")) == n - 1
    ctl(node, "undo", "d", "--to", then)
    assert describe(node.path("d")) == before

    for n in range(3):  # only many paths together push the oldest changes out
        ctl(node, "txn", input="".join(f"put many{n}.{i} {i:900}\n" for i in range(400)) + "commit\n")
    assert "history starts after" in ctl(node, "undo", "d", "--to", then, status=1).stderr
    assert os.path.getsize(f"{node.data}/history.db") < 1.25 * MIB


def test_an_evicted_transient_name_is_reported_as_missing(cluster):
    node = start_alone(cluster, "history=1M")
    shell(node, "mkdir few many quiet; echo 1 >quiet/old")
    time.sleep(1.1)  # it is not transient
    start = index(node)

    def live_briefly(path):
        """An index and a time at which it existed. A stalled machine makes it an ordinary file."""
        node.write(path, "x")
        moments = index(node), time.time_ns()
        os.unlink(node.path(path))
        return moments

    def is_restored_or_missing(path, moments, stand_in):
        top = os.path.dirname(path)
        r = ctl(node, "undo", top, "--to", moments[0], "--dry-run", status=None)
        assert f"/{path}" in r.stdout if r.returncode == 0 else f"/{stand_in}:" in r.stderr, r
        for when in moments[0], f"ns{moments[1]}":
            try:
                assert node.read(f".raft/history/{path}/@{when}") == "x"
            except OSError as e:
                assert e.errno == errno.ENODATA

    alone, among = live_briefly("few/SECRET"), live_briefly("many/0")
    for n in range(1, 30):
        live_briefly(f"many/{n}")
    os.unlink(node.path("quiet/old"))
    assert kinds(node, "quiet/old") == ["delete", "create"]
    live_briefly("quiet/old")
    for n in range(3):
        ctl(node, "txn", input="".join(
            f"put tmp{n}.{i} {i:1000}\ndelete tmp{n}.{i}\n" for i in range(400)) + "commit\n")
    assert len(log(node, "many")) < 30
    is_restored_or_missing("few/SECRET", alone, "few/SECRET")
    is_restored_or_missing("many/0", among, "many/*")
    assert node.read(".raft/history/quiet/old/@previous") == "x"
    for path in "few", "many", "quiet":
        ctl(node, "undo", path, "--to", start)
    ctl(node, "forget", "few")
    assert b"SECRET" not in stored_bytes(node)


def test_a_time_within_merged_appends_is_not_guessed(cluster):
    node = start_alone(cluster)
    shell(node, "echo 1 >f; echo 2 >>f")
    between = time.time_ns()
    shell(node, "echo 3 >>f")
    with pytest.raises(OSError, match=os.strerror(errno.ENODATA)):
        node.read(f".raft/history/f/@ns{between}")


@pytest.mark.common_paths
def test_log_of_a_path_reads_no_more_with_ten_times_the_history(cluster):
    node = start_alone(cluster)
    shell(node, "mkdir d; echo 1 >d/f; echo 2 >d/f")
    costs = []
    for rounds in range(1), range(1, 10):
        for n in rounds:
            ctl(node, "txn", input="".join(f"put {n}.{i} {i:900}\n" for i in range(500)) + "commit\n")
        node.stop()  # SQLite forgets its pages
        node.restart()
        node.wait_quorum(1)
        log(node, "-n", "1", "none")
        before = history_io(node, "syscr")
        assert len(log(node, "d/f")) == 2 and len(log(node, "d")) == 3
        costs.append(history_io(node, "syscr") - before)
    assert 0 < costs[1] < costs[0] + 100, costs  # the history has grown by more than 1,000 pages


def test_history_goes_first_when_the_disk_fills_and_comes_back(cluster):
    node = cluster.add()
    with small_disks(cluster, [node], mib=256) as disks:
        node.start()
        node.wait_level()
        shell(node, "echo 1 >f; echo 2 >f")
        assert kinds(node, "f") == ["write", "create"]
        with open(f"{node.data}/history.db.unknown", "w") as f:
            f.write("a history that was set aside")
        disk = os.statvfs(node.data)
        with open(f"{node.data}/filler", "wb") as f:
            os.posix_fallocate(f.fileno(), 0, disk.f_bavail * disk.f_frsize - 15 * MIB)
        node.wait("pausing", lambda s: s["history"].startswith("paused"))
        assert node.status()["health"].startswith("history paused")
        node.write("f", "3")
        assert not files_of(node) and "nearly full" in ctl(node, "undo", "f", status=1).stderr
        disks[0].make_room()
        node.wait("resuming", lambda s: s["history"] == "on")
        node.write("f", "4")
        assert [(x["kind"], x["node"]) for x in log(node, "f")] == [("write", "node1"), ("gap", None)]


def test_a_corrupt_history_is_discarded_and_gives_no_wrong_value(cluster):
    node = start_alone(cluster)
    shell(node, "echo precious >f; echo 2 >f")
    node.stop()
    corrupt = stored_bytes(node).replace(b"precious", b"damaged!")
    with open(f"{node.data}/history.db", "wb") as f:
        f.write(corrupt)
    node.restart()
    node.wait_quorum(1)
    assert "history has failed" in ctl(node, "undo", "f", status=1).stderr
    assert node.read("f") == "2\n"
    node.stop()
    with open(f"{node.data}/history.db", "wb") as f:
        f.write(b"no database" * 1000)
    node.restart()
    until_done(lambda: node.write("f", "3"))
    assert kinds(node, "f") == ["write", "gap"]


def test_a_corrupt_index_hides_no_change(cluster):
    node = start_alone(cluster)
    shell(node, "echo 1 >precious; echo 2 >precious")
    node.stop()
    with contextlib.closing(sqlite3.connect(f"file:{node.data}/history.db?immutable=1", uri=True)) as db:
        ((page,),) = db.execute("SELECT rootpage FROM sqlite_schema WHERE name = 'by_path'")
    flip(f"{node.data}/history.db", stored_bytes(node).index(b"precious", (page - 1) * 4096))
    node.restart()
    node.wait_quorum(1)
    assert "history has failed" in ctl(node, "log", "precious", status=1).stderr


def test_a_failed_sync_of_the_history_does_not_stop_the_node(cluster):
    node = cluster.add()
    disk = FaultyDisk(node, "history.db-wal$")
    disk.fail_once()
    node.start()
    node.write("f", "1")
    eventually("the failure", lambda: not os.path.exists(f"{disk.switches}/fail"))
    node.write("f", "2")
    node.stop()


@pytest.mark.long
def test_forget_removes_a_secret_from_every_member_and_backups_never_had_it(three, top):
    a, b, c = three.nodes
    for node in three.nodes:
        node.wait_level()
    shell(a, "mkdir d; echo kept >other; echo SECRET1 >d/key; seq -f SECRET%g 500 >d/large")
    then = index(a)
    shell(a, "echo SECRET2 >tmp; mv tmp d/key; rm -r d; echo 2 >other")
    for node in three.nodes:
        assert log(node, "d") and b"SECRET" in stored_bytes(node)
    ctl(b, "backup", f"{top}/backup")
    with sqlite3.connect(f"file:{top}/backup?immutable=1", uri=True) as db:
        assert not any("SECRET" in line or "534543524554" in line for line in db.iterdump())
    c.stop()
    b.wait("noticing", lambda s: s["quorum"] == "yes 2/3" and s["leader"] not in ("-", "node3"))
    assert "node3 is unreachable" in ctl(b, "forget", "d", status=1).stderr
    assert b"SECRET" not in stored_bytes(b)
    c.restart()
    three.wait_whole()
    for node in three.nodes:
        assert [(x["kind"], x["node"], x["user"]) for x in log(node, "d/key")] == [
            ("forget", "node2", "root")]
        assert b"SECRET" not in stored_bytes(node)
    for path in "d", "d/key":
        ctl(c, "undo", path, "--to", then, status=1)
    ctl(c, "undo", "other")
    assert a.read("other") == "kept\n"


def test_recover_starts_a_new_history(cluster):
    node = start_alone(cluster)
    node.write("f", "1")
    node.stop()
    subprocess.run([node.program, "--recover", "-id", node.name, "-data", node.data], check=True,
                   capture_output=True)
    node.restart()
    until_done(lambda: node.write("f", "2"))
    assert kinds(node, "f") == ["write", "gap"] and node.read(".raft/history/f/@previous") == "1"


@pytest.mark.parametrize("size", ["", "64", "lots", "-1M", "2T"])
def test_a_bad_size_is_refused(top, size):
    fails([RAFTFS, "-o", f"history={size}", "-data", f"{top}/data", top], 2, "from 1M to 1T")
