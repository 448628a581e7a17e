# SPDX-License-Identifier: MIT
"""After a failed asynchronous write the kernel truncates to its cached size (failed_write.h)."""
import errno
import os
import signal

import pytest

from async_io import Ring, aio_write, has_io_uring
from commands import fails_with
from locking import opened
from restarts import children

TOO_FAR = 1 << 50  # the store refuses it, and the kernel does not


def ring_write(fd, data, offset):
    if not has_io_uring():
        pytest.skip("this kernel has no io_uring")
    with Ring() as ring:
        return ring.write(fd, data, offset)


def append(node, text):
    with open(node.path("log"), "a") as f:
        f.write(text)


def fail(write, fd):
    fails_with(errno.EFBIG, write, fd, b"x" * 512, TOO_FAR)


@pytest.mark.parametrize("write", [aio_write, ring_write])
def test_other_nodes_appends_stay(three, write):
    here, other, _ = three.nodes
    for before in "", "one\n":
        for mode in os.O_WRONLY, os.O_RDWR:
            here.write("log", before)
            fd = os.open(here.path("log"), mode | os.O_DIRECT)
            append(other, "two\n")
            fail(write, fd)
            os.close(fd)
            assert other.read("log") == f"{before}two\n"


@pytest.mark.parametrize("write", [os.pwrite, aio_write])
def test_a_program_can_truncate_after_a_failed_write(three, write):
    here, other, _ = three.nodes
    for size in 0, 4:
        here.write("log", "one\n")
        fd = os.open(here.path("log"), os.O_WRONLY | os.O_DIRECT)
        append(other, "two\n")
        fail(write, fd)
        os.ftruncate(fd, size)
        os.close(fd)
        assert other.read("log") == "one\n"[:size]


@pytest.mark.long
def test_a_daemon_that_cannot_see_the_caller_truncates_only_what_the_kernel_has_seen(cluster):
    other, here = cluster.add(), cluster.add()
    other.start()
    here.start_argv = ["unshare", "--pid", "--fork", "--kill-child", *here.argv(other.address)]
    here.restart()
    (daemon,) = children(here.process.pid)

    def opened_log():
        here.write("log", "one\n")
        return opened(here.path("log"), os.O_WRONLY | os.O_DIRECT)

    try:
        cluster.wait_whole()
        with opened_log() as fd:
            append(other, "two\n")
            fail(aio_write, fd)
        assert other.read("log") == "one\ntwo\n"

        with opened_log() as fd:
            append(other, "two\n")
            fail(os.pwrite, fd)
            fails_with(errno.EFBIG, os.ftruncate, fd, 2)
            assert other.read("log") == "one\ntwo\n"
            os.ftruncate(fd, 2)
        assert other.read("log") == "on"

        with opened_log() as fd:
            fail(os.pwrite, fd)
            os.ftruncate(fd, 2)
        assert other.read("log") == "on"
    finally:
        os.kill(daemon, signal.SIGTERM)
        assert here.reap() == 0
