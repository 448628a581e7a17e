# SPDX-License-Identifier: MIT
"""sync and undo in batches never leave half a tree in silence, and the commands that they print work."""
import contextlib
import fcntl
import json
import os
import pathlib
import pty
import random
import re
import resource
import select
import shlex
import signal
import subprocess
import termios

import pytest

from cluster import PATIENCE_S
from commands import CTL, ctl
from histories import describe, index, shell

STOPS = [signal.SIGINT, signal.SIGTERM, signal.SIGQUIT]
CLOSE = "close"
HALF_BATCH = 530000  # two files of this size do not fit one transaction
FILE_LIMIT = 2 ** 30
PAGE = resource.getpagesize()


@pytest.fixture
def node(cluster):
    """A full history would first evict files that lived for less than a second, as these tests' do."""
    cluster.start(1, options=["-o", "history=1G"])
    return cluster.nodes[0]


def printed(said, purpose):
    """The arguments of the command that is printed for that purpose, or None."""
    found = re.search(f"to {purpose}: raftfsctl (.*)", said)
    return found and shlex.split(found[1])


def run_printed(args):
    """As it stands: without -m, and outside the mount."""
    ctl(None, *args)


class Site:
    """A tree in the mount with two versions, between which there are at least `batches` batches."""

    def __init__(self, node, top, rng, batches=3):
        self.node, self.key = node, "it's live"
        self.sources = [f"{top}/{self.key}.{version}" for version in (0, 1)]
        self.trees = []
        for version, source in enumerate(self.sources):
            os.makedirs(f"{source}/only{version}")
            for i in range(batches):
                name = rng.choice([f"{i}", f"{i}.{version}", f"only{version}/{i}"])
                pathlib.Path(source, name).write_bytes(b"%d" % version * HALF_BATCH)
            for name in rng.sample("abcdef", 4):
                pathlib.Path(source, name).write_text(rng.choice("xy"))
            os.symlink(f"only{version}", f"{source}/current")
            self.trees.append(describe(source))

    def tree(self):
        return describe(self.node.path(self.key))

    def sync(self, version):
        return ["sync", self.sources[version], f"/{self.key}", "--delete"]

    def prepare(self, command):
        """Returns the arguments of a run, the tree before it, and the tree that it aims at."""
        ctl(self.node, *self.sync(0))
        if command == "sync":
            return self.sync(1), *self.trees
        then = index(self.node)
        ctl(self.node, *self.sync(1))
        return ["undo", f"/{self.key}", "--to", str(then), "--delete"], *self.trees[::-1]


def full_pipe():
    """It is writable only while it is empty, so its reader lets one write through at a time."""
    reader, writer = os.pipe()
    fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, PAGE)
    os.write(writer, b"\n" * PAGE)
    return open(reader, "rb", buffering=0), open(writer, "wb", buffering=0)


@contextlib.contextmanager
def started(node, args, setup=lambda: None, **streams):
    """Without a terminal, and with signals that a test run in the background would ignore."""
    def prepare():
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        for number in *STOPS, signal.SIGHUP:
            signal.signal(number, signal.SIG_DFL)
        setup()
    with subprocess.Popen([CTL, "-m", node.mount, *args], start_new_session=True, preexec_fn=prepare,
                          bufsize=0, **{"stdin": subprocess.DEVNULL, **streams}) as process:
        try:
            yield process
        finally:
            process.kill()


def await_output(pipe):
    assert select.select([pipe], [], [], 2 * PATIENCE_S)[0]


def interrupt(node, args, batches, how, **options):
    """Once the output of that many batches is written. Returns the exit status, the changes that it
    listed and its messages."""
    output, theirs = full_pipe()
    with output, started(node, args, stdout=theirs, stderr=subprocess.PIPE, **options) as process:
        theirs.close()
        said = listed = b""
        while b"in batches" not in said:
            said += (line := process.stderr.readline())
            assert line, said
        for _ in range(batches):
            listed += output.read(PAGE)
            await_output(output)
        if how == CLOSE:
            output.close()
        else:
            process.send_signal(how)
            listed += output.read()
        said += process.communicate(timeout=2 * PATIENCE_S)[1]
    return process.returncode, listed.decode().strip().splitlines(), said.decode()


