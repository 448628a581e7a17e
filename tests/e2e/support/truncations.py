# SPDX-License-Identifier: MIT
"""What the tests of late truncations share."""
import errno
import os
import pathlib

from commands import fails_with
from locking import opened

EMPTYING = os.O_WRONLY | os.O_CREAT | os.O_TRUNC


def append(path: str | pathlib.Path, data: bytes) -> None:
    with opened(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND) as fd:
        os.write(fd, data)


def check_append_is_spared(path: str, elsewhere: str) -> None:
    """Both paths lead to one file, through two mounts."""
    pathlib.Path(elsewhere).write_bytes(b"old\n")
    with opened(path, EMPTYING) as fd:
        append(elsewhere, b"line\n")
        fails_with(errno.ESTALE, os.write, fd, b"new\n")
    assert pathlib.Path(elsewhere).read_bytes() == b"old\nline\n"
