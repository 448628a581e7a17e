# SPDX-License-Identifier: MIT
"""test_space.py - trees that fill their own disks: removing files frees space, by itself and soon."""
import contextlib
import errno
import fcntl
import filecmp
import glob
import os
import re
import shutil
import time
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from cluster import PATIENCE_S, run, until_done
from commands import ctl
from disks import IMAGE_MIB, KINDS, MIB, MKFS_OPTIONS, small_disks
from faults import FaultyDisk
from released import V0_5, released
from snapshots import OFTEN, fill, pause_for_snapshot
from transactions import commit
from waiting import eventually

DISK_MIB = 160
PIECE_MIB = 16
KEPT_MIB = 60
WRITERS = 16


@pytest.fixture
def three(cluster):
    """Three nodes, each with a small disk."""
    nodes = [cluster.add() for _ in range(3)]
    with small_disks(cluster, nodes, DISK_MIB):
        cluster.start_all()
        yield cluster


def write_mib(node, key, mib):
    with open(node.path(key), "wb", buffering=MIB) as f:
        for _ in range(mib):
            f.write(os.urandom(MIB))


def write_until_full(node, key):
    fd = os.open(node.path(key), os.O_WRONLY | os.O_CREAT, 0o644)
    try:
        for _ in range(2 * DISK_MIB):
            os.write(fd, os.urandom(MIB))
    except OSError as e:
        assert e.errno == errno.ENOSPC, e
        return
    finally:
        os.close(fd)
    raise AssertionError("a disk holds twice its size")


def once_there_is_space(change):
    """Without an operator."""
    end = time.monotonic() + PATIENCE_S
    while True:
        try:
            return until_done(change)
        except OSError as e:
            if e.errno != errno.ENOSPC or time.monotonic() > end:
                raise
        time.sleep(0.05)


def write_soon(node, key, value):
    once_there_is_space(lambda: node.write(key, value))


