# SPDX-License-Identifier: MIT
"""What raftfsctl, raftfs-http, df, watchers and TTLs see of a buffered volume, and which of them wait.

With stretched deadlines a paused holder is not revoked for longer than a test's patience. So a call
that returns meanwhile has not waited for it.
"""
import os
import shutil
import subprocess

import pytest

from buffering import Start, buffer_one, is_applied, paused, start
from cluster import PATIENCE_S, Cluster, Node
from commands import as_user, ctl, ctl_json, ctl_ok
from fleets import volumes
from inotify import Watcher
from lingering import Program
from waiting import eventually
from web import TOKEN, Server, receive, send

NOBODY = 65534


@pytest.fixture(autouse=True)
def delegate_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTFS_DELEGATE", "1")


def output(*argv: str, cwd: str = "/") -> str:
    return subprocess.check_output(argv, cwd=cwd, text=True, timeout=PATIENCE_S)


def sync(writer: Program) -> None:
    """The last node stops without a quorum."""
    writer.do("fsync(open('.', O_RDONLY))")


def test_backups_and_snapshots_have_all_that_has_returned(cluster: Cluster, program: Start, top: str) -> None:
    here, there = start(cluster, 2)
    writer = program(here)

    def backup(node: Node) -> str:
        assert not ctl_json(node, "backup", f"{top}/backup.db")["may_be_stale"]
        return f"{top}/backup.db"

    def snapshot(node: Node) -> str:
        return shutil.copy(ctl_json(node, "snapshot")["file"], f"{top}/snapshot.db")

    def order(node: Node) -> str:
        node.write(".raft/snapshot", "1")
        facts = dict(line.split(": ") for line in node.read(".raft/snapshot").splitlines())
        return shutil.copy(facts["file"], f"{top}/order.db")

    for i, (node, take) in enumerate([(here, backup), (there, snapshot), (there, order)]):
        name = buffer_one(here, writer, f"{i}-")
        ctl(node, "restore", take(node), name, "--from", f"web/{name}")
        assert os.path.isdir(node.path(name))
    name = buffer_one(here, writer, "now-")
    ctl(here, "restore", "now", "copy", "--from", "web")
    assert os.path.isdir(here.path(f"copy/{name}"))


