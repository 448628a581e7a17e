# SPDX-License-Identifier: MIT
"""restores.py - runs raftfsctl restore, expects it to refuse, or kills it at a chosen step."""
import os
import signal
from typing import Any

from cluster import RAFTFS, Node
from commands import ctl
from preload import ASAN_OPTIONS, built_with
from transactions import commit


def shell(node: Node, script: str) -> str:
    r = node.shell(f"set -e\n{script}")
    assert r.returncode == 0, r
    return str(r.stdout)


def back_up(node: Node, top: str) -> str:
    ctl(node, "backup", f"{top}/backup.db")
    return f"{top}/backup.db"


def restore(node: Node, *args: str) -> list[str]:
    return list(ctl(node, "restore", "--yes", *args).stdout.splitlines())


def refused(node: Node, *args: str, said: str, status: int = 1, **options: Any) -> None:
    """And it has changed nothing."""
    def state() -> tuple[list[str], str]:
        return commit(node.mount, "tree /").text.split("\n")[1:], node.read(".raft/volumes")

    before = state()
    r = ctl(node, "restore", *args, status=status, **options)
    assert said in r.stderr, r
    assert state() == before


def is_killed_at(step: int, node: Node, *args: str) -> bool:
    """False: the restore has fewer steps (tests/faults/kill_at_step.c), and has succeeded."""
    library = built_with(RAFTFS, "kill_at_step.so")
    assert os.path.exists(library), f"{library} is not built"
    r = ctl(node, "restore", "--yes", *args, status=None, env={
        **os.environ, "LD_PRELOAD": library, "RAFTFS_KILL_AT_STEP": str(step),
        "ASAN_OPTIONS": f"{os.environ.get('ASAN_OPTIONS', '')}:{ASAN_OPTIONS}"})
    assert r.returncode in (0, -signal.SIGKILL) and "comes first" not in r.stderr, r
    return bool(r.returncode)
