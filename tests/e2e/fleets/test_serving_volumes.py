# SPDX-License-Identifier: MIT
"""What serving volumes takes of a member's disk and memory, and what it tells the operator."""
import contextlib
import json
import os
import re

import pytest

from disks import MIB, small_disks
from mock_client import ITEM, MockClient
from restarts import descriptors
from waiting import eventually


def leave_free(disk, mib):
    disk.make_room()
    s = os.statvfs(disk.path)
    with open(f"{disk.path}/filler", "wb") as f:
        os.posix_fallocate(f.fileno(), 0, s.f_bavail * s.f_frsize - mib * MIB)


def has_copy(member):
    return any("volume-copy" in target for target in descriptors(member.process.pid))


@contextlib.contextmanager
def large_volume(fleet, mib, options=()):
    """On a member with a small disk."""
    member = fleet.add()
    with small_disks(fleet, [member], mib=400) as (disk,):
        fleet.start_all(options)
        key = fleet.volume("large")
        with open(member.path("large/file"), "wb") as f:
            f.write(os.urandom(MIB) * mib)
        yield member, disk, key


@contextlib.contextmanager
def slow_reader(member, key):
    """It has begun to receive a copy, which is larger than the sockets' buffers."""
    with MockClient(member.client_address, key, receive_buffer=4096) as c:
        c.handshake()
        c.expect(ITEM)
        yield c


@pytest.mark.long
def test_a_copy_costs_no_history(fleet):
    with large_volume(fleet, 40) as (member, disk, key):
        member.write("key", "old")
        member.write("key", "new")
        leave_free(disk, 130)  # history needs 98 MiB
        with slow_reader(member, key):
            # The main thread looks at the disk, and then at the volumes.
            for name in "first", "second":
                fleet.ctl("volume", "create", name)
                eventually("a look", lambda: member.read(".raft/metrics").count("\nraftfs_volume_bytes") ==
                           len(json.loads(fleet.ctl("-o", "json", "volume", "list"))))
            assert "-old" in fleet.ctl("diff", member.path("key"))
        assert not [line for line in member.lines if "history" in line]


@pytest.mark.long
def test_a_copy_that_does_not_fit_is_not_begun(fleet):
    with large_volume(fleet, 12) as (member, disk, key):
        small = fleet.volume("small")
        leave_free(disk, 40)
        with MockClient(member.client_address, key) as c:
            c.handshake()
            assert re.search(r"its disk is too full; free up \d+ MiB", c.refusal())
        assert member.metric("client_copies_made_total") == 0
        with MockClient(member.client_address, small) as c:
            c.handshake()
            assert len(c.catch_up()) == 1
        disk.make_room()
        assert os.stat(fleet.client(key).path("file")).st_size == 12 * MIB
        fleet.stop_clients()


@pytest.mark.long
def test_a_copy_is_given_up_when_the_disk_fills(fleet):
    with large_volume(fleet, 24) as (member, disk, key), slow_reader(member, key):
        assert has_copy(member)
        leave_free(disk, 40)
        member.hear("it needs the disk space of the volume's copy")
        eventually("the space", lambda: not has_copy(member))
        member.write("key", "value")


def test_a_busy_volume_leaves_the_records_of_a_quiet_one(shared):
    (member,) = shared.nodes
    quiet, _ = shared.volume("quiet"), shared.volume("busy")
    with MockClient(member.client_address, quiet) as c:
        position = (*c.handshake(), c.catch_up()[-1][1])
    os.mkdir(member.path("quiet/change"))
    with open(member.path("busy/file"), "wb", buffering=0) as f:
        for _ in range(36):
            os.pwrite(f.fileno(), os.urandom(MIB), 0)
    with MockClient(member.client_address, quiet) as c:
        c.handshake(position=position)
        assert [is_copy for is_copy, _ in c.catch_up()] == [False]


@pytest.mark.long
def test_stale_records_do_not_crowd_out_a_large_new_one(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    key = fleet.volume("live")
    for k in range(48):
        fleet.volume(f"stale{k}")
        member.write(f"stale{k}/file", "x" * 700000)
    with MockClient(member.client_address, key) as c:
        c.handshake()
        c.catch_up()
        member.write("live/file", "x" * 1000000)
        assert {is_copy for is_copy, _ in c.catch_up()} == {False}


def test_the_log_and_the_metrics_tell_of_volumes(shared):
    (member,) = shared.nodes
    shared.ctl("volume", "create", "secret/app", "--quota", "1000", "--files", "50")
    shared.credential("web", "secret/app", "rw")
    (number,) = (row["id"] for row in json.loads(shared.ctl("-o", "json", "volume", "list"))
                 if row["path"] == "secret/app")
    member.hear(f"the credential web (rw, volume ID {number}) was granted through node1")

    member.write("secret/app/key", "x" * 950)
    member.hear(f"the volume secret/app (ID {number}) has used 950 of 1000 bytes")
    expected = {"bytes": "950", "quota_bytes": "1000", "files": "1", "quota_files": "50"}
    eventually("the metrics", lambda: expected == dict(re.findall(
        rf'raftfs_volume_(\w+)\{{.*volume="{number}"\}} (\d+)', member.read(".raft/metrics"))))
    assert "secret" not in member.read(".raft/metrics")

    shared.ctl("volume", "move", "secret/app", "secret/app.old")
    member.hear("the volume secret/app was renamed to secret/app.old, and its clients follow it")
    shared.ctl("volume", "move", "secret", "new\nline")
    member.hear("the volume secret/app.old was renamed to new\\012line/app.old")
    shared.ctl("client", "remove", "web")
    member.hear(f"the credential web (rw, volume ID {number}) was revoked through node1")
    assert sum("has used" in line for line in member.lines) == 1
