# SPDX-License-Identifier: MIT
"""What happens, as .raft/events of any node tells it."""
import contextlib
import errno
import os
import select
import shutil
import signal
import subprocess
import sys
import time

import pytest

from cluster import PATIENCE_S, readable
from commands import CTL
from snapshots import OFTEN, fill, pause_for_snapshot

NOBODY = 65534


class Reader:
    """A program that reads an events file, and what it has read."""

    def __init__(self, node, name="events", user=None):
        # Says so once the file is open: what happens from then on must be told.
        script = """
import os, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
os.write(1, b"open\\n")
while (data := os.read(fd, 65536)):
    os.write(1, data)
"""
        self.process = subprocess.Popen(
            [sys.executable, "-c", script, node.path(f".raft/{name}")],
            stdout=subprocess.PIPE, user=user, group=user, extra_groups=[] if user else None)
        self.text = b""
        self.seen = []
        assert self.line() == "open"

    def line(self):
        while b"\n" not in self.text:
            ready = readable(self.process.stdout)
            assert ready, f"no event after {self.seen}"
            data = os.read(self.process.stdout.fileno(), 65536)
            assert data, f"the events end after {self.seen}"
            self.text += data
        line, self.text = self.text.split(b"\n", 1)
        self.seen.append(line.decode())
        return self.seen[-1]

    def lines(self, count):
        """The next ones about files: a cluster that has just begun may still change."""
        found = []
        while len(found) < count:
            line = self.line()
            if " /" in line:
                found.append(line)
        return found

    def await_line(self, end):
        while not self.line().endswith(f" {end}"):
            pass

    def events(self, count):
        """Without their indexes, which only grow."""
        split = [line.split(" ", 1) for line in self.lines(count)]
        indexes = [int(index) for index, _ in split]
        assert indexes == sorted(indexes)
        return [rest for _, rest in split]

    def end(self):
        self.process.kill()
        self.process.communicate()


@contextlib.contextmanager
def reading(*args, **options):
    reader = Reader(*args, **options)
    try:
        yield reader
    finally:
        reader.end()


def test_every_change_is_reported_on_all_nodes(three):
    one, two = three.nodes[:2]
    one.write("old", "1")
    os.mkdir(one.path("dir"))
    os.listdir(two.mount)  # opening the events does not wait for the replica
    with reading(one) as near, reading(two) as far:
        # One command each, also where a shell takes long between its open(2) and write(2).
        one.shell("""
            truncate -s 1 old
            : > dir/new
            chmod 600 old
            mkdir -p dir/a/b
            mv dir/a/b b
            ln old link
            truncate -s 0 old
            ln -s old symlink
            mv -T dir moved
            echo 4 >> moved/new
            rm moved/new
            rmdir b
            mv $'moved/a' $'two words\\n9 create node1 forged\\\\'
        """)
        expected = [
            "modify node1 /old",
            "create node1 /dir/new",
            "attrib node1 /old",
            "create node1 /dir/a/",
            "create node1 /dir/a/b/",
            "moved_from node1 /dir/a/b/",
            "moved_to node1 /b/",
            "create node1 /link",
            "modify node1 /link",
            "modify node1 /old",
            "create node1 /symlink",
            "moved_from node1 /dir/",
            "moved_to node1 /moved/",
            "modify node1 /moved/new",
            "delete node1 /moved/new",
            "delete node1 /b/",
            "moved_from node1 /moved/a/",
            "moved_to node1 /two\\040words\\0129\\040create\\040node1\\040forged\\134/",
        ]
        assert near.events(len(expected)) == expected
        assert far.events(len(expected)) == expected
        two.write("from-two", "1")
        assert near.events(1) == far.events(1) == ["create node2 /from-two"]


def test_reading_resumes_at_an_index(three):
    one, two = three.nodes[:2]
    with reading(one) as reader, reading(two):
        for i in range(5):
            two.write(f"key{i}", "value")
        lines = reader.lines(5)
    index = lines[2].split()[0]
    for node in one, two:  # the log is the same
        with reading(node, f"events@{index}") as reader:
            assert reader.lines(3) == lines[2:]
    with reading(one, "events@1") as reader:
        compacted, start = reader.line().split()
        assert compacted == "compacted" and 1 < int(start) <= int(lines[0].split()[0])
        assert reader.lines(5) == lines


