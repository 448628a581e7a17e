# SPDX-License-Identifier: MIT
"""A cluster with the buffered volume `web`, and changes there that have returned before their commit."""
import contextlib
import errno
import os
from collections.abc import Callable, Iterator

import pytest

from cluster import LEVEL_HIGHEST, Cluster, Node
from commands import ctl_ok
from lingering import Program, Programs
from waiting import eventually

LONG = "timeout=300"
Start = Callable[..., Program]


@pytest.fixture
def program(cluster: Cluster) -> Iterator[Start]:
    """program(node, statements) starts one in the volume."""
    programs = Programs()
    yield lambda node, statements="pass": programs(node.path("web"), statements)
    programs.close(cluster.nodes)


def start(cluster: Cluster, count: int, options: str = LONG, *flags: str,
          level: int = LEVEL_HIGHEST) -> list[Node]:
    """The followers first, and the leader last."""
    cluster.start(count, ["-o", options])
    for node in cluster.nodes:
        node.wait_level(level)
    leader = cluster.leader()
    ctl_ok(leader, "volume", "create", "web", "--buffered", *flags)
    cluster.wait_equal()
    return [*cluster.others(leader), leader]


def is_applied(node: Node, key: str) -> bool:
    return os.path.exists(node.path(f".raft/local/{key}"))


def buffer_one(node: Node, writer: Program, prefix: str) -> str:
    """Makes directories until one has returned before it was applied, and returns its name."""
    names: list[str] = []

    def is_buffered() -> bool:
        names.append(f"{prefix}{len(names)}")
        writer.do(f"mkdir('{names[-1]}')")
        return not is_applied(node, f"web/{names[-1]}")
    eventually("a buffered change", is_buffered)
    return names[-1]


def control(node: Node, word: str) -> int:
    """Returns how many requests are parked."""
    return int(os.getxattr(node.path(".status"), f"trusted.raftfs.{word}").split()[1])


def stall(node: Node) -> None:
    """From its return on, no buffered change lands."""
    def is_quiet() -> bool:
        try:
            return control(node, "stall") >= 0
        except OSError as e:
            assert e.errno == errno.EBUSY
            return False
    eventually("the end of a batch", is_quiet)


@contextlib.contextmanager
def stalled(node: Node) -> Iterator[None]:
    stall(node)
    try:
        yield
    finally:
        control(node, "keep")


@contextlib.contextmanager
def paused(*nodes: Node) -> Iterator[None]:
    for node in nodes:
        node.pause()
    try:
        yield
    finally:
        for node in nodes:
            node.resume()
