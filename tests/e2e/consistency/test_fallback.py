# SPDX-License-Identifier: MIT
"""consistency=fallback: reads are linearizable, and come from the replica only without a quorum."""
import errno
import fcntl
import os
import shutil
import subprocess

import pytest

from cluster import PATIENCE_S, free_port, no_quorum, until_done, write_until_done
from commands import CTL, ctl, fails_with
from key_files import put_keys
from snapshots import fill as outrun_log, match
from waiting import eventually
from web import Server

FALLBACK = ["-o", "consistency=fallback,timeout=1"]


def fill(node, directory="app"):
    until_done(lambda: os.makedirs(node.path(directory), exist_ok=True))
    write_until_done(node, f"{directory}/key", "value")
    until_done(lambda: os.setxattr(node.path(f"{directory}/key"), "user.note", b"text"))


def check_reads(node, directory):
    key = f"{directory}/key"
    assert node.read(key) == "value"  # the first one waits for the timeout, and does not fail
    assert os.stat(node.path(key)).st_size == 5
    assert os.listdir(node.path(directory)) == ["key"]
    assert os.getxattr(node.path(key), "user.note") == b"text"
    fails_with(errno.ENOENT, os.stat, node.path(f"{directory}/absent"))
    with open(node.path(key), "rb") as f:
        assert f.seek(0, os.SEEK_END) == 5
    assert node.status()["consistency"] == "fallback" and node.status()["fallback"] == "yes"
    assert node.metric("fallback") == 1 and node.metric("fallback_reads_total") > 0


def check_nothing_else(node, directory):
    key = node.path(f"{directory}/key")
    for path, flags in ((key, os.O_WRONLY), (key, os.O_RDWR), (key, os.O_WRONLY | os.O_TRUNC),
                        (key, os.O_RDONLY | os.O_TRUNC), (f"{key}2", os.O_WRONLY | os.O_CREAT)):
        with no_quorum():
            os.open(path, flags)
    with no_quorum():
        os.unlink(key)
    with open(key) as f:
        with no_quorum():
            fcntl.flock(f, fcntl.LOCK_SH)
        with no_quorum():
            fcntl.fcntl(f, fcntl.F_GETLK, bytes(32))
    answer = ctl(node, "get", f"{directory}/key", status=None, timeout=PATIENCE_S)
    assert answer.returncode != 0 and answer.stdout == "", answer


def test_a_member_reads_its_replica_in_an_outage(cluster, top):
    cluster.start(2, FALLBACK)
    a, b = cluster.nodes
    b.wait_level()
    fill(a)
    assert until_done(lambda: b.read("app/key")) == "value"
    writer = until_done(lambda: os.open(b.path("app/key"), os.O_WRONLY))
    with Server(top, b.mount) as server:
        eventually("an answer within the timeout", lambda: server.key("app/key").status == 200)
        a.kill()
        b.wait("the loss of the leader", lambda s: s["leader"] == "-")
        check_reads(b, "app")
        check_nothing_else(b, "app")
        fails_with(errno.ETIMEDOUT, os.lseek, writer, 0, os.SEEK_END)
        os.close(writer)
        assert server.key("app/key").status == 503
        assert server.get("app/key").status == 500
        assert server.get("app/key?stale&raw").body == b"value"

    b.kill()
    b.restart()
    check_reads(b, "app")

    a.restart()
    for node in b, a:  # the killed one may still be catching up, with a replica that lacks app/
        node.wait("the end of the fallback", lambda s: s["fallback"] == "no")
    write_until_done(a, "app/key", "newer")
    assert until_done(lambda: b.read("app/key")) == "newer"


@pytest.mark.long
def test_a_client_reads_its_replica_in_an_outage(fleet):
    fleet.start(1)
    member, = fleet.nodes
    key = fleet.volume("volume", "rw")
    client = fleet.client(key, options=FALLBACK)
    fill(member, "volume/app")
    assert until_done(lambda: client.read("app/key")) == "value"
    client.stop()  # a replica is synced from time to time, and now
    client.restart()
    client.wait_healthy()
    member.kill()
    check_reads(client, "app")
    check_nothing_else(client, "app")
    assert "Serving the last known state" in client.status()["health"]

    client.kill()
    client.restart()
    check_reads(client, "app")
    ctl(client, "wait")

    empty = fleet.new_client(key)
    empty.start(options=FALLBACK)
    fails_with(errno.ETIMEDOUT, os.listdir, empty.mount)
    assert empty.status()["fallback"] == "no"
    empty.stop()

    member.restart()
    client.wait_healthy()
    fleet.ctl("client", "remove", "volume")
    client.wait_health("revoked")
    fails_with(errno.ETIMEDOUT, client.read, "app/key")
    assert client.status()["fallback"] == "no"


