# SPDX-License-Identifier: MIT
"""async_io.py - Linux AIO and io_uring, by raw system calls.

Their requests reach the daemon after the submitting call has returned, or from a thread of the
kernel's. A queue has one request at most; a burst has many.
"""
import abc
import contextlib
import ctypes
import errno
import functools
import mmap
import os
import signal
import struct
from collections.abc import Callable

import syscall_abi

_libc = ctypes.CDLL(None, use_errno=True)
_libc.syscall.restype = ctypes.c_long
_IO_SETUP, _IO_DESTROY, _IO_SUBMIT, _IO_GETEVENTS = map(
    syscall_abi.number, ("io_setup", "io_destroy", "io_submit", "io_getevents"))
_URING_SETUP, _URING_ENTER, _URING_REGISTER = 425, 426, 427


def _call(number: int, *args: object) -> int:
    while True:
        result = _libc.syscall(*(ctypes.c_long(a) if isinstance(a, int) else a for a in (number, *args)))
        if result >= 0:
            return result
        if ctypes.get_errno() != errno.EINTR:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


class Queue(contextlib.AbstractContextManager["Queue"]):
    READ: int
    WRITE: int
    FSYNC: int

    @abc.abstractmethod
    def _submit(self, opcode: int, fd: int, address: int, size: int, offset: int) -> None: ...

    @abc.abstractmethod
    def _reap(self) -> int:
        """A count, or a negative errno."""

    def result(self) -> int:
        result = self._reap()
        if result < 0:
            raise OSError(-result, os.strerror(-result))
        return result

    def read(self, fd: int, size: int, offset: int) -> bytes:
        buffer = ctypes.create_string_buffer(size)
        self._submit(self.READ, fd, ctypes.addressof(buffer), size, offset)
        count = self.result()
        return buffer.raw[:count]

    def submit_read(self, fd: int, mapping: mmap.mmap, offset: int) -> None:
        address = ctypes.addressof(ctypes.c_char.from_buffer(mapping))
        self._submit(self.READ, fd, address, len(mapping), offset)

    def read_into(self, fd: int, mapping: mmap.mmap, offset: int) -> int:
        self.submit_read(fd, mapping, offset)
        return self.result()

    def write(self, fd: int, data: bytes, offset: int, meanwhile: Callable[[], None] = lambda: None) -> int:
        buffer = ctypes.create_string_buffer(data, len(data))
        self._submit(self.WRITE, fd, ctypes.addressof(buffer), len(data), offset)
        meanwhile()
        return self.result()

    def fsync(self, fd: int) -> None:
        self._submit(self.FSYNC, fd, 0, 0, 0)
        self.result()


class Aio(Queue):
    READ, WRITE, FSYNC = 0, 1, 2

    def __init__(self) -> None:
        self.context = ctypes.c_ulong()
        _call(_IO_SETUP, 1, ctypes.byref(self.context))

    def __exit__(self, *_: object) -> None:
        _call(_IO_DESTROY, self.context)

    def _submit(self, opcode: int, fd: int, address: int, size: int, offset: int) -> None:
        iocb = ctypes.create_string_buffer(struct.pack("16xHhIQQq16x", opcode, 0, fd, address, size, offset))
        _call(_IO_SUBMIT, self.context, 1, ctypes.byref(ctypes.c_void_p(ctypes.addressof(iocb))))

    def _reap(self) -> int:
        event = ctypes.create_string_buffer(32)
        _call(_IO_GETEVENTS, self.context, 1, 1, event, None)
        return struct.unpack_from("q", event, 16)[0]