def rewrite_one_key(node, mib):
    value = "x" * (MIB // 2)
    for _ in range(2 * mib):
        write_soon(node, "key", value)


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("mib, count", [(96, 1), (96, 3), (128, 1), (200, 1)])
def test_deleting_makes_room_on_a_small_disk(cluster, mib, count):
    """Neither old log segments nor snapshots of the deleted files keep the log from going on."""
    nodes = [cluster.add() for _ in range(count)]
    node = nodes[0]
    with small_disks(cluster, nodes, mib):
        cluster.start_all()
        write_mib(node, "deleted", mib // 16)
        for i in range(2):
            write_soon(node, "key", str(i))
            ctl(node, "snapshot")
        assert len(os.listdir(f"{node.data}/snapshots")) == (1 if mib == 96 else 2)
        write_until_full(node, "big")
        os.unlink(node.path("big"))
        os.unlink(node.path("deleted"))
        rewrite_one_key(node, 50)  # three segments
        cluster.wait_equal()
        assert not any("too small" in line for line in node.lines)


def empty_and_rewrite(cluster, node):
    write_until_full(node, "big")
    for name in os.listdir(node.mount):
        os.unlink(node.path(name))
    rewrite_one_key(node, 50)
    cluster.wait_equal()


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("mib, count", [(48, 1), (48, 3), (56, 1), (64, 1), (64, 3), (90, 1)])
def test_deleting_makes_room_beside_only_two_log_segments(cluster, mib, count):
    nodes = [cluster.add() for _ in range(count)]
    with small_disks(cluster, nodes, mib):
        cluster.start_all()
        nodes[0].hear(f"warning: the disk of {nodes[0].data} is too small: it has {mib} MiB")
        empty_and_rewrite(cluster, nodes[-1])
        nodes[0].stop()
        nodes[0].restart()
        rewrite_one_key(nodes[0], 17)


@pytest.mark.long
def test_a_start_on_a_small_disk_that_the_tree_has_filled_keeps_the_reserve(cluster):
    """Without it, deletes would end with the segment, long before they have freed another one."""
    node = cluster.add()
    with small_disks(cluster, [node], 64):
        cluster.start_all(["-o", f"timeout={PATIENCE_S}"])
        node.wait_level()
        for batch in range(10):
            commit(node.mount, *(f"put {batch}.{i} x" for i in range(900)))
        write_until_full(node, "big")
        node.kill()
        node.restart()
        for i in range(600):  # more than the end of a segment holds
            os.unlink(node.path(f"0.{i}"))
        eventually("the reserve", lambda: os.path.exists(f"{node.data}/log/reserve"))


@pytest.mark.long
@pytest.mark.repeats("xfs-stop", "btrfs-kill")
@pytest.mark.parametrize("end", ["kill", "stop"])
@pytest.mark.parametrize("kind", KINDS)
def test_a_node_starts_and_deletes_beside_a_program_that_takes_every_byte(cluster, kind, end):
    """A full XFS cannot create the store's WAL, and a full btrfs cannot record the start."""
    node = cluster.add()
    with small_disks(cluster, [node], IMAGE_MIB, kind) as (disk,):
        cluster.start_all(["-o", f"timeout={PATIENCE_S}"])
        for key in "ab":
            node.write(key, "x")
        for key in "ab":
            getattr(node, end)()
            disk.fill_whole()
            node.restart()
            disk.fill_whole()
            os.unlink(node.path(key))
        assert os.path.exists(f"{node.data}/log/reserve")


@pytest.mark.release
@pytest.mark.parametrize("mib", [48, 56, 64, 80])
def test_a_small_disk_that_an_earlier_release_has_filled_works_again(cluster, mib):
    node = cluster.add()
    current, node.program = node.program, released(V0_5)
    with small_disks(cluster, [node], mib):
        cluster.start_all()
        write_until_full(node, "old")
        node.stop()
        node.program = current
        cluster.start_all()
        empty_and_rewrite(cluster, node)


def test_a_node_starts_with_a_warning_on_a_disk_that_cannot_last(cluster):
    """It can still serve a few keys."""
    node = cluster.add()
    with small_disks(cluster, [node], 40):
        node.start()
        node.hear(f"the disk of {node.data} is too small: it has 40 MiB, so changes will fail with ENOSPC")
        write_soon(node, "key", "value")
        node.stop()
        node.restart()
        assert until_done(lambda: node.read("key")) == "value"


def test_df_shows_what_can_be_written(three):
    for node in three.nodes:
        disk, tree = os.statvfs(node.data), os.statvfs(node.mount)
        free = tree.f_bavail * tree.f_frsize
        assert 0 < free < disk.f_bavail * disk.f_frsize
        assert tree.f_blocks >= tree.f_bfree


def df_used_mib(node):
    tree = os.statvfs(node.mount)
    return (tree.f_blocks - tree.f_bfree) * tree.f_frsize / MIB


def test_df_counts_what_is_stored(three):
    node = three.nodes[1]
    for i in range(5):  # more than a store can hold
        node.write(f"sparse{i}", "x")
        os.truncate(node.path(f"sparse{i}"), 1 << 40)
    with open(node.path("sparse0"), "r+b", buffering=0) as f:
        for i in range(100):
            os.pwrite(f.fileno(), b"x", i * 64 * 1024)
    assert df_used_mib(node) < 1 and os.statvfs(node.mount).f_bavail > 0
    write_mib(node, "dense", 4)
    for i in range(32):
        os.setxattr(node.path(f"sparse{i % 4}"), f"user.{i}", b"x" * 65536)
    assert 6 <= df_used_mib(node) < 8
    status = node.status()
    assert 6 * MIB <= int(status["stored_bytes"]) < 8 * MIB and int(status["bytes"]) > 5 << 40
    os.unlink(node.path("dense"))
    node.wait("freeing", lambda s: int(s["stored_bytes"]) < 4 * MIB)


@pytest.mark.long
def test_an_open_deleted_sparse_file_stays_sparse_when_a_snapshot_is_installed(cluster):
    nodes = [cluster.add() for _ in range(3)]
    with small_disks(cluster, nodes, DISK_MIB):
        cluster.start_all(OFTEN)
        leader = cluster.leader()
        lagging = cluster.others(leader)[0]
        pieces = {0: b"first", 1 << 30: b"m", (1 << 36) - 4: b"last"}
        with open(leader.path("sparse"), "wb", buffering=0) as f:
            for offset, data in pieces.items():
                os.pwrite(f.fileno(), data, offset)
        with open(lagging.path("sparse"), "rb", buffering=0) as f:
            try:
                sent = pause_for_snapshot(lagging, leader)
                os.unlink(leader.path("sparse"))
                fill(leader, pad=10, without=lagging, beyond=sent)
            finally:
                lagging.resume()
            cluster.wait_equal()
            lagging.hear("installed")
            for offset, data in pieces.items():
                assert os.pread(f.fileno(), len(data), offset) == data
            assert os.pread(f.fileno(), 3, 1 << 33) == bytes(3)
            copies = glob.glob(f"{lagging.data}/orphans/*")
            assert len(copies) == 1 and os.stat(copies[0]).st_blocks * 512 < MIB


@pytest.mark.long
def test_a_full_tree_is_emptied(three):
    """From any node, and with nodes that were killed or stopped while their disks were full."""
    for i, node in enumerate(three.nodes):
        write_soon(node, "kept", f"{i}\n")
        write_until_full(node, "big")
        if i == 1:
            for other in three.nodes:
                other.kill()
                other.restart()
        elif i == 2:
            for other in three.nodes:
                other.stop()
            for other in three.nodes:
                other.restart()
        three.wait_whole()
        assert node.read("kept") == f"{i}\n"
        os.unlink(node.path("big"))
        write_soon(node, "again", "x" * MIB)
    three.wait_equal()


def used_mib(node):
    disk = os.statvfs(node.data)
    return (disk.f_blocks - disk.f_bfree) * disk.f_frsize // MIB


@pytest.mark.release
def test_writing_and_deleting_twice_the_disk_size_leaks_no_space(three):
    """In pieces, each removed before the next: what stays is the log's and the store's reserve."""
    before = [used_mib(node) for node in three.nodes]
    for i in range(2 * DISK_MIB // PIECE_MIB):
        node = three.nodes[i % 3]
        write_mib(node, "piece", PIECE_MIB)
        os.unlink(node.path("piece"))
    for node, used in zip(three.nodes, before):
        for _ in range(2):
            with open(node.path(".raft/snapshot"), "w") as f:
                f.write("now\n")
        # What was removed is freed beside other work.
        eventually(f"the return of {node.name} to {used} MiB", lambda: used_mib(node),
                   lambda now: now < used + KEPT_MIB, pause_s=0.05)


@pytest.fixture(params=MKFS_OPTIONS)
def real(cluster, request):
    """A node and its disk, with a file system that allocates late, ahead or by copying."""
    node = cluster.add()
    with small_disks(cluster, [node], IMAGE_MIB, request.param) as disks:
        cluster.start_all(["-o", f"timeout={PATIENCE_S}"])
        yield node, disks[0]


def fill_key(node, key):
    """Returns what was acknowledged before the disk was full."""
    written = bytearray()
    with pytest.raises(OSError, match="No space left"), open(node.path(key), "wb", 0) as f:
        while True:
            piece = os.urandom(MIB)
            written += piece[:f.write(piece)]
    return written


def check_emptied(node, values):
    """After a crash all values are there, and removing them returns space to the disk."""
    node.kill()
    node.restart()
    for key, value in values.items():
        with open(node.path(key), "rb") as f:
            assert f.read(len(value)) == value
        os.unlink(node.path(key))
    eventually("free space", lambda: shutil.disk_usage(node.data),
               lambda usage: usage.free >= sum(map(len, values.values())) // 3, pause_s=0.05)
    write_soon(node, "again", "x" * MIB)


@pytest.mark.long
@pytest.mark.repeats("xfs")
def test_a_burst_fills_a_real_disk(real):
    node, _ = real
    keys = [f"k{i}" for i in range(WRITERS)]
    for key in keys:
        node.write(key, "")
    with ThreadPoolExecutor(WRITERS) as pool:
        values = dict(zip(keys, pool.map(lambda key: fill_key(node, key), keys)))
    check_emptied(node, values)


@pytest.mark.long
def test_a_burst_finds_no_next_log_segment(cluster):
    """Only the log's disk is small, so nothing warns of it until a segment cannot be created."""
    node = cluster.add()
    disk = FaultyDisk(node, "log/")
    keys = [f"k{i}" for i in range(2 * WRITERS)]
    cluster.start_all(["-o", f"timeout={PATIENCE_S}"])
    for key in keys:
        node.write(key, "")
    node.write("first", "x" * 3 * MIB)  # too little of the segment for the next one to be due
    node.stop()
    log = f"{node.data}/log"
    os.rename(log, f"{log}.moved")
    os.mkdir(log)
    run("mount", "-t", "tmpfs", "-o", "size=96m", "tmpfs", log)
    try:
        run("fallocate", "-l", "48M", f"{log}/filler")  # leaves no room for a third segment
        shutil.copytree(f"{log}.moved", log, dirs_exist_ok=True)
        node.restart()
        node.write("first", "")
        with contextlib.ExitStack() as stack, ThreadPoolExecutor(len(keys)) as pool:
            files = [stack.enter_context(open(node.path(key), "r+b", 0)) for key in keys]
            before = int(node.status()["last_index"])
            with disk.stall():
                writes = [pool.submit(f.write, b"x" * 1000000) for f in files]
                node.wait("a burst", lambda s: int(s["last_index"]) >= before + 10)
            errors = [write.exception() for write in writes]
        assert {e.errno for e in errors if e} == {errno.ENOSPC}
        for key, error in zip(keys, errors):
            assert node.read(key) == ("" if error else "x" * 1000000)
            os.unlink(node.path(key))
    finally:
        run("umount", "-l", log)


@pytest.mark.long
@pytest.mark.repeats("btrfs")
def test_another_program_fills_a_real_disk(real):
    """While much waits for a checkpoint. Its file stays, so the tree alone has to free up space."""
    node, disk = real
    values = {f"k{i}": os.urandom(MIB // 2).hex().encode() for i in range(64)}
    for key, value in values.items():
        write_soon(node, key, value.decode())
    node.pause()
    disk.fill_whole()
    node.resume()
    os.unlink(node.path(values.popitem()[0]))
    check_emptied(node, values)


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("kind, mib, kept_mib", [("tmpfs", DISK_MIB, 2), ("xfs", IMAGE_MIB, 2),
                                                 *((kind, 400, 30) for kind in MKFS_OPTIONS)])
def test_the_tree_outgrows_one_disk(cluster, kind, mib, kept_mib):
    """That follower cannot store what comes before the removal, and comes back all the same."""
    leader, _, small = [cluster.add() for _ in range(3)]
    kept = os.urandom(kept_mib * MIB // 2).hex()
    with small_disks(cluster, [small], mib, kind):
        cluster.start_all(["-o", f"timeout={PATIENCE_S}"])
        leader.write(".leader", leader.name)
        leader.write("kept", kept)
        write_mib(leader, "big", mib)
        small.hear("no space in")
        os.unlink(leader.path("big"))
        write_soon(small, "again", "x" * MIB)
        assert small.read("kept") == kept
        cluster.wait_equal()


@pytest.mark.long
@pytest.mark.repeats("tmpfs-ballast", "xfs-log")
@pytest.mark.parametrize("kind, exhausted", [("tmpfs", "ballast"), ("xfs", "ballast"), ("xfs", "log")])
def test_a_small_snapshot_reaches_a_disk_that_is_full_to_the_last_byte(cluster, kind, exhausted):
    """The follower's log stays within two segments, so that compacting it frees nothing."""
    leader, _, small = [cluster.add() for _ in range(3)]
    kept = os.urandom(7 * MIB // 4).hex()
    with small_disks(cluster, [small], IMAGE_MIB, kind) as (disk,):
        cluster.start_all(["-o", f"timeout={PATIENCE_S},history=off"])
        leader.write(".leader", leader.name)
        leader.write("kept", kept)
        write_mib(leader, "big", 14)
        cluster.wait_equal()
        small.pause()
        disk.fill_whole()
        with open(leader.path("big"), "ab" if exhausted == "ballast" else "r+b", 0) as f:
            for _ in range(20):
                os.pwrite(f.fileno(), os.urandom(MIB), 0)
        small.resume()
        small.hear("no space in")
        os.unlink(leader.path("big"))
        assert os.listdir(small.mount) == ["kept"] and small.read("kept") == kept
        disk.make_room()  # "big" was too small to make space for the log's next segment
        write_soon(small, "again", "x" * MIB)
        cluster.wait_equal()


@pytest.mark.release
def test_older_snapshots_make_way(cluster):
    """The follower's disk has space for the new one only without them."""
    leader, _, small = [cluster.add() for _ in range(3)]
    with small_disks(cluster, [small], 2 * DISK_MIB):
        cluster.start_all()
        leader.write(".leader", leader.name)
        write_mib(leader, "kept", 70)
        cluster.wait_equal()
        small.write(".raft/snapshot", "now")
        with open(glob.glob(f"{small.data}/snapshots/*.db")[0]) as older:
            fcntl.flock(older, fcntl.LOCK_SH)  # or it would go as soon as the disk is full
            write_mib(leader, "big", DISK_MIB)
            write_mib(leader, "more", 30)
            os.unlink(leader.path("big"))
            small.hear("to free space for a newer snapshot")
        write_soon(small, "again", "x")
        cluster.wait_equal()
        assert filecmp.cmp(leader.path("kept"), small.path(".raft/local/kept"), shallow=False)


@pytest.mark.long
def test_a_new_member_has_space_for_the_tree_twice(cluster):
    leader, new = cluster.add(), cluster.add()
    with small_disks(cluster, [new], IMAGE_MIB):
        leader.start()
        write_mib(leader, "kept", IMAGE_MIB // 3)
        leader.write(".raft/snapshot", "now")
        new.start(leader.address)
        new.hear("is installed")
        cluster.wait_whole()
        assert filecmp.cmp(leader.path("kept"), new.path("kept"), shallow=False)


def match_of(node, status):
    return int(re.search(r"match=(\d+)", status[f"member.{node.name}"])[1])


def slow_down(node, work):
    """While the work is done, the node is stalled except for moments in which its log grows."""
    with ThreadPoolExecutor(1) as pool:
        working = pool.submit(work)
        while not working.done():
            reached = match_of(node, node.status())
            node.pause()
            wait([working], timeout=0.5)
            node.resume()
            while match_of(node, node.status()) == reached and not working.done():
                time.sleep(0.001)
        working.result()


@pytest.mark.long
def test_a_small_leader_does_not_wait_for_a_slow_follower(cluster):
    """The others have space for a snapshot, so it hands over and no write fails."""
    small, other, slow = [cluster.add() for _ in range(3)]
    with small_disks(cluster, [small], IMAGE_MIB):
        cluster.start_all(["-o", f"timeout={PATIENCE_S}"])
        small.write(".leader", small.name)
        # That comes with the size of their disks.
        eventually("agreement", lambda: small.status_text().count("agrees=yes") >= 3, pause_s=0.05)

        def write_past_the_transfer():
            """When the small disk is full depends on how soon its log is compacted."""
            with open(other.path("big"), "wb", buffering=0) as f:
                while f.tell() < DISK_MIB * MIB or other.leader() in ("", small.name):
                    assert f.tell() < (IMAGE_MIB + DISK_MIB) * MIB, "a full leader still leads"
                    f.write(os.urandom(MIB))

        slow_down(slow, write_past_the_transfer)


@pytest.mark.long
@pytest.mark.repeats("True")
@pytest.mark.parametrize("moves", [False, True])
def test_a_slow_follower_is_not_left_behind(cluster, moves):
    """No snapshot of a full tree finds space, so whoever leads next must have kept what it lacks."""
    leader, other, slow = nodes = [cluster.add() for _ in range(3)]
    with small_disks(cluster, nodes, IMAGE_MIB):
        cluster.start_all(["-o", f"timeout={PATIENCE_S}"])
        leader.write(".leader", leader.name)
        if moves:
            slow_down(slow, lambda: write_until_full(leader, "big"))
        slow.pause()  # for less than the stretched time after which a member counts as stalled
        if not moves:
            write_until_full(leader, "big")
        other.write(".leader", other.name)
        commit = int(other.status()["commit_index"])
        slow.resume()
        status = slow.wait("an outcome", lambda s: match_of(slow, s) >= commit or "far behind" in s["health"])
        assert match_of(slow, status) >= commit
        os.unlink(slow.path("big"))
        write_soon(slow, "again", "x" * MIB)
        cluster.wait_equal()


@pytest.mark.long
@pytest.mark.real_deadlines
def test_a_member_needs_a_snapshot_that_has_no_space(three):
    """It gets one once files were removed."""
    late = three.others(three.leader())[0]
    late.stop()
    first_segments = [min(glob.glob(f"{node.data}/log/0*")) for node in three.others(late)]
    write_until_full(three.leader(), "big")
    eventually("compaction", lambda: not any(map(os.path.exists, first_segments)), pause_s=0.05)
    late.restart()
    eventually("the complaint", lambda: any(
        "a snapshot cannot be taken" in line for node in three.nodes for line in node.lines), pause_s=0.05)
    assert late.status()["health"].startswith("far behind")
    three.leader().wait("a warning", lambda s: s["health"] != "ok")
    os.unlink(three.leader().path("big"))
    write_soon(late, "again", "x" * MIB)
    three.wait_equal()
