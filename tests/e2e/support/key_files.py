# SPDX-License-Identifier: MIT
"""key_files.py - a key file for each node, and reloading it."""
import os
import signal
import subprocess

from cluster import PATIENCE_S, RAFTFS


def new_key():
    return subprocess.run([RAFTFS, "--new-key"], check=True, capture_output=True,
                          text=True).stdout.strip()


def put_keys(node, *lines):
    """The node's own key file, with these lines; returns the options that name it."""
    path = f"{node.data}.key"
    with open(path, "w", opener=lambda p, flags: os.open(p, flags, 0o600)) as f:
        f.write("\n".join(lines))  # without a newline at its end
    return ["-key", path]


def hang_up(node, says):
    """Sends SIGHUP, and waits for what the node says to it."""
    said = sum(says in line for line in node.lines)
    node.process.send_signal(signal.SIGHUP)
    with node.heard:
        assert node.heard.wait_for(lambda: sum(says in line for line in node.lines) > said,
                                   PATIENCE_S), node.lines


def set_keys(node, *lines):
    put_keys(node, *lines)
    hang_up(node, "keys reloaded")
