# SPDX-License-Identifier: MIT
"""A node meets an entry or a snapshot that it must not use, and neither applies nor sends it."""
import glob
import os
import pathlib
import shutil
import struct

import pytest

from cluster import free_port, until_done, write_until_done
from corruption import change_database, flip, incarnation
from faults import FaultyDisk, WrongCheckpoint
from snapshots import first_index, newest, put_many
from waiting import eventually

# As in src/raft/log/format.h.
SECTOR, COMMAND, END = 512, 2, 18
RECORD = struct.Struct("<IBQQ")

LARGE = "x" * 20000  # it has pages of its own in a store


def crc32c(crc, data):
    crc ^= 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    return crc ^ 0xffffffff


def segments(node):
    return [pathlib.Path(path) for path in sorted(glob.glob(f"{node.data}/log/*.seg"))]


def append_command(node, command):
    """A batch of its own behind those of the first segment. Returns the entry's index."""
    data, offset = segments(node)[0].read_bytes(), SECTOR
    while any(data[offset:offset + 4]):
        tag, sectors = struct.unpack_from("<II", data, offset)
        stream = b"".join(data[offset + i * SECTOR + 4:offset + (i + 1) * SECTOR] for i in range(sectors))
        at, kind = 8, None
        while kind != END:
            size, kind, *position, chain = struct.unpack_from(f"{RECORD.format}I", stream, at)
            at += RECORD.size + 4 + size
            if kind <= 3:
                term, index = position
        offset += sectors * SECTOR
    batch = struct.pack("<II", tag + 1, 1)
    batch += struct.pack("<I", crc32c(0, batch))
    for header, payload in (RECORD.pack(len(command), COMMAND, term, index + 1), command), (
            RECORD.pack(0, END, 0, 0), b""):
        chain = crc32c(chain, header + payload)
        batch += header + struct.pack("<I", chain) + payload
    with open(segments(node)[0], "r+b") as f:
        f.seek(offset)
        f.write(batch)
    return index + 1


def test_a_command_of_a_newer_release_is_neither_skipped_nor_taken_for_damage(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("k", "v")
    node.stop()
    index = append_command(node, bytes([1, 250]) + bytes(60))  # its version, and an operation
    before = incarnation(node)
    for _ in range(2):
        node.respawn()
        assert node.reap() == 1
        (line,) = (line for line in node.lines if "run the release that the other members run" in line)
        assert f"at entry {index} or soon after" in line
    assert incarnation(node) == before and not os.path.exists(f"{node.data}/corrupt-1")


@pytest.mark.long
def test_a_leader_that_reads_a_corrupt_entry_for_a_follower_starts_over(three):
    behind, *others = three.nodes
    behind.stop()
    until_done(lambda: others[0].write("k", "missed, missed"))
    for node in others:  # so that none has the entry in memory
        node.stop()
    for node in others:
        node.restart()
    assert [until_done(lambda: node.read("k")) for node in others] == ["missed, missed"] * 2
    leader = three.leader()
    before, segment = incarnation(leader), segments(leader)[0]
    flip(segment, segment.read_bytes().rindex(b"missed"))  # a sector may end within the other
    behind.restart()
    leader.hear("restarting to resynchronize")
    leader.hear("quarantined in")
    eventually("its new mount", lambda: sum("serves" in line for line in leader.lines) == 2)
    three.wait_whole()
    three.wait_equal()
    assert [node.read("k") for node in three.nodes] == ["missed, missed"] * 3
    assert incarnation(leader) != before


def test_a_corrupt_snapshot_is_not_sent_but_replaced(cluster):
    cluster.start(1, ["-o", "snapshot=10"])
    node = cluster.nodes[0]
    node.write("large", LARGE)
    put_many(node, 50)
    node.write(".raft/snapshot", "\n")
    node.stop()
    node.start(options=["-o", "snapshot=10"])
    node.wait("a compaction", lambda _: first_index(node) > 1)
    node.write(".raft/snapshot", "\n")  # so that the join causes none
    snapshot = pathlib.Path(newest(node)["file"])
    flip(snapshot, snapshot.read_bytes().index(LARGE[:4000].encode()))
    new = cluster.add()
    new.start(join=node.address)
    node.hear("so it is not sent")
    new.hear("is installed")
    cluster.wait_whole()
    cluster.wait_equal()
    assert new.read("large") == LARGE


@pytest.mark.long
def test_a_snapshot_of_a_newer_release_is_neither_installed_nor_taken_for_damage(cluster):
    cluster.start(1, ["-o", "snapshot=10"])
    node = cluster.nodes[0]
    put_many(node, 50)
    node.write(".raft/snapshot", "\n")
    node.stop()
    node.restart()
    node.wait("a compaction", lambda _: first_index(node) > 1)
    new = cluster.add()
    disk = FaultyDisk(new, "snapshots/incoming-")
    with disk.stall():  # at the sync of its only piece
        new.spawn(join=node.address)
        disk.wait_stalled()
        (received,) = glob.glob(f"{new.data}/snapshots/*")
        change_database(received, "UPDATE meta SET format = 99")
    assert new.reap() == 1
    assert any("which this node needs, is from a newer release" in line for line in new.lines)
    assert not any("is installed" in line or "quarantined" in line for line in new.lines)
    new.restart()  # the refused file is not used again
    cluster.wait_whole()
    assert until_done(lambda: new.read("k49")) == "v49"


@pytest.mark.long
def test_a_member_with_a_corrupt_wal_index_starts_over(cluster):
    leader, _, node = (cluster.add() for _ in range(3))
    checkpoint = WrongCheckpoint(node)
    cluster.start_all()
    leader.write("k", "v")
    before = incarnation(node)
    checkpoint.provoke(leader, "filler")
    node.hear("corrupt WAL index")
    node.hear("quarantined in")
    eventually("its second start", lambda: sum("serves" in line for line in node.lines) == 2)
    cluster.wait_whole()
    cluster.wait_equal()
    assert node.read("k") == "v" and incarnation(node) != before
    assert os.path.exists(f"{node.data}/corrupt-1/store.db-corrupt")


@pytest.mark.long
def test_a_corrupt_copy_of_a_running_member_does_not_take_its_place(three):
    """The member has moved, so only the others can know where it runs."""
    node = three.nodes[2]
    node.stop()
    old_address, node.address = node.address, f"127.0.0.1:{free_port()}"
    shutil.copytree(node.data, f"{three.top}/copy.data")
    node.start()
    for other in three.others(node):
        other.wait("its address", lambda s: s[f"member.{node.name}"].startswith(f"{node.address} "))
    write_until_done(node, "k", "v")
    copy = three.add("copy", old_address)
    copy.name = node.name
    shutil.rmtree(f"{copy.data}/log")
    copy.spawn()
    assert copy.reap() == 1
    assert any(f"did not readmit this node ({node.name} is already running at {node.address})" in line
               and "Nothing was changed" in line for line in copy.lines)
    assert incarnation(copy) == incarnation(node) and not os.path.exists(f"{copy.data}/corrupt-1")
    write_until_done(node, "k", "w")
