# SPDX-License-Identifier: MIT
"""blocked_logs.py - a standard error that is a full pipe."""
import contextlib
import os
import threading

from cluster import PATIENCE_S


def fill_pipe(path):
    """Through a description of its own, so that other writers still block."""
    pipe = os.open(path, os.O_WRONLY | os.O_NONBLOCK)
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(pipe, b"\n")
    os.close(pipe)


@contextlib.contextmanager
def blocked_log(node):
    """Of a member or client that runs. The thread that reads its pipe stops at its next line."""
    path = f"/proc/{node.process.pid}/fd/2"
    stopped, resumes = threading.Event(), threading.Event()

    class Lines(list):
        def append(self, line):
            super().append(line)
            stopped.set()
            while not resumes.is_set():
                node.heard.wait()

    with node.heard:
        node.lines = Lines(node.lines)
    try:
        with open(path, "w") as log:
            log.write("\n")
        assert stopped.wait(PATIENCE_S)
        fill_pipe(path)
        yield
    finally:
        with node.heard:
            resumes.set()
            node.heard.notify_all()
