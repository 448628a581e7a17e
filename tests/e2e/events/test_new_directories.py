# SPDX-License-Identifier: MIT
"""A new directory gives IN_CREATE on other nodes, also if a program there has seen it first."""
import contextlib
import os
import shlex
import signal
import subprocess
import time

import pytest

from cluster import PATIENCE_S, readable
from inotify import Watcher, told_afterwards, wait_applied

COUNT = 50


@pytest.fixture(params=["linearizable", "local"])
def two(cluster, request):
    cluster.start(2, options=["-o", f"consistency={request.param}"])
    cluster.nodes[0].shell("mkdir dir stage")
    return cluster.nodes


@contextlib.contextmanager
def running(argv, **options):
    with subprocess.Popen(argv, start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def listing(node):
    return running(["bash", "-c", f"while :; do ls -l {shlex.quote(node.path('dir'))}; done"],
                   stdout=subprocess.DEVNULL)


def read_until(stream, text):
    seen = b""
    while text.encode() not in seen:
        assert readable(stream), (text, seen)
        more = os.read(stream.fileno(), 65536)
        assert more, seen
        seen += more
    return seen.decode()


def test_one_that_was_only_looked_at(two):
    here, there = two
    with Watcher(here.path("dir")) as watcher:
        with told_afterwards(here, there, watcher):
            there.shell("mkdir -p dir/empty dir/full/deep stage/moved; touch dir/full/deep/key;"
                        "mv stage/moved dir; mkfifo dir/end")
            wait_applied(here, there)
            assert here.shell("ls -lR dir && ! ls dir/full/absent").returncode == 0
        seen = watcher.wait(("create", "end"))
    assert [name for what, name, _ in seen if what in ("create dir", "moved_to dir")] == \
        ["empty", "full", "moved"]
    assert not os.statvfs(here.mount).f_flag & os.ST_RDONLY


def test_one_that_is_in_use_is_left_alone(two):
    here, there = two
    with Watcher(here.path("dir")) as watcher, contextlib.ExitStack() as end:
        with told_afterwards(here, there, watcher):
            there.shell("mkdir -p dir/cwd dir/mounted/deep; mkfifo dir/end")
            wait_applied(here, there)
            inside = end.enter_context(running(["sleep", "infinity"], cwd=here.path("dir/cwd")))
            assert here.shell("mount -t tmpfs none dir/mounted/deep").returncode == 0
            end.callback(here.shell, "umount dir/mounted/deep")
        watcher.wait(("attrib dir", "cwd"), ("attrib dir", "mounted"), ("create", "end"))
        assert os.readlink(f"/proc/{inside.pid}/cwd") == here.path("dir/cwd")
        assert os.path.ismount(here.path("dir/mounted/deep"))


def test_inotifywait_beside_a_loop_of_ls(two):
    here, there = two
    command = ["inotifywait", "-mr", "-e", "create", "--format", "%w%f", here.path("dir")]
    with running(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as watcher, listing(here):
        read_until(watcher.stderr, "Watches established")
        for i in range(COUNT):
            os.mkdir(there.path(f"dir/{i}"))
        there.shell("mkfifo dir/end")
        created = read_until(watcher.stdout, "/dir/end\n").splitlines()
    assert created == [here.path(f"dir/{name}") for name in (*range(COUNT), "end")]


@pytest.mark.long
def test_lsyncd_beside_a_loop_of_ls(cluster, tmp_path):
    """It copies a file only if it watches the directory, or finds it with the directory."""
    cluster.start(2)
    here, there = cluster.nodes
    here.shell("mkdir dir; touch dir/first")
    copy = tmp_path / "copy"
    copy.mkdir()

    def wait_copied(names):
        end = time.monotonic() + PATIENCE_S
        while missing := [name for name in names if not (copy / name).exists()]:
            assert time.monotonic() < end and lsyncd.poll() is None, missing
            time.sleep(0.05)

    command = ["lsyncd", "-nodaemon", "-delay", "0", "-rsync", here.path("dir"), str(copy)]
    with running(command) as lsyncd, listing(here):
        wait_copied(["first"])
        for i in range(COUNT):
            os.mkdir(there.path(f"dir/{i}"))
        wait_copied([str(i) for i in range(COUNT)])
        for i in range(COUNT):
            there.write(f"dir/{i}/key", "value")
        wait_copied([f"{i}/key" for i in range(COUNT)])
