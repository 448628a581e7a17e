# SPDX-License-Identifier: MIT
"""After a failed asynchronous write the kernel truncates to its cached size (failed_write.h)."""
import errno
import os

import pytest

from async_io import Ring, aio_write, has_io_uring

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
    with pytest.raises(OSError) as e:
        write(fd, b"x" * 512, TOO_FAR)
    assert e.value.errno == errno.EFBIG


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
