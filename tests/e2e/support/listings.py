# SPDX-License-Identifier: MIT
"""listings.py - waits for a directory to list given names."""
import os
import time

from cluster import PATIENCE_S, until_done


def names(node, path):
    return sorted(until_done(lambda: os.listdir(node.path(path))))


def wait_names(node, path, expected):
    end = time.monotonic() + PATIENCE_S
    while names(node, path) != expected:
        assert time.monotonic() < end, (names(node, path), expected)
        time.sleep(0.02)
