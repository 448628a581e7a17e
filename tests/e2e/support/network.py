# SPDX-License-Identifier: MIT
"""network.py - a network namespace that has only loopback, for the calling thread and what it starts."""
import contextlib
import ctypes
import os
import subprocess
from collections.abc import Iterator

CLONE_NEWNET = 0x40000000
libc = ctypes.CDLL(None, use_errno=True)


def check(result: int, what: str) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), f"cannot {what}: {os.strerror(ctypes.get_errno())}")


def isolate() -> None:
    check(libc.unshare(CLONE_NEWNET), "make a network namespace")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


@contextlib.contextmanager
def isolated() -> Iterator[None]:
    with open("/proc/thread-self/ns/net") as previous:
        try:
            isolate()
            yield
        finally:
            check(libc.setns(previous.fileno(), CLONE_NEWNET), "return to the previous network namespace")