@pytest.mark.parametrize("command", ["sync", "undo"])
@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.release) for n in range(1, 16))])
def test_an_interrupted_run_finishes_or_prints_commands_that_work(node, top, command, seed):
    rng = random.Random(f"{command}{seed}")
    site = Site(node, top, rng, 3 + seed % 4)
    count = json.loads(ctl(node, "-o", "json", *site.prepare("sync")[0]).stdout)["transactions"]
    stopped = 0
    for batches in range(count + 1):
        for how in rng.choice(STOPS), (CLOSE, signal.SIGHUP)[(seed + batches) % 2]:
            args, before, aim = site.prepare(command)
            planned = ctl(node, *args, "--dry-run").stdout.splitlines()
            status, listed, said = outcome = interrupt(node, args, batches, how)
            assert "--skip-missing" not in said
            if "interrupted" not in said:
                assert site.tree() == aim and (how == CLOSE or listed == planned), outcome
                if "finished" in said:
                    assert f"{len(planned)} of {len(planned)} changes were made" in said
                    assert status == (1 if how == CLOSE else -how), outcome
                    assert how != CLOSE or said.endswith("standard output: Broken pipe\n")
                else:  # it came after the last batch
                    assert batches and status in (0, how != CLOSE and -how), outcome
                continue
            assert how in STOPS and status == -how, outcome
            if not listed:
                assert "nothing was changed" in said and site.tree() == before, outcome
                continue
            stopped += 1
            assert f"{len(listed)} of {len(planned)} changes were made" in said, outcome
            assert sorted(listed + ctl(node, *args, "--dry-run").stdout.splitlines()) == sorted(planned)
            back = printed(said, "take it back"), before
            rest = printed(said, "make the rest") if command == "undo" else ["-m", node.mount, *args], aim
            for words, result in rng.sample([back, rest], 2):
                run_printed(words)
                assert site.tree() == result, (words, outcome)
    assert stopped


def close_standard_descriptors():
    os.closerange(0, 3)


def limit_file_size():
    resource.setrlimit(resource.RLIMIT_FSIZE, (FILE_LIMIT, FILE_LIMIT))


@pytest.mark.parametrize("broken", ["pipe", "full", "limited", "closed"])
def test_failed_output_stops_no_run(node, top, broken):
    site = Site(node, top, random.Random(0))
    gone, pipe = full_pipe()
    gone.close()
    with pipe, open("/dev/full", "wb") as full, open(f"{top}/log", "ab") as log:
        log.truncate(FILE_LIMIT)
        stream, setup = {"pipe": (pipe, lambda: None), "full": (full, lambda: None),
                         "limited": (log, limit_file_size),
                         "closed": (None, close_standard_descriptors)}[broken]
        for command in "undo", "sync":
            args, _, aim = site.prepare(command)
            with started(node, args, setup, stdout=stream, stderr=stream) as process:
                assert process.wait(2 * PATIENCE_S) == 1
            assert site.tree() == aim


@pytest.mark.real_deadlines
@pytest.mark.parametrize("has_terminal", [True, False])
def test_a_run_stops_only_if_it_can_say_so(node, top, has_terminal):
    """As in `2>&1 | less`: both streams go to a reader that has stalled."""
    site = Site(node, top, random.Random(0), 5)
    args, before, aim = site.prepare("sync")
    ours, theirs = pty.openpty()
    output, pipe = full_pipe()
    with output, pipe, open(ours, "rb", buffering=0) as terminal, open(theirs, "rb") as its_end, \
            started(node, args, lambda: has_terminal and fcntl.ioctl(0, termios.TIOCSCTTY, 0),
                    stdin=its_end, stdout=pipe, stderr=pipe) as process:
        read = b""
        while not re.search(rb"\n(create|update) ", read):
            await_output(output)
            read += output.read(PAGE)
        process.send_signal(signal.SIGINT)
        assert process.wait(2 * PATIENCE_S) == -signal.SIGINT
        if not has_terminal:
            assert site.tree() == aim
            return
        shown = b""
        while not re.search(rb"take it back.*\n", shown):
            await_output(terminal)
            shown += terminal.read(PAGE)
    assert b"interrupted" in shown and site.tree() not in (before, aim)
    run_printed(printed(shown.decode(), "take it back"))
    assert site.tree() == before


