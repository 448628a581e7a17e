# SPDX-License-Identifier: MIT
"""costs.py - counts of the work that a node does, for test_counts.py and tests/bench/counts.py."""
import collections
import contextlib
import os
import pathlib
import re
import signal
import subprocess
from collections.abc import Callable

from cluster import PATIENCE_S, Node

MIB = 1 << 20
DISK_THREADS = "log-writer", "log-keeper", "apply", "checkpoint", "history"


def commands(node: Node) -> int:
    """That it has proposed."""
    return int(node.metric("change_duration_seconds_count"))


def peak_bytes(node: Node) -> int:
    """Of its resident memory."""
    (kib,) = re.findall(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{node.process.pid}/status").read_text())
    return 1024 * int(kib)


def anonymous_bytes(node: Node) -> int:
    """Its resident memory, without mapped files."""
    (kib,) = re.findall(r"RssAnon:\s+(\d+)", pathlib.Path(f"/proc/{node.process.pid}/status").read_text())
    return 1024 * int(kib)


def page_faults(node: Node) -> int:
    """Those that needed no disk."""
    return int(pathlib.Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()[7])


def requests(node: Node) -> collections.Counter[str]:
    """FUSE requests by operation, without RELEASE, FORGET and those for special files."""
    found = re.findall(r'fuse_duration_seconds_count\{.*operation="(\w+)"\} (\d+)',
                       node.read(".raft/metrics"))
    return collections.Counter({operation: int(count) for operation, count in found})


def requests_of(node: Node, work: Callable[[], object]) -> collections.Counter[str]:
    """Without those of the path walk to the metrics."""
    first, before = requests(node), requests(node)
    work()
    return requests(node) - before - (before - first)


def threads(node: Node, *names: str) -> list[pathlib.Path]:
    """Their directories in /proc. Of each name the oldest: libuv's pool inherits the loop's."""
    tasks = list(pathlib.Path(f"/proc/{node.process.pid}/task").iterdir())
    return [next(task for task in tasks if (task / "comm").read_text().strip() == name) for name in names]


def io(node: Node, field: str, *names: str) -> int:
    """
    A field of /proc/PID/io: of the threads with these names, or of the process. The latter includes
    background work, such as a checkpoint of what was written long before.
    """
    tasks = threads(node, *names) if names else [pathlib.Path(f"/proc/{node.process.pid}")]
    return sum(task_io(task, field) for task in tasks)


def task_io(task: pathlib.Path, field: str) -> int:
    return int(dict(line.split(": ") for line in (task / "io").read_text().splitlines())[field])


def io_of_all(node: Node, field: str, *names: str) -> int:
    """Of every living thread with one of these names. So "loop" includes libuv's pool."""
    total = 0
    for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if (task / "comm").read_text().strip() in names:
                total += task_io(task, field)
    return total


def history_io(node: Node, field: str) -> int:
    """Of the threads that use history.db: its writer, and those that run queries."""
    return io_of_all(node, field, "history", "loop")


def put(path: str, value: bytes) -> None:
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o666)
    try:
        assert os.write(fd, value) == len(value)
    finally:
        os.close(fd)


def flush_history(node: Node, key: str) -> None:
    """A query of the history first writes what has been recorded."""
    node.read(f".raft/history/{key}/@log")


def system_calls(node: Node, work: Callable[[], object], times: int) -> list[int]:
    """Of the loop and the log's writer, for each time. Not those that poll, wait, wake or allocate."""
    log = pathlib.Path(f"{node.data}.strace")
    tasks = threads(node, "loop", "log-writer")
    argv = ["strace", "--successful-only", "-y", "-o", str(log),
            "-e", "trace=!%memory,%clock,/epoll_p?wait,timerfd_settime,futex,sched_yield",
            *(f"-p{task.name}" for task in tasks)]
    totals = []
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True) as strace:
        try:
            assert strace.stderr and all("attached" in strace.stderr.readline() for _ in tasks)
            for _ in range(times + 1):
                work()
                totals.append(sum(not re.search(rb" resumed>|\[eventfd\]", line)
                                  for line in log.read_bytes().splitlines()))
        finally:
            strace.send_signal(signal.SIGINT)
            strace.communicate(timeout=PATIENCE_S)
    return [after - before for before, after in zip(totals, totals[1:])]
