# SPDX-License-Identifier: MIT
"""Open special files and inotify watches outlive a restart in place."""
import os
import select
import signal
import time

import pytest

from cluster import PATIENCE_S, readable
from commands import CTL
from inotify import Watcher
from restarts import await_request, restart, restart_twice
from snapshots import files
from transactions import read_text, write_text
from waiting import eventually


def read_until(process, end):
    lines = []
    while not lines or not lines[-1].endswith(end):
        lines.append(process.stdout.readline())
        assert lines[-1], lines
    return lines


@pytest.mark.parametrize("name", [".status", ".raft/metrics"])
def test_a_half_read_text_continues(lone, held, name):
    lines = len(lone.read(name).splitlines())
    fd = held.open(lone.path(name))
    head = os.read(fd, 100).decode()
    restart_twice(lone)
    text = head + read_text(fd)
    assert len(text.splitlines()) >= lines and text.endswith("\n")
    if name == ".status":
        assert "\nrestarts: 0\n" in text
        assert b"\nrestarts: 2\n" in os.pread(fd, 65536, 0)


def test_a_poll_of_the_leader_is_woken(pair, held):
    """epoll asks the daemon once, and then relies on its notification."""
    node, other = pair
    other.write(".leader", other.name)
    node.wait("the new leader", lambda s: s["leader"] == other.name)
    fds = [held.open(node.path(name)) for name in (".status", ".leader")]
    with select.epoll() as epoll:
        for fd in fds:
            os.pread(fd, 65536, 0)
            epoll.register(fd, select.EPOLLPRI)
        restart_twice(node)
        other.write(".leader", node.name)
        eventually("POLLPRI", lambda: len(epoll.poll(PATIENCE_S)) == 2)
    assert os.pread(fds[1], 100, 0).startswith(f"{node.name} ".encode())


def test_an_open_admin_file_takes_a_request(pair, held):
    node, other = pair
    leader = held.open(node.path(".leader"), os.O_WRONLY)
    member = held.open(node.path(f".raft/members/{other.name}"), os.O_RDWR)
    restart_twice(node)
    assert os.pread(member, 100, 0).decode() == f"{other.address} voter\n"
    os.write(leader, other.name.encode())
    assert other.leader() == other.name


def test_transactions_continue(lone, held):
    lone.write("key", "old")
    unwritten, half, unread, failed = (held.open(lone.path(".raft/txn"), os.O_RDWR) for _ in range(4))
    assert write_text(half, "if key equals old\nput a 1\nput b hal") is None
    assert write_text(unread, "get key\nget absent\ncommit\n") is None
    head = os.read(unread, 3).decode()
    assert write_text(failed, "put c 1\nnonsense\n") == "EINVAL"

    restart_twice(lone)

    assert os.listdir(lone.mount) == ["key"]
    assert write_text(half, "ves\ncommit\n") is None
    assert (lone.read("a"), lone.read("b")) == ("1", "halves")
    index, value, absent = (head + read_text(unread)).splitlines()
    assert index.startswith("index ") and value.split()[::3] == ["value", "old"] and absent == "absent absent"
    assert write_text(failed, "commit\n") == "EINVAL" and read_text(failed).startswith("error 2 EINVAL")
    assert write_text(unwritten, "if c absent\ndelete key\ncommit\n") is None
    assert sorted(os.listdir(lone.mount)) == ["a", "b"]


def test_readers_of_events_continue(pair, held):
    node, other = pair
    blocked, killed = (held.start("cat", node.path(".raft/events@1")) for _ in range(2))
    polled = held.open(node.path(".raft/updates"), os.O_RDONLY | os.O_NONBLOCK)
    for reader in blocked, killed:
        assert reader.stdout.readline().startswith("compacted ")
    os.mkdir(other.path("before"))
    for reader in blocked, killed:
        read_until(reader, " /before/\n")
        await_request(reader, node.path(".raft/events@1"))

    restart_twice(node)

    os.mkdir(other.path("after"))
    assert "compacted" not in "".join(read_until(blocked, f" create {other.name} /after/\n"))
    text = b""
    while b" /after/\n" not in text:
        assert readable(polled)
        text += os.read(polled, 65536)
    assert b"compacted" not in text and text.count(b" /before/\n") == 1
    killed.terminate()
    assert killed.wait(PATIENCE_S) == -signal.SIGTERM