def test_an_ignored_signal_stays_ignored(node, top):
    site = Site(node, top, random.Random(0))
    args, _, aim = site.prepare("sync")
    status, _, _ = interrupt(node, args, 0, signal.SIGINT,
                             setup=lambda: signal.signal(signal.SIGINT, signal.SIG_IGN))
    assert status == 0 and site.tree() == aim


def test_a_run_that_stops_before_its_loss_can_be_taken_back(node, top):
    site = Site(node, top, random.Random(0), 5)
    args, _, _ = site.prepare("sync")
    pathlib.Path(node.path(site.key), "large").write_bytes(b"1" * 1500000)
    before = site.tree()
    _, _, said = interrupt(node, args, 1, signal.SIGTERM)
    assert "large (1500000 bytes) for good" in said and "interrupted" in said
    run_printed(printed(said, "take it back"))
    assert site.tree() == before


def test_a_member_takes_back_a_clients_interrupted_sync(fleet, top):
    fleet.start(1)
    client = fleet.client(fleet.volume("v", "rw"))
    site = Site(client, top, random.Random(0), 5)
    args, before, _ = site.prepare("sync")
    assert "this client keeps no history" in ctl(client, *args, "--dry-run").stderr
    _, _, said = interrupt(client, args, 1, signal.SIGINT)
    assert "interrupted" in said
    words = printed(said, "take it back, on a member and with the volume's directory for VOLUME")
    run_printed([word.replace("VOLUME", fleet.nodes[0].path("v")) for word in words])
    assert site.tree() == before


def set_xattrs(path, count, size):
    for i in range(count):
        os.setxattr(path, f"user.{i}", b"x" * size)


def add_links(path, count):
    os.mkdir(others := os.path.dirname(path) + ".links")
    for i in range(count):
        os.link(path, f"{others}/{i}")


@pytest.mark.parametrize("name, spoil, is_lost", [
    ("size", lambda path: os.truncate(path, 2 ** 20 + 1), True),
    ("largest", lambda path: os.truncate(path, 2 ** 20), False),
    ("fifo", lambda path: (os.unlink(path), os.mkfifo(path)), True),
    ("many xattrs", lambda path: set_xattrs(path, 65, 1), True),
    ("most xattrs", lambda path: set_xattrs(path, 64, 1), False),
    ("large xattrs", lambda path: set_xattrs(path, 3, 50000), True),
    ("links", lambda path: add_links(path, 70), False),
])
def test_sync_says_beforehand_what_undo_cannot_restore(node, top, name, spoil, is_lost):
    """Its prediction is compared with what the history then has."""
    os.mkdir(node.path(name))
    for file in "index", "app.1":
        node.write(f"{name}/{file}", "app.1")
    spoil(node.path(f"{name}/app.1"))
    shell(node, f"mkdir {top}/src; cd {top}/src; printf app.2 >index; truncate -s 1500000 app.2")
    args, then = ["sync", f"{top}/src", f"/{name}", "--delete"], index(node)
    assert "warning" not in ctl(node, *args, "--dry-run", "--yes").stderr
    for options in ["--dry-run"], []:
        said = ctl(node, *args, *options).stderr
        assert bool(re.search("warning: .*/app.1 .*for good", said.split("in batches")[0])) == is_lost, said
    assert "--skip-missing" not in said and ("undo cannot take this back" in said) == is_lost
    assert bool(printed(said, "take it back")) != is_lost
    ctl(node, "undo", f"/{name}", "--to", then, "--delete", "--yes", status=int(is_lost))
    assert sorted(os.listdir(node.path(name))) == [node.read(f"{name}/index"), "index"]


@pytest.mark.parametrize("history, script, words", [
    ("off", "echo $V >f", "this node keeps no history"),
    ("1M", "yes $V | head -c 300000 >f", "/app/f (300000 bytes) for good"),
    ("1M", "for f in 1 2 3; do yes $V | head -c 200000 >$f; done", "more than the history is sure to keep"),
])
def test_sync_knows_this_nodes_history(cluster, top, history, script, words):
    cluster.start(1, options=["-o", f"history={history}"])
    node = cluster.nodes[0]
    shell(node, f"mkdir {top}/src; cd {top}/src; V=1; {script}")
    assert ctl(node, "sync", f"{top}/src", "app").stderr == ""
    shell(node, f"cd {top}/src; V=2; {script}")
    for options in ["--dry-run"], []:
        said = ctl(node, "sync", f"{top}/src", "app", *options).stderr
        assert words in said and said.count("\n") == 1, said


