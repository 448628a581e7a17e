# SPDX-License-Identifier: MIT
"""A client through a full disk, a slow line, a new key, and a cluster that goes back."""
import contextlib
import errno
import fcntl
import os
import random
import shutil
import struct
import subprocess

import pytest

from buffering import paused
from clients import PATIENT, Client, forget_records, restore, return_to_image, save_image, tree
from cluster import RAFTFS, free_port, run, write_until_done
from commands import fails, fails_with
from disks import MIB, scatter, small_disks
from key_files import set_keys
from links import PROXY
from locking import is_free, opened
from restarts import try_restart
from waiting import eventually


def put_random(node, key, size):
    data = random.Random(size).randbytes(size)
    with open(node.path(key), "wb") as f:
        f.write(data)
    return data


@pytest.mark.long
def test_a_disk_that_is_too_small_for_a_copy(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.new_client(fleet.volume("v"))
    member.write("v/key", "old")
    with small_disks(fleet, [client], 16) as (disk,):
        client.start()
        for size, value in (6 * MIB, "fits twice"), (11 * MIB, "does not fit"):
            client.stop()
            put_random(member, "v/large", size)
            member.write("v/key", value)
            forget_records(member)
            client.restart()
            if value == "fits twice":
                client.wait_value("key", value)
                client.wait_healthy()
                member.write("v/later", "needs the space of the write-ahead log")
                client.wait_value("later", "needs the space of the write-ahead log")
                assert client.count("copies") == 1
        assert "Serving the last known state" in client.wait_health("MiB more free space")
        assert client.read("key") == "fits twice" and not os.path.exists(f"{disk.path}/incoming.db")

        member.write("v/key", "newest")
        forget_records(member)
        run("mount", "-o", "remount,size=64m", disk.path)
        client.wait_healthy()
        assert client.read("key") == "newest"


@pytest.mark.long
@pytest.mark.parametrize("disk_mib, needs",
                         [(24, "records"), (32, "records"), (24, "a copy"), (24, "tiny records")])
def test_a_client_catches_up_once_a_file_that_was_too_large_is_deleted(fleet, disk_mib, needs):
    """The larger disk has a ballast. The member keeps all the records, or the large copy."""
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.new_client(fleet.volume("v"))
    member.write("v/key", "old")
    put_random(member, "v/kept", 3 * MIB)
    with small_disks(fleet, [client], disk_mib):
        client.start()
        if needs != "records":
            client.stop()
        if needs == "tiny records":
            scatter(member.path("v/large"), 28 * MIB)
        else:
            put_random(member, "v/large", 28 * MIB)
        member.write("v/key", "new")
        if needs == "a copy":
            forget_records(member)
        if needs != "records":
            client.restart()
        client.wait_health("cannot update the replica")
        connections = client.metric("client_connections_total")
        client.wait("more attempts", lambda _: client.metric("client_connections_total") >= connections + 2)
        assert "Serving the last known state" in client.status()["health"] and client.read("key") == "old"
        assert member.metric("client_copies_made_total") == 1

        os.unlink(member.path("v/large"))
        client.wait_healthy()
        client.wait_tree(tree(member.path("v")))
        member.write("v/key", "newer")
        client.wait_value("key", "newer")
        assert member.metric("client_copies_made_total") == 2


@pytest.mark.long
def test_a_disk_that_another_program_has_filled_still_takes_small_changes(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.new_client(fleet.volume("v"))
    put_random(member, "v/kept", 5 * MIB)
    with small_disks(fleet, [client], 48) as (disk,):
        client.start()
        disk.fill_whole()
        for k in range(20):
            member.write(f"v/{k}", "value")
            client.wait_value(str(k), "value")

        client.pause()  # these wait together, and each counts as most of a chunk
        with open(member.path("v/log"), "ab", buffering=0) as log:
            for size in 60_000, *[1] * 200:
                log.write(b"x" * size)
        client.resume()
        client.wait_value("log", "x" * 60_200)
        assert client.count("copies") == 1


@pytest.mark.long
def test_health_says_that_holes_count_against_a_catch_up_copy(fleet):
    """The member's estimate is at most its whole store, so that has other data."""
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.new_client(fleet.volume("v"))
    put_random(member, "elsewhere", 8 * MIB)
    member.write("v/sparse", "")
    os.truncate(member.path("v/sparse"), 100 * MIB)
    with small_disks(fleet, [client], 16):
        client.start()
        put_random(member, "v/large", 12 * MIB)
        client.wait_health("cannot update the replica")
        os.unlink(member.path("v/large"))
        member.write("v/key", "new")
        assert "sparse files count in full" in client.wait_health("shrink the volume below")
        os.unlink(member.path("v/sparse"))
        client.wait_value("key", "new")
        client.wait_healthy()


@pytest.mark.long
@pytest.mark.parametrize("records", ["to_send", "none"])
def test_a_member_that_went_back_and_passed_the_client(fleet, records):
    fleet.start(1)
    (member,) = fleet.nodes
    key = fleet.volume("v")
    member.write("v/key", "first")
    save_image(member)
    write_until_done(member, "v/key", "lost")
    client = fleet.client(key)
    client.stop()
    return_to_image(member)
    write_until_done(member, "v/key", "kept")  # at the same index, and of the same size
    for k in range(5):
        member.write(f"v/{k}" if records == "to_send" else f"{k}", "")
    client.restart()
    client.wait_healthy()
    assert client.read("key") == "kept"


@pytest.mark.long
def test_a_client_that_reconnects_after_records_needs_no_copy(shared):
    (member,) = shared.nodes
    client = shared.client(shared.volume("resumed"))
    for name in "resumed-2", "resumed-3":
        member.write("resumed/key", name)
        client.wait_value("key", name)
        set_keys(client, shared.credential(name, "resumed"))
        client.wait(name, lambda s: (s["id"], s["health"]) == (name, "ok"))
    assert client.count("copies") == 1


def test_an_ro_client_grants_shared_locks_also_in_an_outage(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    key = fleet.volume("v")
    member.write("v/file", "value")
    client = fleet.client(key)
    with opened(client.path("file"), os.O_RDONLY) as fd, opened(member.path("v/file")) as writer:
        fcntl.flock(fd, fcntl.LOCK_SH)
        fcntl.lockf(fd, fcntl.LOCK_SH)
        assert try_restart(client.mount).returncode == 0
        assert is_free(writer)
        fails_with(errno.ENOLCK, fcntl.flock, fd, fcntl.LOCK_EX)
    member.kill()
    client.wait_health("Serving the last known state")
    with opened(client.path("file"), os.O_RDONLY) as fd:
        fcntl.flock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
        fcntl.lockf(fd, fcntl.LOCK_SH)
        asked = struct.pack("hhqqi", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
        assert struct.unpack("hhqqi", fcntl.fcntl(fd, fcntl.F_GETLK, asked))[0] == fcntl.F_UNLCK
        assert os.read(fd, 10) == b"value"
        fcntl.lockf(fd, fcntl.LOCK_UN)


def test_a_revoked_client_refuses_at_once_and_goes_on_with_a_new_key(shared):
    (member,) = shared.nodes
    client = shared.client(shared.volume("rekeyed", "rw"), options=["-o", "timeout=3600"])
    os.mkdir(client.path("dir"))
    with opened(client.path("dir"), os.O_RDONLY) as directory, \
            opened(client.path("log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND) as log:
        os.write(log, b"one\n")
        shared.ctl("client", "remove", "rekeyed")
        client.wait_health("was revoked")
        fails_with(errno.EROFS, os.write, log, b"refused\n")
        fails_with(errno.ETIMEDOUT, os.stat, client.path("log"))

        set_keys(client, shared.credential("rekeyed-2", "rekeyed", "rw"))
        client.wait_healthy()
        os.write(log, b"two\n")
        client.write("new", "value", directory)
        fcntl.flock(log, fcntl.LOCK_EX)
    assert (member.read("rekeyed/log"), member.read("rekeyed/dir/new")) == ("one\ntwo\n", "value")


@pytest.mark.long
def test_an_rw_client_keeps_its_mount_when_the_cluster_is_restored(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v", "rw"), options=PATIENT)
    os.mkdir(client.path("dir"))
    with opened(client.path("dir"), os.O_RDONLY) as directory, \
            opened(client.path("log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND) as log:
        os.write(log, b"saved\n")
        fleet.ctl("backup", f"{fleet.top}/backup.db")
        os.write(log, b"lost\n")
        restore(fleet, member)
        cluster = member.status()["cluster"]
        client.wait("the new cluster", lambda s: (s["cluster"], s["health"]) == (cluster, "ok"))
        fails_with(errno.ESTALE, os.write, log, b"stale\n")
        fails_with(errno.ESTALE, os.ftruncate, log, 0)
        with opened(client.path("log"), os.O_WRONLY | os.O_APPEND) as reopened:
            os.write(reopened, b"restored\n")
        client.write("new", "value", directory)
    assert (member.read("v/log"), member.read("v/dir/new")) == ("saved\nrestored\n", "value")


def wait_restarts(client, count):
    client.wait("a restart", lambda s: (s["restarts"], s["health"]) == (str(count), "ok"))


@pytest.mark.long
def test_the_mount_stays_when_the_credential_changes_between_ro_and_rw(shared):
    (member,) = shared.nodes
    reading = shared.volume("switched")
    writing = shared.credential("switched-rw", "switched", "rw")
    member.write("switched/key", "first")
    client = shared.client(reading)
    with opened(client.path("key"), os.O_RDONLY) as fd:
        fcntl.flock(fd, fcntl.LOCK_SH)
        assert os.stat(client.path("key")).st_size == 5
        set_keys(client, writing)
        wait_restarts(client, 1)
        assert client.status()["consistency"] == "linearizable"
        fcntl.flock(fd, fcntl.LOCK_UN)
        member.write("switched/key", "second")
        eventually("the new size", lambda: os.stat(client.path("key")).st_size == 6)
        client.write("key", "third")

        set_keys(client, reading)
        wait_restarts(client, 2)
        assert os.statvfs(client.mount).f_flag & os.ST_RDONLY
        fails_with(errno.EROFS, client.write, "key", "refused")
        assert os.pread(fd, 10, 0) == b"third"


@pytest.mark.long
def test_the_mount_stays_when_the_data_directory_is_deleted(shared):
    (member,) = shared.nodes
    client = shared.client(shared.volume("deleted", "rw"), options=PATIENT)
    with opened(client.path("log"), os.O_WRONLY | os.O_CREAT | os.O_APPEND) as log:
        os.write(log, b"one\n")
        os.fsync(log)
        with paused(client):  # or it may create files there meanwhile
            shutil.rmtree(client.data)
        wait_restarts(client, 1)
        os.write(log, b"two\n")
    assert member.read("deleted/log") == client.read("log") == "one\ntwo\n"


@pytest.mark.long
def test_no_write_is_lost_when_an_earlier_key_returns(shared):
    (member,) = shared.nodes
    keys = {"returns": shared.volume("returns", "rw")}
    keys["between"] = shared.credential("between", "returns", "rw")
    client = shared.client(keys["returns"], options=PATIENT)
    for name in "returns", "between", "returns":
        set_keys(client, keys[name])
        client.wait(name, lambda s: (s["id"], s["health"]) == (name, "ok"))
        client.shell(f"echo {name} >>log")
    assert member.read("returns/log") == "returns\nbetween\nreturns\n"


@contextlib.contextmanager
def slow_line(member, rate):
    port = free_port()
    with subprocess.Popen([PROXY, "--rate", str(rate), f"{port}:{member.client_address.partition(':')[2]}"],
                          stdout=subprocess.PIPE, text=True) as proxy:
        try:
            assert proxy.stdout.readline() == "ready\n"
            yield f"127.0.0.1:{port}"
        finally:
            proxy.kill()


@pytest.mark.long
def test_locks_outlast_a_large_file_on_a_slow_line(fleet):
    """The file takes longer to arrive than the lease lasts."""
    fleet.start(1, ["-o", "lock_lease=8"])
    (member,) = fleet.nodes
    key = fleet.volume("v", "rw")
    with slow_line(member, MIB // 2) as address:
        client = Client(fleet.top, "slow", key, [address])
        fleet.clients.append(client)
        client.start(options=PATIENT)
        client.wait_healthy()
        with opened(client.path("locked"), os.O_RDWR | os.O_CREAT) as fd:
            fcntl.flock(fd, fcntl.LOCK_EX)
            put_random(member, "v/large", 5 * MIB)
            eventually("the whole file", lambda: int(client.status()["bytes"]) == 5 * MIB)
            os.write(fd, b"still held")
            with opened(member.path("v/locked")) as wanted:
                assert not is_free(wanted)


def test_a_clients_key_bootstraps_no_cluster(shared):
    client = shared.new_client(shared.volume("forgotten"))
    fails([RAFTFS, "-f", "-addr", f"127.0.0.1:{free_port()}", *client.key_options, "-data", client.data,
           client.mount], 2, "is a client's key", "add -connect")
    client.start()
    client.wait_healthy()