def test_a_client_outlasts_a_blank_member_and_remembers_a_revocation(fleet):
    def reboot():
        client.stop()
        client.start(options=["-o", "consistency=fallback,timeout=0.5"])

    def falls_back():
        client.wait("the fallback", lambda s: s["fallback"] == "yes")
        assert client.read("key") == "value"

    fleet.start(1)
    member, = fleet.nodes
    client = fleet.new_client(fleet.volume("v"))
    member.write("v/key", "value")
    client.start(options=["-o", "consistency=fallback,timeout=0.5"])
    client.wait_value("key", "value")

    member.stop()
    os.rename(member.data, image := f"{member.data}.image")
    member.start(join=f"127.0.0.1:{free_port()}")
    member.hear("its key is unknown here")
    client.wait("the attempt's end", lambda s: "reset by peer" in s["health"] or "key" in s["health"])
    falls_back()
    member.stop()

    shutil.rmtree(member.data)
    shutil.copytree(image, member.data)
    member.start()
    client.wait_healthy()
    fleet.ctl("client", "remove", "v")
    client.wait_health("was revoked")
    member.stop()
    reboot()
    fails_with(errno.ETIMEDOUT, client.read, "key")
    assert "was revoked" in client.status()["health"] and client.metric("client_key_refused") == 1

    shutil.rmtree(member.data)
    os.rename(image, member.data)  # in which the key is valid
    member.start()
    client.wait_healthy()
    member.stop()
    reboot()
    falls_back()


def test_a_revocation_stays_with_its_key(fleet):
    def falls_back_with(*keys):
        client.stop()
        client.key_options = put_keys(client, *keys)
        client.start(options=["-o", "consistency=fallback,timeout=0.2"])
        try:
            return client.read("key") == "value"
        except TimeoutError:
            assert "was revoked" in client.status()["health"]
            return False

    def connect_once():
        member.start()
        client.wait_healthy()
        member.stop()

    fleet.start(1)
    member, = fleet.nodes
    old, new = fleet.volume("v"), fleet.credential("new", "v")
    member.write("v/key", "value")
    client = fleet.client(old)
    client.wait_value("key", "value")
    fleet.ctl("client", "remove", "v")
    client.wait_health("was revoked")
    member.stop()
    assert falls_back_with(new)
    connect_once()
    assert not falls_back_with(old)
    assert not falls_back_with(new, old)
    connect_once()
    assert falls_back_with(new, old)


@pytest.mark.long
@pytest.mark.parametrize("by", ["log", pytest.param("snapshot", marks=pytest.mark.release)])
def test_a_member_reads_its_replica_while_it_catches_up(cluster, links, by):
    """The backlog takes longer than any wait of this test, until the link's limit is lifted."""
    link = links(2, 0, rate=100000)
    a, b = cluster.nodes
    b.own_options += FALLBACK
    cluster.start_all(["-o", "snapshot=200"])
    b.wait_level()
    ctl(a, "members", "demote", b.name)
    write_until_done(a, "key", "old")
    assert until_done(lambda: b.read("key")) == "old"
    write_until_done(b, "own", "")  # with a session, a creation could be deferred
    a.stop()
    b.wait("the fallback", lambda s: s["fallback"] == "yes")
    b.pause()
    a.restart()
    until_done(lambda: os.listdir(a.mount))
    for k in range(100):
        with open(a.path(f"filler{k}"), "wb") as f:
            f.write(os.urandom(100000))
    if by == "snapshot":
        outrun_log(a, pad=0, beyond=match(a.status(), a))
    write_until_done(a, "key", "new")
    write_until_done(a, "late", "kept")

    b.resume()
    b.wait("the leader", lambda s: s["leader"] == a.name)
    with subprocess.Popen([CTL, "-m", b.mount, "wait"]) as waiting:
        assert b.read("key") == "old" and b.status()["health"] != "ok"
        fails_with(errno.ENOENT, os.stat, b.path("late"))
        for flags in os.O_APPEND, os.O_EXCL:  # the replica cannot tell whether the name is free
            with no_quorum():
                os.open(b.path("late"), os.O_WRONLY | os.O_CREAT | flags)
        assert b.read("key") == "old" and waiting.poll() is None
        link.lift_rate()
        eventually("the end of `wait`", lambda: b.read("key") and waiting.poll() is not None)
    assert waiting.returncode == 0 and b.status()["fallback"] == "no" and b.read("key") == "new"
    assert until_done(lambda: b.read("late")) == "kept"


@pytest.mark.long
def test_a_node_that_has_never_joined_does_not_fall_back(cluster):
    absent, node = cluster.add(), cluster.add()
    node.start(join=absent.address, options=FALLBACK)
    fails_with(errno.ETIMEDOUT, os.listdir, node.mount)
    fails_with(errno.ETIMEDOUT, os.stat, node.path("key"))
    assert node.status()["fallback"] == "no"


@pytest.mark.long
def test_a_file_in_the_midst_of_a_rewrite_still_fails(cluster):
    a, b = cluster.add(), cluster.add()
    b.own_options += FALLBACK
    cluster.start_all()
    b.wait_level()
    fill(a)
    writer = subprocess.Popen(["bash", "-c", "exec >half; printf first; echo >&2; read"], cwd=a.mount,
                              stdin=subprocess.PIPE, stderr=subprocess.PIPE)
    try:
        assert writer.stderr.readline() == b"\n"
        assert until_done(lambda: os.stat(b.path("half"))).st_size == 5
        a.kill()
        b.wait("the fallback", lambda s: s["fallback"] == "yes")
        assert b.read("app/key") == "value"
        fails_with(errno.ETIMEDOUT, b.read, "half")
    finally:
        writer.communicate(b"\n", timeout=PATIENCE_S)
