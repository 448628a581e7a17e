# SPDX-License-Identifier: MIT
"""-o linger: what raftfsctl and another daemon make of a mount that lingers, or was taken over."""
import contextlib
import json
import os
import subprocess

import pytest

from cluster import PATIENCE_S, Timeout, readable, run
from commands import CTL, fails
from histories import index, kinds
from lingering import crash, take_over
from restarts import proc_text
from waiting import eventually


@contextlib.contextmanager
def running(node, *args):
    """Gives a function that reads the command's lines until one has a text, and returns that line."""
    process = subprocess.Popen([CTL, "-m", node.mount, *args], stdout=subprocess.PIPE,
                               stderr=subprocess.STDOUT, bufsize=0)

    def line_with(text):
        lines = []
        while not lines or text not in lines[-1]:
            if not readable(process.stdout):
                raise Timeout(f"no line has {text!r}: {lines}")
            lines.append(process.stdout.readline().decode())
            assert lines[-1], lines
        return lines[-1]

    try:
        if "watch" in args:
            eventually("the watch", lambda: "poll" in proc_text(f"/proc/{process.pid}/wchan"))
        yield line_with
    finally:
        if not node.process:
            run("umount", "--force", "--lazy", "--no-canonicalize", node.mount, check=False)
        process.kill()
        process.communicate(timeout=PATIENCE_S)


def test_watch_goes_on_after_a_takeover_and_tells_of_the_gap(lone):
    with (running(lone, "watch", "key") as events,
          running(lone, "watch", "key", "--exec", f"echo value=$(cat {lone.mount}/key)") as runs,
          running(lone, "-o", "json", "watch") as statuses):
        lone.write("key", "before")
        events("/key")
        runs("value=before")
        crash(lone)
        events("compacted ")
        runs("value=before")
        lone.write("key", "after")
        events("modify")
        runs("value=after")
        term = int(lone.status()["term"])
        while json.loads(statuses("health"))["term"] < term:
            pass


def test_a_resumed_watch_goes_on_after_a_takeover_unless_the_history_has_a_gap(lone):
    lone.wait_level()
    with running(lone, "watch", "d", "--since", str(index(lone))) as events:
        os.mkdir(lone.path("d"))
        events("create")
        assert kinds(lone, "d") == ["create"]  # which writes the history
        crash(lone)
        os.mkdir(lone.path("d/after"))
        line = events(" /d")
        assert line.endswith(" /d/after/\n") or ("has a gap" in line and "gap" in kinds(lone, "d"))


@pytest.mark.long
@pytest.mark.real_deadlines
def test_commands_say_why_they_wait(cluster, lone):
    lone.kill()
    stranger = cluster.add()
    stranger.mount = lone.mount
    stranger.spawn()
    with running(lone, "status") as status:
        said = fails([CTL, "-m", lone.mount, "-t", "1", "wait"], 3, "does not answer", "umount -f")
        assert "still waiting" not in said
        status("does not answer; still waiting")
        stranger.hear("If it lingers for another data directory")
        take_over(lone)
        status("health:")
    stranger.hear("the mount point")
    assert stranger.reap() == 1
