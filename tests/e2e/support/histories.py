# SPDX-License-Identifier: MIT
"""histories.py - raftfsctl's commands about history, and what tests compare their results with."""
import contextlib
import os
import shutil
import sqlite3
import stat
import subprocess
import tempfile

from cluster import PATIENCE_S
from commands import CTL, ctl_json
from restarts import eventually


def ctl(node, *args, status=0, **options):
    """`status` None accepts any."""
    r = subprocess.run([CTL, "-m", node.mount, *map(str, args)], capture_output=True, text=True,
                       errors="surrogateescape", timeout=2 * PATIENCE_S, **options)
    assert status in (None, r.returncode), r
    return r


def log(node, *args):
    return ctl_json(node.mount, "log", *args)


def kinds(node, path):
    return [line["kind"] for line in log(node, path)]


def index(node):
    """That of the last change made through this node."""
    return int(node.status()["applied_index"])


def shell(node, script):
    r = node.shell(f"set -e\n{script}")
    assert r.returncode == 0, r


def describe(path):
    """All that undo restores of one path, or None."""
    try:
        st = os.lstat(path)
    except FileNotFoundError:
        return None
    if stat.S_ISLNK(st.st_mode):
        return st.st_mode, st.st_uid, st.st_gid, os.readlink(path)
    xattrs = {name: os.getxattr(path, name) for name in os.listxattr(path)}
    if stat.S_ISDIR(st.st_mode):
        content = {name: describe(f"{path}/{name}") for name in os.listdir(path)}
    else:
        with open(path, "rb") as f:
            content = f.read()
    return st.st_mode, st.st_uid, st.st_gid, xattrs, content


def files_of(node):
    return [f"{node.data}/{name}" for name in os.listdir(node.data) if name.startswith("history")]


def stored_bytes(node):
    """All that the node's history has on disk."""
    data = b""
    for path in files_of(node):
        with contextlib.suppress(FileNotFoundError), open(path, "rb") as f:
            data += f.read()
    return data


def wait_written(node):
    """Until the file covers all that is applied. A query would write it, so this reads a copy."""
    def is_written():
        with tempfile.TemporaryDirectory() as copy:
            for path in files_of(node):
                shutil.copy(path, copy)
            with contextlib.closing(sqlite3.connect(f"{copy}/history.db")) as db:
                with contextlib.suppress(sqlite3.DatabaseError):
                    return db.execute("SELECT through FROM meta").fetchall() == [(index(node),)]
        return False
    eventually("writing the history", is_written)
