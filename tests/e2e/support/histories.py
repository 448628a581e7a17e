# SPDX-License-Identifier: MIT
"""histories.py - raftfsctl's commands about history, and what tests compare their results with."""
import contextlib
import ctypes
import errno
import os
import pty
import shutil
import sqlite3
import stat
import subprocess
import tempfile

from cluster import PATIENCE_S
from commands import CTL, ctl_json
from waiting import eventually

VALUES = "history.db-values"


def on_a_terminal(node, answer, *args):
    """The exit status, and what was shown."""
    ours, theirs = pty.openpty()
    with open(ours, "r+b", buffering=0) as terminal:
        terminal.write(answer.encode() + b"\n")
        r = subprocess.run([CTL, "-m", node.mount, *map(str, args)], stdin=theirs, stderr=theirs,
                           stdout=subprocess.DEVNULL, timeout=PATIENCE_S)
        os.write(theirs, b"\0")
        shown = b""
        while not shown.endswith(b"\0"):
            shown += terminal.read(4096)
    os.close(theirs)
    return r.returncode, shown.decode()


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


def value_files(node):
    """Oldest first."""
    try:
        names = os.listdir(f"{node.data}/{VALUES}")
    except FileNotFoundError:
        return []
    return [f"{node.data}/{VALUES}/{name}" for name in sorted(names, key=int)]


def files_of(node):
    return [f"{node.data}/{name}" for name in os.listdir(node.data)
            if name.startswith("history") and name != VALUES] + value_files(node)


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


def exchange(first, second):
    if ctypes.CDLL(None, use_errno=True).renameat2(-100, first.encode(), -100, second.encode(), 2):
        raise OSError(ctypes.get_errno(), "renameat2")


# How a call of change() may fail, besides by a path that leads nowhere.
REFUSALS = {"write": {errno.EISDIR}, "append": {errno.EISDIR}, "mkdir": {errno.EEXIST},
            "rename": {errno.EISDIR, errno.ENOTEMPTY, errno.EINVAL}, "exchange": {errno.EINVAL},
            "unlink": {errno.EISDIR}, "symlink": {errno.EEXIST}, "link": {errno.EEXIST, errno.EPERM},
            "rmtree": {None},  # shutil's own, of a symbolic link
            "txn": {errno.EISDIR, errno.ENOTEMPTY, errno.EINVAL, errno.ELOOP}}


def change(rng, node, top, appends, names="abc", more_sizes=()):
    """One random call. Returns whether it succeeded: the names that it draws may not suit it."""
    def path():
        return "/".join([top, *rng.choices(names, k=rng.choice([1, 1, 2, 2, 3]))])

    def write(name, mode, data):
        with open(name, mode) as f:
            f.write(data)

    first, second = node.path(path()), node.path(path())
    value = rng.randbytes(rng.choice([0, 5, 5, 1024, 1025, 70000, *more_sizes]))
    kind = rng.choice(["write"] * 5 + ["mkdir"] * 4 + ["rename"] * 4 + ["append"] * 2 * appends + [
        "exchange", "unlink", "rmtree", "symlink", "link", "chmod", "chown", "xattr", "txn"])
    try:
        {"write": lambda: write(first, "wb", value),
         "append": lambda: write(first, "ab", value),
         "txn": lambda: write(node.path(".raft/txn"), "w",
                              f"put {path()} {rng.random()}\nrename {path()} {path()}\ncommit\n"),
         "exchange": lambda: exchange(first, second),
         "mkdir": lambda: os.mkdir(first),
         "rename": lambda: os.rename(first, second),
         "unlink": lambda: os.unlink(first),
         "rmtree": lambda: shutil.rmtree(first),
         "symlink": lambda: os.symlink(f"/nowhere/{rng.random()}", first),
         "link": lambda: os.link(first, second, follow_symlinks=False),
         "chmod": lambda: os.chmod(first, rng.choice([0o700, 0o755, 0o640, 0o2755])),
         "chown": lambda: os.lchown(first, rng.randrange(3), rng.randrange(3)),
         "xattr": lambda: os.setxattr(first, f"user.{rng.randrange(2)}", value[:9])}[kind]()
    except OSError as e:
        if e.errno not in {errno.ENOENT, errno.ENOTDIR, *REFUSALS.get(kind, ())}:
            raise
        return False
    return True


def part_of(tree, names):
    for name in names:
        tree = tree[-1].get(name) if tree and isinstance(tree[-1], dict) else None
    return tree
