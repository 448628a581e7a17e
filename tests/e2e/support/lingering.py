# SPDX-License-Identifier: MIT
"""lingering.py - programs on a mount that outlives its daemon, and its keeper.

The test's own process must have no file open on a lingering mount: starting the next daemon would
close a copy of it, and wait for that daemon. So the files belong to a *program*.
"""
import ast
import contextlib
import glob
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from typing import Any

from cluster import PATIENCE_S, Node, Timeout, readable, run
from restarts import proc_text
from waiting import eventually

LINGER = f"linger={10 * PATIENCE_S}"

# Each line is a statement or an expression. The reply is its value, or the name of its errno.
INTERPRETER = """
import errno, fcntl, mmap, os, select, sys
from os import *
sys.path.append(sys.argv[1])
def cat(path):
    fd = open(path, O_RDONLY)
    try:
        return read(fd, 1 << 20)
    finally:
        close(fd)
for line in sys.stdin:
    try:
        code = compile(line, "line", "eval")
    except SyntaxError:
        code = compile(line, "line", "exec")
    try:
        value = eval(code)
    except OSError as e:
        value = errno.errorcode[e.errno]
    print(repr(value), flush=True)
"""


def drain_requests(node: Node) -> None:
    """
    Returns once the daemon has read all earlier requests, since the kernel's queue is in order.
    close(2) only queues its RELEASE, so the last request here is one that opens nothing.
    """
    node.status()
    os.listxattr(node.path(".status"))


def waits_for_mount(thread: int | str) -> bool:
    return any(name in proc_text(f"/proc/{thread}/wchan") for name in ("request_wait", "fuse_"))


class Program:
    """A process with a session of its own, as a service has. It has the module os's names, and cat()."""

    def __init__(self, directory: str) -> None:
        argv = [sys.executable, "-I", "-S", "-c", INTERPRETER, os.path.dirname(__file__)]
        self.process = subprocess.Popen(argv, cwd=directory, text=True, stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, start_new_session=True)

    def start(self, line: str) -> None:
        assert self.process.stdin
        print(line, file=self.process.stdin, flush=True)

    def result(self) -> Any:
        assert self.process.stdout
        if not readable(self.process.stdout):
            raise Timeout("a program's call does not return")
        return ast.literal_eval(self.process.stdout.readline())

    def __call__(self, line: str) -> Any:
        self.start(line)
        return self.result()

    def do(self, statements: str) -> None:
        """They must succeed."""
        assert self(f"{statements}; pass") is None

    def block(self, line: str) -> None:
        """Returns once the call waits for a reply from a mount."""
        self.do("pass")
        self.start(line)
        eventually("a request", self.waits)

    def waits(self) -> bool:
        return waits_for_mount(self.process.pid)

    def put_in_flight(self, node: Node, line: str) -> None:
        """Returns once the daemon has read the request. It leaves no other request in flight."""
        self.block(line)
        drain_requests(node)


class Programs:
    def __init__(self) -> None:
        self.started: list[Program] = []

    def __call__(self, directory: str, statements: str = "pass") -> Program:
        program = Program(directory)
        self.started.append(program)
        program.do(statements)
        return program

    def close(self, nodes: Sequence[Node]) -> None:
        """A program cannot exit while its mount lingers."""
        for node in nodes:
            if not node.process:
                run("umount", "--force", "--lazy", "--no-canonicalize", node.mount, check=False)
            else:
                node.resume()
        for program in self.started:
            program.process.kill()
        for program in self.started:
            program.process.communicate(timeout=PATIENCE_S)


def own_keepers(node: Node) -> list[int]:
    """Their process IDs."""
    return [int(path.split("/")[2]) for path in glob.glob("/proc/[0-9]*/cmdline")
            if proc_text(path).split("\0")[:2] == ["raftfs-keeper", node.data]]


def remove_tree(path: str) -> None:
    """A keeper whose mount has just ended removes its socket at the same time."""
    def unless_gone(_function: Any, _path: str, error: Any) -> None:
        if not isinstance(error[1], FileNotFoundError):
            raise error[1]
    shutil.rmtree(path, onerror=unless_gone)


def wait_keeper(node: Node, kind: str) -> None:
    node.wait(f"the keeper {kind}", lambda s: s["keeper"] == kind)


@contextlib.contextmanager
def standalone_keeper(node: Node, wrapper: Sequence[str] = (),
                      program: str = "") -> Iterator["subprocess.Popen[str]"]:
    """It has the directory's socket when the block begins."""
    argv = [*wrapper, program or node.program, "--keeper", node.data]
    keeper = subprocess.Popen(argv, stderr=subprocess.PIPE, text=True)
    try:
        assert keeper.stderr and readable(keeper.stderr)
        line = keeper.stderr.readline()
        assert f"keeping the mounts of {node.data}" in line, line
        yield keeper
    finally:
        keeper.kill()
        said = keeper.communicate()[1]
    assert "Sanitizer" not in said and "runtime error" not in said, said


def crash(node: Node) -> None:
    """kill -9, and the next start."""
    node.kill()
    take_over(node)


def take_over(node: Node) -> None:
    node.restart()
    node.hear("took over the lingering mount")


def resume(node: Node) -> None:
    """The start after a planned stop, which must not count as a crash."""
    take_over(node)
    assert any("after a planned stop" in line for line in node.lines), node.lines
