# SPDX-License-Identifier: MIT
"""syscall_abi.py - the numbers of system calls, which differ between processors, and a thread's call."""
import platform

# On x86-64 and on arm64.
_NUMBERS = {
    "close_range": (436, 436), "fallocate": (285, 47), "io_destroy": (207, 1), "io_getevents": (208, 4),
    "io_setup": (206, 0), "io_submit": (209, 2), "kcmp": (312, 272), "openat2": (437, 437),
    "read": (0, 63), "statfs": (137, 43), "write": (1, 64)}
_COLUMN = ("x86_64", "aarch64").index(platform.machine())

POLL = ("poll", "ppoll")[_COLUMN]  # what strace calls poll(3)


def number(name: str) -> int:
    return _NUMBERS[name][_COLUMN]


def state(thread: int) -> list[str]:
    """`running`, or its call's number and arguments (or -1), its stack pointer and program counter."""
    with open(f"/proc/{thread}/syscall") as f:
        return f.read().split()


def waits_in(thread: int, name: str) -> bool:
    return state(thread)[0] == str(number(name))
