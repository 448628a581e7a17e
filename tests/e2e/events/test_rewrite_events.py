# SPDX-License-Identifier: MIT
"""Watchers on other nodes see a rewrite as one change, at its end."""
import os
import shlex
import signal
import subprocess
import time

import pytest

from cluster import readable
from commands import CTL
from inotify import Watcher

REWRITE = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
NOBODY = 65534


@pytest.fixture
def pair(three):
    """The node that watches and the one that writes."""
    for node in three.nodes:
        node.wait_level()
    here, there = three.nodes[:2]
    here.shell("mkdir dir; echo old >dir/conf")
    return here, there


def until_marker(watcher, there):
    """The events up to a new directory's, which comes after the end of every earlier rewrite."""
    name = f"marker{time.monotonic_ns()}"
    os.mkdir(there.path(f"dir/{name}"))
    return [event[:2] for event in watcher.wait(("create dir", name))[:-1]]


def test_one_close_write_at_the_end(pair):
    """test_close_events.py has the rewrites that end early."""
    here, there = pair
    here.shell(f"echo >dir/theirs; chown {NOBODY} dir/theirs; echo >dir/link; ln dir/link other")
    with Watcher(here.path("dir")) as watcher:
        until_marker(watcher, there)
        for name in "conf", "new", "theirs", "link":
            seen = []
            with open(os.open(there.path(f"dir/{name}"), REWRITE, 0o644), "wb", buffering=0) as file:
                for part in b"one ", b"two ", b"three":
                    file.write(part)
                    seen += watcher.wait(("modify", name))
            events = [what for what, of, *_ in seen + until_marker(watcher, there) if of == name]
            assert events[-1] == "close_write" and set(events[:-1]) <= {"create", "modify"}, name
    assert here.read("dir/theirs") == "one two three"


def lines_until(stream, last):
    lines = []
    while not lines or not lines[-1].endswith(last):
        assert readable(stream), lines
        lines.append(stream.readline().decode().rstrip("\n"))
    return lines


def test_updates_has_one_line_and_events_has_all(three, pair):
    here, there = pair
    three.wait_equal()
    with open(here.path(".raft/events"), "rb", 0) as events, \
            open(here.path(".raft/updates"), "rb", 0) as updates:
        with open(there.path("dir/conf"), "wb", buffering=0) as file:
            file.write(b"one")
            os.fchmod(file.fileno(), 0o600)
            file.write(b"two")
        there.shell("echo more >>dir/conf; mkdir end; rmdir end")
        every, whole = ([line.split(" ", 1)[1] for line in lines_until(stream, f"delete {there.author} /end/")
                         if " /dir/conf" in line] for stream in (events, updates))
    whole = [line for line in whole if there.author in line]  # not the fixture's own end
    assert whole == [f"{kind} {there.author} /dir/conf" for kind in ("rewrite", "modify")]
    assert [line.split()[0] for line in every][-4:] == ["modify", "attrib", "modify", "modify"]
    assert not any(line.startswith("rewrite") for line in every)
    assert "updates" not in os.listdir(here.path(".raft"))


def test_exec_runs_after_the_end(three, pair):
    here, there = pair
    # Local reads do not wait for a rewrite.
    show = f"cat {shlex.quote(here.path('.raft/local/dir/conf'))}; echo"
    there.shell("echo old >dir/conf; mkdir ended; rmdir ended")
    three.wait_equal()
    with open(here.path(".raft/events"), "rb", 0) as events, subprocess.Popen(
            [CTL, "-m", here.mount, "watch", "dir/conf", "--exec", show], stdout=subprocess.PIPE,
            bufsize=0, start_new_session=True) as runs:
        try:
            lines_until(runs.stdout, "old")
            with open(there.path("dir/conf"), "wb", buffering=0) as file:
                for part in b"1 ", b"2 ", b"3 ", b"4 ", b"last":
                    file.write(part)
                    lines_until(events, f"modify {there.author} /dir/conf")
            assert [line for line in lines_until(runs.stdout, "last") if line] == ["1 2 3 4 last"]
        finally:
            os.killpg(runs.pid, signal.SIGKILL)
