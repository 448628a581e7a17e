# SPDX-License-Identifier: MIT
"""Clients whose members fail."""
import contextlib
import errno
import itertools
import os
import shutil
import socket
import struct
import subprocess
import threading
import time

import pytest

import web
from cluster import PATIENCE_S, free_port, write_until_done
from commands import CTL, fails_with
from corruption import flip
from faults import WrongCheckpoint
from inotify import Watcher
from linearizable import Op, violation
from mock_client import DATA, ITEM, PASSED, WELCOME, MockClient, MockMember, hello, message
from waiting import eventually


def wait_addresses(client, fleet):
    client.wait("all addresses", lambda s: all(
        s.get(f"member.{n.name}", "").endswith(f"client_addr={n.client_address}") for n in fleet.nodes))


@pytest.mark.long
def test_reads_are_linearizable_while_members_fail(fleet):
    fleet.start(3)
    key = fleet.volume("v")
    fleet.nodes[0].write("v/key", "initial")
    clients = [fleet.client(key, [node], ["-o", "consistency=linearizable"]) for node in fleet.nodes[:2]]
    for client in clients:
        wait_addresses(client, fleet)
    ops, numbers, lock, done = [], itertools.count(), threading.Lock(), threading.Event()
    writers = list(fleet.nodes)

    def attempt(op, call):
        try:
            op.value = call() or op.value
            op.ret = time.monotonic()
        except OSError as e:
            assert e.errno in (errno.ETIMEDOUT, errno.EROFS), e
        if op.ret or op.kind == "write":
            ops.append(op)

    def write():
        while not done.wait(0.02):
            with lock:
                value = f"value {next(numbers)}"
                node = writers[len(ops) % len(writers)]
                attempt(Op("write", value, time.monotonic()), lambda: node.write("v/key", value))

    def read(client):
        while not done.wait(0.01):
            attempt(Op("read", None, time.monotonic(), who=client.name), lambda: client.read("key"))

    def await_progress():
        since = len(ops)
        eventually("new values on both clients", lambda: all(
            len({op.value for op in ops[since:] if op.who == client.name}) >= 5 for client in clients))

    threads = [threading.Thread(target=write), *(threading.Thread(target=read, args=[c]) for c in clients)]
    for thread in threads:
        thread.start()
    try:
        await_progress()
        for client, fail, recover in (clients[0], "kill", "restart"), (clients[1], "pause", "resume"):
            member = fleet.member_of(client)
            with lock:
                writers.remove(member)
            getattr(member, fail)()
            await_progress()
            assert fleet.member_of(client) is not member
            getattr(member, recover)()
            fleet.wait_whole()
            writers.append(member)
            await_progress()
    finally:
        done.set()
        for thread in threads:
            thread.join()
    assert violation(ops, "initial") is None


def test_an_outage_with_a_restart_of_the_client(fleet):
    fleet.start(3)
    first, second, third = fleet.nodes
    key = fleet.volume("v")
    first.write("v/key", "old")
    local = fleet.client(key, [first])
    current = fleet.client(key, [first], ["-o", "consistency=linearizable,timeout=1"])
    wait_addresses(local, fleet)

    second.kill()
    third.kill()
    local.wait_health("has no quorum")
    current.wait_health("Reads fail")
    with pytest.raises(TimeoutError):
        current.read("key")
    assert local.read("key") == current.read(".raft/local/key") == "old"

    first.kill()
    local.kill()
    local.restart()
    assert local.read("key") == "old" and os.listdir(local.mount) == ["key"]
    assert "Serving the last known state" in local.wait_health("cannot connect")
    status = local.status()
    assert int(status["age_ms"]) > 1000 and status["quorum"] == "no 0/3" and status["id"] == "v"
    assert subprocess.run([CTL, "-m", local.mount, "wait"], timeout=PATIENCE_S).returncode == 0

    second.restart()  # it was told only of the first
    third.restart()
    write_until_done(second, "v/key", "new")
    local.wait_value("key", "new")
    assert fleet.member_of(local) is not first
    assert local.count("copies") == 0


@contextlib.contextmanager
def nginx(top, root):
    """Its workers run as nobody."""
    port = free_port()
    temporary = "".join(f"{kind}_temp_path {kind}; "
                        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    with open(f"{top}/nginx.conf", "w") as f:
        f.write(f"daemon off; pid nginx.pid; events {{}} http {{ {temporary} access_log off; sendfile on; "
                f"server {{ listen 127.0.0.1:{port}; root {root}; }} }}")
    os.chmod(top, 0o755)
    with subprocess.Popen(["nginx", "-e", "stderr", "-p", top, "-c", "nginx.conf"]) as process:
        def listens():
            assert process.poll() is None
            with socket.socket() as s:
                return s.connect_ex(("127.0.0.1", port)) == 0
        try:
            eventually("nginx's start", listens)
            yield web.Client(port)
        finally:
            process.terminate()


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("nginx"), reason="no nginx: tests/run.sh fetches it")
def test_nginx_serves_from_a_client_that_starts_while_all_members_are_down(fleet):
    fleet.start(3)
    client = fleet.client(fleet.volume("site"), fleet.nodes[:1])
    large = "".join(f"line {k}\n" for k in range(200000))
    fleet.nodes[0].write("site/large", large)
    fleet.nodes[0].write("site/index.html", "old")
    client.wait_value("index.html", "old")
    for node in *fleet.nodes, client:
        node.kill()
    client.restart()
    with nginx(fleet.top, client.mount) as site:
        assert (site.ask("/").text, site.ask("/large").text) == ("old", large)
        assert site.ask("/added").status == 404
        client.kill()
        client.restart()
        assert site.ask("/").text == "old"

        for node in fleet.nodes:
            node.respawn()
        for node in fleet.nodes:
            node.hear("serves")
        write_until_done(fleet.nodes[1], "site/added", "added")
        write_until_done(fleet.nodes[1], "site/index.html", "newer")
        web.until("the new page", lambda: site.ask("/").text == "newer")
        web.until("the added page", lambda: site.ask("/added").text == "added")
    client.wait_healthy()


