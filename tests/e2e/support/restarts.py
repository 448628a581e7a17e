# SPDX-License-Identifier: MIT
"""restarts.py - restarts nodes in place, and inspects what their processes hold."""
import contextlib
import glob
import os
import signal
import subprocess

from commands import ctl
from waiting import eventually


def try_restart(directory, *options):
    return ctl(directory, "restart", *options, status=None)


def restart(node):
    r = try_restart(node.mount)
    assert r.returncode == 0 and r.stdout.startswith(f"restarted {node.name}: ") and not r.stderr, r


def restart_twice(node):
    """The second time, a leader has become a follower, and hands over what it was handed."""
    restart(node)
    restart(node)


def install(path, program=None, script=None, mode=0o755):
    """By rename, as a package manager does."""
    if program:
        os.symlink(os.path.abspath(program), f"{path}.new")
    else:
        with open(f"{path}.new", "w") as f:
            f.write(f"#!/bin/sh\n{script}\n")
        os.chmod(f"{path}.new", mode)
    os.rename(f"{path}.new", path)


@contextlib.contextmanager
def slow_restart(node, real):
    """The new binary starts when the block ends. The node was started through an install()ed link."""
    fifo = f"{node.program}.go"
    os.mkfifo(fifo)
    install(node.program, script=f'[ "$1" = --preflight ] || read line <{fifo}\nexec {real} "$@"')
    node.process.send_signal(signal.SIGUSR2)
    with open(fifo, "w"):
        yield
    node.hear("restarted in place")


def proc_text(path):
    """Empty if the process or thread has exited."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(path) as f:
        return f.read()
    return ""


def await_request(process, path):
    """Until it has that file open and sleeps, as it does while it waits for the daemon."""
    eventually("a request", lambda: path in descriptors(process.pid)
               and "State:\tS" in proc_text(f"/proc/{process.pid}/status"))


def children(pid):
    """Zombies included."""
    return [int(child) for path in glob.glob(f"/proc/{pid}/task/*/children")
            for child in proc_text(path).split()]


def descriptors(pid):
    """What each one refers to."""
    targets = []
    for path in glob.glob(f"/proc/{pid}/fd/*"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            targets.append(os.readlink(path))
    return sorted(targets)


@contextlib.contextmanager
def bind_mount(source, target):
    os.mkdir(target)
    subprocess.run(["mount", "--bind", source, target], check=True)
    try:
        yield target
    finally:
        subprocess.run(["umount", "--lazy", target], check=True)
