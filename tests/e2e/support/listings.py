# SPDX-License-Identifier: MIT
"""listings.py - waits for a directory to list given names, and reads one a name at a time."""
import contextlib
import ctypes
import os

from cluster import until_done
from waiting import eventually

libc = ctypes.CDLL(None, use_errno=True)
libc.opendir.restype = libc.readdir.restype = ctypes.c_void_p
libc.telldir.restype = ctypes.c_long


class Stream(contextlib.AbstractContextManager):
    """A DIR of the C library; iterating gives the names from its position on, without the dots.

    It reads nothing ahead: each name is asked of the filesystem.
    """
    NAME_OFFSET = 19  # in struct dirent

    def __init__(self, path):
        self.dir = ctypes.c_void_p(libc.opendir(path.encode()))
        assert self.dir

    def __exit__(self, *_):
        libc.closedir(self.dir)

    def __iter__(self):
        return self

    def __next__(self):
        ctypes.set_errno(0)
        entry = libc.readdir(self.dir)
        if not entry:
            assert ctypes.get_errno() == 0
            raise StopIteration
        name = ctypes.string_at(entry + self.NAME_OFFSET).decode()
        self.seek(self.tell())
        return next(self) if name in (".", "..") else name

    def tell(self):
        return libc.telldir(self.dir)

    def seek(self, position):
        libc.seekdir(self.dir, ctypes.c_long(position))

    def rewind(self):
        libc.rewinddir(self.dir)


def names(node, path):
    return sorted(until_done(lambda: os.listdir(node.path(path))))


def wait_names(node, path, expected):
    eventually(f"the listing {expected}", lambda: names(node, path), lambda seen: seen == expected,
               pause_s=0.02)