def test_a_reader_of_events_misses_no_change_made_during_restarts(pair, held):
    node, other = pair
    os.close(os.open(node.path(".raft/events"), os.O_RDONLY))
    first = int(node.status()["applied_index"]) + 1
    writer = held.start("sh", "-c", 'until [ -e "$0/stop" ]; do mkdir "$0/d$((i += 1))"; sleep 0.02; done',
                        other.mount)
    restart_twice(node)
    os.mkdir(other.path("stop"))
    assert writer.wait(PATIENCE_S) == 0
    os.mkdir(other.path("end"))
    lines = read_until(held.start("cat", node.path(f".raft/events@{first}")), " /end/\n")
    indexes = [int(line.split()[0]) for line in lines]  # `compacted` is no number
    assert indexes == sorted(indexes)
    assert sorted(line.split()[3].strip("/") for line in lines if " create " in line) == sorted(
        name for name in os.listdir(other.mount) if os.path.isdir(other.path(name)))


def test_raftfsctl_watch_continues(pair, held):
    node, other = pair
    other.write("key", "first\n")
    watch = held.start(CTL, "-m", node.mount, "watch", "key", "--exec", f"cat {node.path('key')}")
    read_until(watch, "first\n")
    for value in "second\n", "third\n":
        restart(node)
        other.write("key", value)
        read_until(watch, value)


def test_files_of_snapshots_stay_open(lone, held):
    def take(value):
        lone.write("dir/key", value)
        time.sleep(1.1)  # snapshots are named by their second
        lone.write(".raft/snapshot", "now")
        return lone.path(f".raft/snapshots/{max(os.listdir(lone.path('.raft/snapshots')))}/dir")

    os.mkdir(lone.path("dir"))
    removed = held.open(f"{take('1')}/key")
    first = files(lone)[0]
    take("22")
    kept = held.open(take("333"), os.O_DIRECTORY)
    eventually("the removal of the first", lambda: first not in files(lone))
    lone.write("dir/key", "now")
    fds = [removed, held.open(f"/proc/self/fd/{kept}/key"), held.open(lone.path(".raft/local/dir/key"))]

    restart_twice(lone)

    assert [os.pread(fd, 10, 0) for fd in fds] == [b"1", b"333", b"now"]
    assert os.listdir(kept) == ["key"] and lone.read("key", root=kept) == "333"
    assert lone.read("key", root=held.open(take("4444"), os.O_DIRECTORY)) == "4444"
    assert [os.pread(fd, 10, 0) for fd in fds[:2]] == [b"1", b"333"]


# Makes a directory every few milliseconds until told to stop, and prints how many. `read -t 0` only
# polls: with a time limit, read can consume the line and still report a timeout.
MKDIRS = "n=0; until read -t 0; do mkdir $((n++)); sleep 0.01; done; echo $n"


def test_watchers_miss_no_remote_change(pair, held):
    node, other = pair
    os.mkdir(node.path("dir"))
    node.write("file", "old")
    with Watcher(node.path("dir")) as directory, Watcher(node.path("file")) as file:
        maker = held.start("bash", "-c", MKDIRS, cwd=other.path("dir"))
        directory.wait(("create dir", "0"))
        for _ in range(4):
            restart(node)
        count = int(maker.communicate("\n", PATIENCE_S)[0])
        other.write("file", "new")
        os.rename(other.path("dir/0"), other.path("dir/moved"))
        file.wait(("close_write", ""))
        seen = directory.wait(("moved_from dir", "0"), ("moved_to dir", "moved"))
    assert [name for what, name, _ in seen if what == "create dir"] == [str(i) for i in range(1, count)]
