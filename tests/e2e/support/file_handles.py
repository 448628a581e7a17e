# SPDX-License-Identifier: MIT
"""file_handles.py - name_to_handle_at(2) and open_by_handle_at(2)."""
import contextlib
import ctypes
import os
import struct

from locking import opened

AT_FDCWD, MAX_HANDLE_BYTES = -100, 128
libc = ctypes.CDLL(None, use_errno=True)


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def handle_of(path):
    handle = ctypes.create_string_buffer(struct.pack("I", MAX_HANDLE_BYTES), 8 + MAX_HANDLE_BYTES)
    checked(libc.name_to_handle_at(AT_FDCWD, path.encode(), handle, ctypes.byref(ctypes.c_int()), 0))
    return handle


@contextlib.contextmanager
def by_handle(node, handle, flags=os.O_RDONLY):
    with opened(node.mount, os.O_DIRECTORY) as root:
        fd = checked(libc.open_by_handle_at(root, handle, flags))
    try:
        yield fd
    finally:
        os.close(fd)
