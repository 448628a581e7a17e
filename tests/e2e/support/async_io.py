# SPDX-License-Identifier: MIT
"""async_io.py - single requests by Linux AIO and by io_uring, which Python's library lacks."""
import contextlib
import ctypes
import errno
import mmap
import os
import platform
import struct

_libc = ctypes.CDLL(None, use_errno=True)
_libc.syscall.restype = ctypes.c_long
_IO_SETUP, _IO_DESTROY, _IO_SUBMIT, _IO_GETEVENTS = {
    "x86_64": (206, 207, 209, 208), "aarch64": (0, 1, 2, 4)}[platform.machine()]
_URING_SETUP, _URING_ENTER, _URING_REGISTER = 425, 426, 427
_OPENAT, _CLOSE, _WRITE = 18, 19, 23
_AT_FDCWD = -100


def _call(*arguments: int) -> int:
    result: int = _libc.syscall(*map(ctypes.c_long, arguments))
    return _checked(-ctypes.get_errno() if result == -1 else result)


def _checked(result: int) -> int:
    if result < 0:
        raise OSError(-result, os.strerror(-result))
    return result


def _buffer(data: bytes) -> "ctypes.Array[ctypes.c_char]":
    return ctypes.create_string_buffer(data, len(data) + 1)


def aio_write(fd: int, data: bytes, offset: int) -> int:
    context, event, source = ctypes.c_ulong(), _buffer(bytes(32)), _buffer(data)
    request = _buffer(struct.pack("QQHhIQQq16x", 0, 0, 1, 0, fd, ctypes.addressof(source), len(data), offset))
    requests = ctypes.c_void_p(ctypes.addressof(request))
    _call(_IO_SETUP, 1, ctypes.addressof(context))
    try:
        _call(_IO_SUBMIT, context.value, 1, ctypes.addressof(requests))
        _call(_IO_GETEVENTS, context.value, 1, 1, ctypes.addressof(event), 0)
    finally:
        _call(_IO_DESTROY, context.value)
    return _checked(struct.unpack_from("q", event.raw, 16)[0])


class Ring(contextlib.AbstractContextManager["Ring"]):
    """An io_uring with one slot for a direct descriptor."""

    def __init__(self) -> None:
        parameters, no_file = _buffer(bytes(120)), ctypes.c_int(-1)
        self.fd = _call(_URING_SETUP, 1, ctypes.addressof(parameters))
        _call(_URING_REGISTER, self.fd, 2, ctypes.addressof(no_file), 1)
        self.sq_tail, = struct.unpack_from("I", parameters.raw, 44)
        self.cq_head, _, _, _, _, self.cqes = struct.unpack_from("6I", parameters.raw, 80)
        self.rings = mmap.mmap(self.fd, mmap.PAGESIZE)
        self.entry = mmap.mmap(self.fd, 64, offset=0x10000000)
        self.count = 0

    def __exit__(self, *_: object) -> None:
        self.entry.close()
        self.rings.close()
        os.close(self.fd)

    def run(self, opcode: int, fd: int, offset: int = 0, address: int = 0, length: int = 0,
            flags: int = 0, slot: int = 0) -> int:
        self.entry[:] = struct.pack("BBHiQQIIQHHI16x", opcode, 0, 0, fd, offset, address, length, flags,
                                    0, 0, 0, slot)
        completion = self.cqes + self.count % 2 * 16
        self.count += 1
        struct.pack_into("I", self.rings, self.sq_tail, self.count)
        _call(_URING_ENTER, self.fd, 1, 0, 0, 0, 0)
        while True:
            with contextlib.suppress(InterruptedError):
                _call(_URING_ENTER, self.fd, 0, 1, 1, 0, 0)
                break
        result, = struct.unpack_from("i", self.rings, completion + 8)
        struct.pack_into("I", self.rings, self.cq_head, self.count)
        return _checked(result)

    def write(self, fd: int, data: bytes, offset: int) -> int:
        source = _buffer(data)
        return self.run(_WRITE, fd, offset, ctypes.addressof(source), len(data))

    def open_and_close_direct(self, path: str, flags: int) -> None:
        """No descriptor table ever has the file, so the kernel sends no FLUSH."""
        name = _buffer(os.fsencode(path))
        self.run(_OPENAT, _AT_FDCWD, 0, ctypes.addressof(name), 0o644, flags, slot=1)
        self.run(_CLOSE, 0, slot=1)


def has_io_uring() -> bool:
    try:
        with Ring():
            return True
    except OSError as e:
        if e.errno in (errno.ENOSYS, errno.EPERM):
            return False
        raise
