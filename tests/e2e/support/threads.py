# SPDX-License-Identifier: MIT
"""threads.py - stops one thread of a node, as a debugger does, while the others go on."""
import contextlib
import ctypes
import os
import time
from collections.abc import Iterator

import costs
import syscall_abi
from cluster import PATIENCE_S, Node, Timeout

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
PTRACE_O_TRACEEXIT = 0x40
WAIT_ALL = 0x40000000
FUTEX_WAIT_BITSET_PRIVATE, FUTEX_CLOCK_REALTIME = 0x89, 0x100

libc = ctypes.CDLL(None, use_errno=True)


def ptrace(request: int, thread: int, options: int = 0) -> None:
    if libc.ptrace(ctypes.c_long(request), ctypes.c_long(thread), None, ctypes.c_long(options)) < 0:
        raise OSError(ctypes.get_errno(), f"ptrace of thread {thread}")


def waits_for_condition(state: list[str]) -> bool:
    return len(state) > 3 and int(state[2], 16) & ~FUTEX_CLOCK_REALTIME == FUTEX_WAIT_BITSET_PRIVATE


def has_not_moved(before: list[str], stopped: list[str]) -> bool:
    """On arm64 a stopped thread shows no call, and has been put back one instruction to repeat it."""
    return before[-2] == stopped[-2] and int(before[-1], 16) - int(stopped[-1], 16) in (0, 4)


@contextlib.contextmanager
def held_exit(node: Node, name: str) -> Iterator[None]:
    """The node must be killed meanwhile. That thread then keeps its descriptors open until the block ends."""
    thread = int(costs.threads(node, name)[0].name)
    ptrace(PTRACE_SEIZE, thread, PTRACE_O_TRACEEXIT)
    try:
        yield
    finally:
        node.process.kill()
        if os.WIFSTOPPED(os.waitpid(thread, WAIT_ALL)[1]):
            ptrace(PTRACE_DETACH, thread)


@contextlib.contextmanager
def stopped_thread(node: Node, name: str, idle: bool = True) -> Iterator[None]:
    """With `idle`, while it waits on a condition variable, and so holds no mutex. The node may be killed."""
    thread, end = int(costs.threads(node, name)[0].name), time.monotonic() + PATIENCE_S
    while True:
        before = syscall_abi.state(thread)
        ptrace(PTRACE_SEIZE, thread)
        ptrace(PTRACE_INTERRUPT, thread)
        os.waitpid(thread, WAIT_ALL)
        if not idle or (waits_for_condition(before) and has_not_moved(before, syscall_abi.state(thread))):
            break
        ptrace(PTRACE_DETACH, thread)
        if time.monotonic() > end:
            raise Timeout(f"the thread {name} of {node.name} is never idle")
        time.sleep(0.01)
    try:
        yield
    finally:
        try:
            ptrace(PTRACE_DETACH, thread)
        except ProcessLookupError:
            os.waitpid(thread, WAIT_ALL)  # only then can its process be reaped