class Burst:
    """Many AIO requests at once, which share a buffer. Closing it waits for all of them."""

    def __init__(self, most: int, size: int) -> None:
        self.context = ctypes.c_ulong()
        self.buffer = mmap.mmap(-1, size)  # aligned, so the kernel splits no request of up to 1 MiB
        self.address = ctypes.addressof(ctypes.c_char.from_buffer(self.buffer))
        _call(_IO_SETUP, most, ctypes.byref(self.context))

    def close(self) -> None:
        _call(_IO_DESTROY, self.context)

    def submit(self, opcode: int, fd: int, offset: int = 0) -> None:
        iocb = ctypes.create_string_buffer(
            struct.pack("16xHhIQQq16x", opcode, 0, fd, self.address, len(self.buffer), offset))
        _call(_IO_SUBMIT, self.context, 1, ctypes.byref(ctypes.c_void_p(ctypes.addressof(iocb))))

    def reap(self, count: int, seconds: float) -> list[int]:
        """Counts or negative errnos; fewer if the time runs out."""
        events = ctypes.create_string_buffer(32 * count)
        got = _call(_IO_GETEVENTS, self.context, count, count, events, struct.pack("qq", int(seconds), 0))
        return [struct.unpack_from("q", events, 32 * i + 16)[0] for i in range(got)]


class Ring(Queue):
    READ, WRITE, FSYNC, OPENAT, CLOSE = 22, 23, 3, 18, 19
    DIRECT = -2  # in place of a descriptor: the ring's one direct descriptor

    def __init__(self) -> None:
        parameters = ctypes.create_string_buffer(120)
        self.fd = _call(_URING_SETUP, 1, parameters)
        self.sq_tail_at, self.cq_head_at, self.cq_tail_at, self.cqes_at = (
            struct.unpack_from("I", parameters, at)[0] for at in (44, 80, 84, 100))
        self.ring = mmap.mmap(self.fd, self.cqes_at + 2 * 16)  # the array of one index stays [0]
        self.sqe = mmap.mmap(self.fd, 64, offset=0x10000000)
        self.count = 0
        _call(_URING_REGISTER, self.fd, 2, ctypes.byref(ctypes.c_int(-1)), 1)  # an empty table of files

    def __exit__(self, *_: object) -> None:
        self.sqe.close()
        self.ring.close()
        os.close(self.fd)

    def _submit(self, opcode: int, fd: int, address: int, size: int, offset: int, flags: int = 0) -> None:
        direct = fd == self.DIRECT
        self.sqe[:] = struct.pack("BBHiQQII12xI16x", opcode, direct, 0, 0 if direct else fd, offset, address,
                                  size, flags, opcode in (self.OPENAT, self.CLOSE))
        self.count += 1
        struct.pack_into("I", self.ring, self.sq_tail_at, self.count)
        # Some kernels cancel the request if a pending signal keeps them from starting a worker for it.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
        try:
            _call(_URING_ENTER, self.fd, 1, 0, 0, None, 0)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def _reap(self) -> int:
        while struct.unpack_from("I", self.ring, self.cq_tail_at)[0] != self.count:
            _call(_URING_ENTER, self.fd, 0, 1, 1, None, 0)
        result = struct.unpack_from("i", self.ring, self.cqes_at + (self.count - 1) % 2 * 16 + 8)[0]
        struct.pack_into("I", self.ring, self.cq_head_at, self.count)
        return result

    def open_direct(self, path: str, flags: int) -> None:
        """No descriptor table has the file, so closing it sends no FLUSH."""
        name = ctypes.create_string_buffer(path.encode())
        self._submit(self.OPENAT, -100, ctypes.addressof(name), 0o644, 0, flags)
        self.result()

    def close_direct(self) -> None:
        self._submit(self.CLOSE, 0, 0, 0, 0)
        self.result()

    def open_and_close_direct(self, path: str, flags: int) -> None:
        self.open_direct(path, flags)
        self.close_direct()


def aio_write(fd: int, data: bytes, offset: int) -> int:
    with Aio() as queue:
        return queue.write(fd, data, offset)


# One of each kind that lasts as long as the process, since a queue takes long to destroy.
aio = functools.cache(Aio)
uring = functools.cache(Ring)
QUEUES: dict[str, Callable[[], Queue]] = {"aio": aio, "uring": uring}


@functools.cache
def unavailable() -> dict[str, str]:
    """The queues that the kernel lacks or refuses, with the reason."""
    reasons = {}
    kinds: dict[str, Callable[[], Queue]] = {"aio": Aio, "uring": Ring}
    for name, kind in kinds.items():
        try:
            with kind():
                pass
        except OSError as e:
            if e.errno not in (errno.ENOSYS, errno.EPERM):
                raise
            reasons[name] = e.strerror
    return reasons


def has_io_uring() -> bool:
    return "uring" not in unavailable()
