# SPDX-License-Identifier: MIT
"""callers.py - makes a call as another user, in a thread that exits, or in a child that executes."""
import ctypes
import errno
import os
import random
import struct
import subprocess
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor  # now: other users may not be able to read it
from typing import Any

from async_io import QUEUES, unavailable
from syscalls import write_all

NOBODY = 65534
USERS = ("root", "nobody", "root without capabilities")
WAYS = ("aio", "uring", "thread", "spawn")  # the last: write(2), after a child has executed a program
_CAPABILITY_VERSION = 0x20080522
_libc = ctypes.CDLL(None)


def _set_capabilities(effective: bool) -> None:
    header = ctypes.create_string_buffer(struct.pack("Ii", _CAPABILITY_VERSION, 0))
    sets = (ctypes.c_uint32 * 6)()  # effective, permitted and inheritable, in two halves
    assert _libc.capget(header, sets) == 0
    sets[0], sets[3] = (sets[1], sets[4]) if effective else (0, 0)
    assert _libc.capset(header, sets) == 0


def become(user: str) -> None:
    """Changes the effective IDs and capabilities only, so that the process can go back."""
    os.seteuid(0)
    _set_capabilities(True)
    os.setgroups([])
    os.setegid(NOBODY if user == "nobody" else 0)
    os.seteuid(NOBODY if user == "nobody" else 0)
    _set_capabilities(user == "root")


def in_thread(function: Callable[..., Any], *args: Any) -> Any:
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(function, *args).result()


def spawn(inherited: Iterable[int] = ()) -> None:
    """As system(3). The child's other descriptors are closed by execve(2)."""
    actions = [(os.POSIX_SPAWN_DUP2, fd, fd) for fd in inherited]
    assert os.waitpid(os.posix_spawn("/bin/true", ["true"], os.environ, file_actions=actions), 0)[1] == 0


def write_in_child(fd: int, data: bytes) -> int:
    """One write(2), at the descriptor's position."""
    done = subprocess.run(["dd", f"bs={len(data)}", "count=1", "iflag=fullblock", "status=none"], input=data,
                          stdout=fd, stderr=subprocess.PIPE, cwd="/")
    if done.returncode:
        raise OSError(errno.EIO, done.stderr.decode())
    return len(data)


def write_by(way: str, fd: int, data: bytes) -> None:
    """As write(2) of all of it, plainly ("write") or in one of the WAYS."""
    if way in QUEUES:
        offset = os.lseek(fd, 0, os.SEEK_CUR)
        count = QUEUES[way]().write(fd, data, offset) if data else 0
        os.lseek(fd, offset + count, os.SEEK_SET)
        write_all(fd, data[count:])
    elif way == "thread":
        in_thread(write_all, fd, data)
    else:
        if way == "spawn":
            spawn()
        write_all(fd, data)


def draw_way(rng: random.Random) -> str:
    way = rng.choice(WAYS) if rng.random() < 0.5 else "write"
    return "write" if way in unavailable() else way