def test_history_and_lists_have_all_that_has_returned(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    writer = program(here)
    for i, node in enumerate([here, there]):
        for k, path in enumerate(["", "web", "web/{}"]):
            name = buffer_one(here, writer, f"log{i}{k}-")
            assert f"web/{name}" in ctl_ok(node, "log", node.path(path.format(name)))

        buffer_one(here, writer, f"list{i}-")
        assert volumes(node)["web"]["files"] == len(os.listdir(here.path("web")))

        here.write("web/key", "old\n")
        for command in "diff", "undo":
            value = f"{command} {i}\n"
            buffer_one(here, writer, f"{command}{i}-")
            writer.do(f"fd = open('new', O_WRONLY | O_CREAT); write(fd, {value.encode()!r}); close(fd)")
            writer.do("rename('new', 'key')")
            done = ctl(node, command, node.path("web/key"), status=None)
            assert command == "undo" or f"+{value}" in done.stdout, done
        assert node.read("web/key") == f"diff {i}\n"

        name = buffer_one(here, writer, f"forget{i}-")
        node.write(".raft/history/web/@forget", "\n")
        assert is_applied(node, f"web/{name}")


def test_history_finds_a_value_under_a_buffered_change(cluster: Cluster, program: Start) -> None:
    """As undo does, if the writer goes on after the recall."""
    node, = start(cluster, 1)
    writer = program(node)
    writer.do("fd = open('key', O_WRONLY | O_CREAT | O_APPEND); write(fd, b'a')")
    os.getxattr(node.path(".status"), "trusted.raftfs.keep")

    def is_buffered() -> bool:
        nonlocal value, revision
        writer.do("fsync(fd)")
        value = node.read(".raft/local/web/key")
        revision = int(os.getxattr(node.path("web/key"), "user.raftfs.revision"))
        writer.do("write(fd, b'b')")
        return node.read(".raft/local/web/key") == value
    value, revision = "", 0
    eventually("a buffered change", is_buffered)
    assert node.read(f".raft/history/@value.0.{os.stat(node.path('web/key')).st_ino}.{revision}") == value
    sync(writer)


def test_commands_return_when_their_changes_are_durable(cluster: Cluster, program: Start, top: str) -> None:
    node, = start(cluster, 1)
    writer = program(node)
    name = buffer_one(node, writer, "status-")
    writer.do("fsync(open('../.status', O_RDONLY))")
    assert is_applied(node, f"web/{name}")

    buffer_one(node, writer, "put-")
    ctl_ok(node, "put", "web/put", "value")
    assert node.read(".raft/local/web/put") == "value"

    buffer_one(node, writer, "lock-")
    ctl_ok(node, "lock", "lock", "--", "mkdir", *(node.path(f"web/locked{i}") for i in range(5)))
    assert is_applied(node, "web/locked4")

    os.makedirs(node.path("source/dir"))
    os.mkfifo(node.path("source/dir/pipe"))
    node.write("source/dir/file", "x")
    os.link(node.path("source/dir/file"), node.path("source/dir/link"))
    ctl(node, "restore", "now", "web/restored", "--from", "source")
    for key in "", "dir", "dir/pipe", "dir/link":
        landed, source = (os.stat(node.path(f"{at}/{key}")) for at in (".raft/local/web/restored", "source"))
        assert (landed.st_mtime_ns, landed.st_nlink) == (source.st_mtime_ns, source.st_nlink)


@pytest.mark.long
@pytest.mark.real_deadlines
def test_a_sync_of_all_volumes_reports_the_losses_since_its_open(cluster: Cluster, program: Start,
                                                                 monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTFS_DELEGATE", "lazy")
    here, there, _ = start(cluster, 3)
    writer = program(here)
    writer.do(f"status = open('{here.path('.status')}', O_RDONLY)")
    name = buffer_one(here, writer, "a")
    with paused(here):
        assert not os.path.isdir(there.path(f"web/{name}"))
    assert writer("fsync(status)") == "EIO"
    writer.do(f"fsync(open('{here.path('.status')}', O_RDONLY))")


def test_a_stat_of_the_root_is_current(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    writer = program(here)
    buffer_one(here, writer, "a")
    seen = os.stat(there.path("web"))
    assert (seen.st_nlink, seen.st_mtime_ns) == writer("(stat('.').st_nlink, stat('.').st_mtime_ns)")
    name = buffer_one(here, writer, "b")
    assert os.statvfs(there.path(f"web/{name}")).f_files == 100000
    buffer_one(here, writer, "c")
    writer.do("chmod('.', 0o700)")
    assert os.stat(here.path(".raft/local/web")).st_mode & 0o777 == 0o700


@pytest.mark.long
def test_watching_a_node_waits_for_no_holder(cluster: Cluster, program: Start, top: str) -> None:
    here, there, _ = start(cluster, 3)
    writer = program(here)
    there.write("website", "x")
    os.mkdir(f"{top}/bind")
    output("mount", "--bind", there.path("web"), f"{top}/bind")
    try:
        with Server(top, there.mount) as server:
            buffer_one(here, writer, "a")
            with paused(here):
                for path in there.path("web"), f"{top}/bind":
                    assert output("df", "--output=itotal", path).split() == ["Inodes", "100000"]
                assert output("ls", there.mount).split() == ["web", "website"]
                assert "buffered=yes" in there.read(".raft/volumes")
                assert "website" in ctl_ok(there, "log", there.path("website"))
                ctl(there, "restore", "now", "copy", "--from", "website")
                there.write(".raft/snapshot", "stale")
                assert server.ask("/metrics").status == 200
                assert server.key("?details").status == 200
                assert server.ask("/api/token/volumes", TOKEN).json["volumes"][0]["flags"] == ["buffered"]
    finally:
        output("umount", "--lazy", "--no-canonicalize", f"{top}/bind")
    sync(writer)


@pytest.mark.release
def test_the_way_to_statfs_waits_for_no_holder(cluster: Cluster, program: Start) -> None:
    """It needs an idle machine: /proc does not show the system call of a thread that lacks a processor."""
    here, there, _ = start(cluster, 3)
    writer, reader = program(here), program(there)
    writer.do("makedirs('a/b')")
    sync(writer)
    buffer_one(here, writer, "c")
    with paused(here):
        assert [reader(f"statvfs('{path}').f_files") for path in (".", "a/b", "../web/a")] == [100000] * 3
        reader.do("fsync(open('.', O_RDONLY)); chdir('../web')")
    sync(writer)


@pytest.mark.long
def test_watchers_on_another_node_need_no_reader(cluster: Cluster, program: Start, top: str) -> None:
    here, there = start(cluster, 2)
    writer = program(here)
    there.write("web/old", "x")
    with Server(top, there.mount) as server, Watcher(there.path("web")) as watcher:
        events = program(there)
        events.do("events = open('../.raft/events', O_RDONLY); seen = b''")
        name = buffer_one(here, writer, "a")
        watcher.wait(("create dir", name))
        eventually("the event", lambda: name.encode() in events("(seen := seen + read(events, 9999))"))

        index = server.get("web/key").consul_index
        blocked = send(server, "web/key?raw", index)
        server.wait_blocked(1)
        buffer_one(here, writer, "key-")
        writer.do("fd = open('new', O_WRONLY | O_CREAT); write(fd, b'value'); close(fd)")
        writer.do("rename('new', 'key')")
        while (reply := receive(blocked)).status == 404:  # Consul allows a wake-up without a change
            blocked = send(server, "web/key?raw", reply.consul_index)
        assert reply.body == b"value"

        buffer_one(here, writer, "b")
        assert server.put("web/put", b"value").status == 200
        assert there.read(".raft/local/web/put") == "value"


@pytest.mark.long
def test_a_busy_holder_does_not_keep_a_file_from_expiring(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    writer = program(here)
    writer.do("close(open('lease', O_WRONLY | O_CREAT)); setxattr('lease', 'user.raftfs.ttl', b'1')")
    writer.do("import time; fd = open('busy', O_WRONLY | O_CREAT)")
    writer.do("[(pwrite(fd, b'x', 0), time.sleep(0.002)) "
              "for _ in iter(lambda: path.exists('../.raft/local/web/lease'), False)]")
    assert not os.path.exists(there.path("web/lease"))
    sync(writer)


def test_only_an_administrator_sets_the_flag(cluster: Cluster, top: str) -> None:
    node, = start(cluster, 1)
    ctl_ok(node, "volume", "create", "plain")
    os.chown(node.path("plain"), NOBODY, NOBODY)
    request = f"set {os.stat(node.path('plain')).st_ino} buffered=yes"
    assert "denied" in as_user(NOBODY, "sh", "-c", f"echo {request} > {node.path('.raft/volumes')}").stderr
    with Server(top, node.mount) as server:
        assert server.put(".raft/volumes", request.encode()).status in (400, 403)
    again = ctl(node, "volume", "create", "plain", "--buffered", "--if-absent")
    assert "keeps --buffered=no" in again.stderr
    assert [v["path"] for v in ctl_json(node, "volume", "list") if v["buffered"]] == ["web"]