@pytest.mark.long
def test_a_slow_reader_blocks_no_writer(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    directory = "/".join("d" * 200 for _ in range(15))  # long paths fill the ring soon
    os.makedirs(node.path(directory))
    fd = os.open(node.path(".raft/events"), os.O_RDONLY)
    root = os.open(node.path(directory), os.O_RDONLY)
    for i in range(800):
        os.mknod("f", dir_fd=root)  # no rewrite, whose end would take an index
        os.unlink("f", dir_fd=root)
    os.close(root)
    os.mkdir(node.path("last"))
    with os.fdopen(fd, "rb") as events:
        compacted, start = events.readline().split()
        assert compacted == b"compacted"
        indexes = []
        for line in events:
            indexes.append(int(line.split()[0]))
            if line.endswith(b" /last/\n"):
                break
    assert indexes == list(range(int(start), int(start) + len(indexes))) and len(indexes) > 100


def test_only_paths_that_one_could_list(three):
    one = three.nodes[0]
    os.chmod(three.top, 0o755)
    one.shell("mkdir -m 700 secret; mkdir -p -m 755 open secret/deep; chmod 755 .")
    with reading(one, user=NOBODY) as reader, reading(one) as roots:
        # One event each: a write that comes late after its open(2) would be a second one.
        one.shell(": > secret/key; : > secret/deep/key; : > open/key")
        assert reader.events(1) == ["create node1 /open/key"]
        assert roots.events(3)[0] == "create node1 /secret/key"
        one.shell("chmod 711 secret; echo w > secret/deep/key; chmod 755 secret; echo v > secret/x")
        # By the permissions of when it is read, which may be later.
        while (event := reader.events(1)) != ["create node1 /secret/x"]:
            assert event[0].split()[-1] in ("/secret/", "/secret/deep/key")
    one.shell("chmod 711 secret")
    r = subprocess.run([shutil.copy(CTL, three.top), "-m", one.mount, "watch", "secret/deep"],
                       stderr=subprocess.PIPE, text=True, timeout=PATIENCE_S,
                       user=NOBODY, group=NOBODY, extra_groups=[])
    assert r.returncode == 1 and "/secret: watching requires" in r.stderr


def test_reading_waits_as_a_pipe_does(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    fd = os.open(node.path(".raft/events"), os.O_RDONLY | os.O_NONBLOCK)
    poll = select.poll()
    poll.register(fd, select.POLLIN)
    seen = b""
    with pytest.raises(BlockingIOError):
        while True:
            seen += os.read(fd, 100)
    node.write("key", "value")
    while b" create node1 /key\n" not in seen:
        assert poll.poll(PATIENCE_S * 1000)
        seen += os.read(fd, 9)  # a part of a line
    node.write("other", "value")
    assert poll.poll(PATIENCE_S * 1000)
    with pytest.raises(OSError) as refused:
        os.open(node.path(".raft/events"), os.O_WRONLY)
    assert refused.value.errno == errno.EACCES
    os.close(fd)
    for name in "events@", "events@x", "events@-1", "events@1x", "events@99999999999999999999":
        assert not os.path.exists(node.path(f".raft/{name}"))
    assert "events" not in os.listdir(node.path(".raft"))

    with reading(node) as reader:
        # It wakes a blocked reader. Python misses one that comes right before its read(2).
        end = time.monotonic() + PATIENCE_S
        while reader.process.poll() is None and time.monotonic() < end:
            reader.process.send_signal(signal.SIGINT)
            with contextlib.suppress(subprocess.TimeoutExpired):
                reader.process.wait(0.1)
        assert reader.process.returncode
    # A shell reads byte by byte.
    shell = subprocess.Popen(
        ["bash", "-c", """exec < .raft/events; echo
         while read -r index kind node path && [ "$path" != /last ]; do :; done; echo $kind"""],
        cwd=node.mount, stdout=subprocess.PIPE, text=True)
    shell.stdout.readline()
    node.write("last", "value")
    assert shell.communicate(timeout=PATIENCE_S)[0] == "create\n"
    with reading(node) as reader:
        node.stop()
        reader.process.wait(PATIENCE_S)


def test_cluster_events_are_reported(three):
    one = three.nodes[0]
    leader = three.leader()
    other = next(node for node in three.others(leader) if node is not one)
    with reading(one) as reader:
        one.shell(f"echo {other.name} > .leader")
        reader.await_line(f"leader {other.name}")
        one.shell("echo > .raft/snapshot")
        reader.await_line("snapshot node1")
        one.write("brief", "value")
        os.setxattr(one.path("brief"), "user.raftfs.ttl", b"1s")
        reader.await_line("delete - /brief")
        other.kill()
        other.restart()
        reader.await_line(f"session_end {other.name}")
        os.unlink(one.path(f".raft/members/{other.name}"))
        left = ",".join(node.name for node in three.others(other))
        reader.await_line(f"members {left}")
        assert other.reap() == 1


@pytest.mark.long
def test_no_event_is_lost_silently(three):
    """Two nodes, one of which is killed, report the changes that a third one has made."""
    writer, steady, killed = three.others(three.leader())[0], three.leader(), None
    killed = next(node for node in three.nodes if node not in (writer, steady))
    written, told = [f"key{i}" for i in range(300)], []
    with reading(steady) as reader, reading(killed) as doomed:
        for i, key in enumerate(written):
            if i == 100:
                killed.kill()
                assert doomed.process.wait(PATIENCE_S)
                killed.restart()
            if i == 200:  # another leads, and the log is cut
                steady.shell(f"echo {writer.name} > .leader; echo > .raft/snapshot")
            writer.write(key, "value")
        while not told or told[-1] != written[-1]:
            index, kind, node, *path = reader.lines(1)[0].split()
            if kind == "create":
                assert node == writer.name
                told.append(path[0][1:])
    assert told == written
    os.listdir(killed.mount)  # it has applied that index
    with reading(killed, f"events@{index}") as reader:  # which has kept none before now
        compacted, start = reader.line().split()
        assert compacted == "compacted" and int(start) > int(index)


@pytest.mark.long
def test_a_snapshot_install_is_reported_as_compacted(cluster):
    cluster.start(3, OFTEN)
    leader = cluster.leader()
    lags = cluster.others(leader)[0]
    with reading(lags) as reader:
        sent = pause_for_snapshot(lags, leader)
        fill(leader, without=lags, beyond=sent)
        lags.resume()
        while not reader.line().startswith("compacted "):
            pass
        start = int(reader.seen[-1].split()[1])
        leader.write("k7", "of the snapshot")
        reader.await_line(f"modify {leader.name} /k7")
        later = reader.seen[reader.seen.index(f"compacted {start}") + 1:]
        indexes = [int(line.split()[0]) for line in later]
        assert indexes == sorted(indexes) and indexes[0] >= start
