# SPDX-License-Identifier: MIT
"""services_neighbours.py KIND MOUNT DIRECTORY ROLE - a neighbour of the services of services.py.

A *neighbour* loses its lock or its file when its node falls silent, which must cost the services
beside it nothing. Each has two instances. The ROLE `near` runs on the services' node, and `far` on
another, where it waits to take over. An instance prints `active` after each step of its work. It
may get errors, and is then started again, as by a service manager.

It imports nothing of the tests, since another user runs a copy.
"""
import fcntl
import os
import pathlib
import sqlite3
import sys
import time
from collections.abc import Callable

PAUSE_S = 0.5


def step() -> None:
    os.write(1, b"active\n")
    time.sleep(PAUSE_S)


def pair(_mount: str, _role: str) -> None:
    """Active and standby. Each activation has a number, so the log shows a second writer."""
    fcntl.flock(os.open("lock", os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)
    log = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
    number = max(map(int, pathlib.Path("log").read_text().split()), default=0) + 1
    while True:
        os.write(log, b"%d\n" % number)
        step()


def replicas(_mount: str, _role: str) -> None:
    """Both write one SQLite file, and nearly always one is in a transaction."""
    db = sqlite3.connect("db", isolation_level=None, timeout=3600)
    db.execute("CREATE TABLE IF NOT EXISTS t(n INTEGER PRIMARY KEY)")
    while True:
        db.execute("BEGIN IMMEDIATE")
        db.execute("INSERT INTO t SELECT count(*) + 1 FROM t")
        step()
        db.execute("COMMIT")


def lock(mount: str, _role: str) -> None:
    os.execlp("raftfsctl", "raftfsctl", "-m", mount, "lock", os.path.abspath("lock"), "--",
              "sh", "-c", "while echo active; do sleep 1; done")


def ephemeral(_mount: str, role: str) -> None:
    """The directory's files are ephemeral. The far instance acts while the near one's is gone."""
    if role == "near":  # an earlier round's file belongs to that round's node, also after a touch
        pathlib.Path("near").unlink(missing_ok=True)
    while True:
        if role == "near":
            pathlib.Path("near").touch()
        if role == "near" or not os.path.exists("near"):
            step()
        time.sleep(PAUSE_S)


KINDS: dict[str, Callable[[str, str], None]] = {
    "pair": pair, "replicas": replicas, "lock": lock, "ephemeral": ephemeral}


def check(kind: str, directory: str) -> None:
    """Once no instance runs: the two have never written at once."""
    if kind == "pair":
        numbers = [int(word) for word in pathlib.Path(directory, "log").read_text().split()]
        assert numbers == sorted(numbers), f"two of the pair were active: {numbers}"
    if kind == "replicas":
        db = sqlite3.connect(f"{directory}/db")
        try:
            assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
            assert db.execute("SELECT count(*) = coalesce(max(n), 0) FROM t").fetchall() == [(1,)]
        finally:
            db.close()


def main(kind: str, mount: str, directory: str, role: str) -> None:
    while os.fork():
        os.wait()
        time.sleep(PAUSE_S)
    os.chdir(directory)
    KINDS[kind](mount, role)


if __name__ == "__main__":
    main(*sys.argv[1:])