def test_a_corrupt_replica_serves_what_is_sound_until_a_member_returns(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    key = fleet.volume("v")
    value = "".join(f"line {k}\n" for k in range(30000))
    member.write("v/small", "sound")
    member.write("v/large", value)
    client = fleet.client(key, options=["-o", "timeout=1"])
    client.stop()
    member.stop()
    with open(f"{client.data}/store.db", "rb") as f:
        flip(f.name, f.read().index(b"line 20000"))
    client.restart()
    fails_with(errno.EUCLEAN, client.read, "large")
    assert client.read("small") == "sound"
    client.wait("both causes", lambda s: "cannot connect" in s["health"] and "is corrupt" in s["health"])
    member.restart()
    client.wait_healthy()
    assert client.read("large") == value


@pytest.mark.long
def test_a_replica_with_a_corrupt_wal_index_is_replaced(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.new_client(fleet.volume("v"))
    checkpoint = WrongCheckpoint(client)
    member.write("v/k", "v")
    client.start()
    client.wait_healthy()
    checkpoint.provoke(member, "v/filler")
    client.hear("corrupt WAL index")
    client.hear("restarting with a new one")
    eventually("its second start", lambda: sum("serves" in line for line in client.lines) == 2)
    client.wait_healthy()
    assert client.read("k") == "v" and client.read("filler") == member.read("v/filler")
    assert not os.path.exists(f"{client.data}/store.db-corrupt")


@pytest.mark.long
def test_a_malformed_message_ends_the_connection_and_leaves_the_replica(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    key = fleet.volume("v")
    member.write("v/k", "old")
    client = fleet.client(key)
    with MockClient(member.client_address, key) as mock:
        mock.send(hello())
        welcome = message(WELCOME, mock.expect(WELCOME))
    member.stop()
    host, _, port = member.client_address.rpartition(":")
    with socket.create_server((host, int(port))) as listener:
        for kind, body in (ITEM, b"short"), (DATA, b"of no item"), (PASSED, struct.pack("<Q", 1 << 60)):
            with MockMember(listener, key) as mock:
                mock.send(welcome + message(kind, body))
                mock.await_end()
            client.wait_health(f"has sent a malformed message of type {kind}")
    assert client.read(".raft/local/k") == "old"
    member.restart()
    write_until_done(member, "v/k", "new")
    client.wait_healthy()
    client.wait_value("k", "new")


def test_watchers_are_notified_of_changes_in_a_copy(fleet):
    """A member that has restarted has no earlier changes to send."""
    fleet.start(1)
    (member,) = fleet.nodes
    key = fleet.volume("v")
    member.write("v/changed", "old")
    client = fleet.client(key)
    with Watcher(client.mount) as watcher:
        member.write("v/first", "seen")
        watcher.wait(("create", "first"))
        assert client.read("changed") == "old"
        client.pause()
        member.stop()  # or the changes would reach its socket
        member.restart()
        for name in "changed", "added":
            write_until_done(member, f"v/{name}", "newer")
        member.stop()
        member.restart()
        client.resume()
        watcher.wait(("close_write", "added"))
    client.wait_value("changed", "newer")
    assert client.count("copies") == 2


def test_a_cluster_that_was_restored_replaces_the_replica(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    key = fleet.volume("v")
    member.write("v/key", "in the backup")
    fleet.ctl("backup", f"{fleet.top}/backup.db")
    member.write("v/key", "lost")
    client = fleet.client(key)
    member.stop()
    shutil.rmtree(member.data)
    subprocess.run([member.program, "--restore", f"{fleet.top}/backup.db", "-data", member.data,
                    "-id", member.name, "-addr", member.address],
                   check=True, capture_output=True, timeout=PATIENCE_S)
    assert client.read("key") == "lost"
    member.restart()
    client.wait_value("key", "in the backup", cluster_changes=True)
    client.hear("a replica of another cluster")
    assert client.status()["cluster"] == member.status()["cluster"]


@pytest.mark.long
def test_a_member_that_installs_a_snapshot_serves_what_it_brought(fleet):
    fleet.start(3, ["-o", "snapshot=20"])
    kept, revoked = fleet.volume("kept"), fleet.volume("revoked")
    leader = fleet.leader()
    behind = fleet.others(leader)[0]
    behind.stop()
    fleet.ctl("client", "remove", "revoked")
    added = fleet.credential("added", "kept")
    applied = int(leader.status()["applied_index"])
    for k in itertools.takewhile(lambda _: leader.metric("first_index") <= applied, itertools.count()):
        leader.write("kept/key", "x" * 100000 + str(k))
    behind.restart()
    fleet.wait_equal()
    for key in kept, added:
        assert fleet.client(key, [behind]).read("key") == leader.read("kept/key")
    client = fleet.new_client(revoked, [behind])
    client.start(options=["-o", "timeout=0.5"])
    client.wait_health("has refused the key")
