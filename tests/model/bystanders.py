# SPDX-License-Identifier: MIT
"""bystanders.py - jobs that only stat, open and list the names of a workload.

They change nothing in the tree, but they do change the kernel's entries, also between the two
lookups of another process's rename. Their low priority lets them stop anywhere in a call.
"""
import errno
import os
import stat
import time

from client import Client
from syscalls import opened
from workloads import Workload

NICE = 10
PAUSE_S = 0.002
LOOKS = 8  # for each choice of paths


def _look(c: Client, path: str) -> None:
    how = c.rng.choice(("stat", "open", "list"))
    if how == "open":
        with opened(path, "RDONLY|NONBLOCK"):
            pass
    elif stat.S_ISDIR(os.lstat(path).st_mode) and how == "list":
        os.listdir(path)


def _watch(workload: Workload, c: Client) -> None:
    while c.running():
        with c.event("look", "."):
            paths = workload.contested_paths()
        for path in c.rng.choices(paths, k=LOOKS):
            try:
                with c.event("look", path):
                    _look(c, path)
            except OSError as e:
                if e.errno != errno.ENOENT and not (e.errno == errno.ESTALE and workload.moves_directories()):
                    raise
            time.sleep(c.rng.random() * PAUSE_S)


def stand_by(workload: Workload, c: Client) -> None:
    """The worker is used again, and only root gets its priority back."""
    before = os.getpriority(os.PRIO_PROCESS, 0)
    os.setpriority(os.PRIO_PROCESS, 0, max(before, NICE))
    try:
        _watch(workload, c)
    finally:
        if os.geteuid() == 0:
            os.setpriority(os.PRIO_PROCESS, 0, before)
