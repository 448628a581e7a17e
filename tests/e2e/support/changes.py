# SPDX-License-Identifier: MIT
"""changes.py - counts the commands that change a file. Elections and ends of rewrites do not count."""
import contextlib
import os


@contextlib.contextmanager
def commands_on(node, key):
    """Gives a set. After the block, it has the log index of each command that changed the key in it."""
    indexes = set()
    os.listdir(node.mount)  # the node has applied all earlier ones
    with open(node.path(".raft/events")) as events:
        yield indexes
        os.mkdir(node.path("marker"))
        os.rmdir(node.path("marker"))
        while not (line := events.readline()).endswith(" /marker/\n"):
            assert line and not line.startswith("compacted"), line
            if line.endswith(f" /{key}\n"):
                indexes.add(int(line.split()[0]))