@pytest.mark.parametrize("count, warns", [(6, True), (5, False)])
def test_sync_warns_of_what_a_slow_disk_may_not_keep(cluster, top, count, warns):
    cluster.start(1)
    node = cluster.nodes[0]
    shell(node, f"mkdir app {top}/src; touch {top}/src/index; cd app; truncate -s 1M $(seq {count})")
    said = ctl(node, "sync", f"{top}/src", "app", "--delete", "--dry-run").stderr
    assert "undo may be incomplete" in said if warns else said == ""


def test_sync_prints_no_undo_that_the_history_would_refuse(cluster, top):
    """The limits alone cannot tell: sync warns of both runs."""
    cluster.start(1, options=["-o", "history=1M"])
    node = cluster.nodes[0]
    for count, is_kept in (4, True), (12, False):
        source, key = f"{top}/src{count}", f"/app{count}"
        fill = f"cd {source}; for f in $(seq {count}); do yes $V$f | head -c 120000 >$f; done"
        shell(node, f"mkdir {source}; V=old; {fill}")
        ctl(node, "sync", source, key)
        shell(node, f"V=new; {fill}; truncate -s 1100000 large")
        then = index(node)
        said = ctl(node, "sync", source, key).stderr
        assert "sure to keep" in said and ("has not kept all of it" in said) != is_kept, said
        assert ("raftfsctl undo" in said) == is_kept, said
        ctl(node, "undo", key, "--to", then, "--delete", "--yes", status=int(not is_kept))


def test_the_printed_undo_works_in_another_directory(node, top):
    site = Site(node, top, random.Random(0))
    args, before, _ = site.prepare("sync")
    parent, name = os.path.split(node.mount)
    r = ctl(name, *args, cwd=parent)
    run_printed(printed(r.stderr, "take it back"))
    assert site.tree() == before


@pytest.mark.parametrize("name", [".status", ".leader", ".raft"])
def test_a_volumes_reserved_names_are_checked_first(node, top, name):
    volume = f"/web{name}"
    ctl(node, "volume", "create", volume)
    shell(node, f"mkdir {top}/src; cd {top}/src; truncate -s 600000 +1 +2; touch {name}")
    for dest in volume, f"{volume}/{name}", f"{volume}/{name}/a/b":
        for options in ["--dry-run"], []:
            r = ctl(node, "sync", f"{top}/src", dest, *options, status=1)
            assert "reserves" in r.stderr and "nothing was changed" in r.stderr and not r.stdout, r
            assert ("--exclude" in r.stderr) == (dest == volume)
    assert os.listdir(node.mount + volume) == []
    ctl(node, "sync", f"{top}/src", volume, "--exclude", name)
    for dest in f"{volume}/a", f"{volume}/{name}.x/b":
        ctl(node, "sync", f"{top}/src", dest)


def test_undo_checks_the_names_that_a_new_volume_reserves(node):
    shell(node, "mkdir later; cd later; truncate -s 600000 +1 +2; touch .status")
    then = index(node)
    shell(node, "cd later; rm +1 +2 .status")
    ctl(node, "volume", "create", "/later")
    assert "reserves" in ctl(node, "undo", "/later", "--to", then, status=1).stderr
    assert os.listdir(node.path("later")) == []
    ctl(node, "undo", "/later", "--to", then, "--exclude", ".status")
    assert sorted(os.listdir(node.path("later"))) == ["+1", "+2"]


@pytest.mark.parametrize("redirection, why", [(">/dev/full", "No space left on device"),
                                              (">&-", "Bad file descriptor")])
def test_failed_output_is_reported_once_with_its_cause(node, top, redirection, why):
    key = "/output"
    shell(node, f"mkdir {top}/src; cd {top}/src; truncate -s 1500000 large; touch f")
    for args in (f"sync {top}/src {key}", f"get {key}/large", f"log {key}", f"undo {key}/f --yes",
                 f"forget {key}", "members", "watch", "--version"):
        r = subprocess.run(f"{shlex.join([CTL, '-m', node.mount])} {args} {redirection}", shell=True,
                           stderr=subprocess.PIPE, text=True, timeout=2 * PATIENCE_S)
        assert r.returncode == 1 and re.findall("standard output: (.*)", r.stderr) == [why], r
