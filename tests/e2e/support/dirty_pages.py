# SPDX-License-Identifier: MIT
"""dirty_pages.py - for tests in which a mapped page must stay dirty."""
import mmap
import os
import pathlib

from cluster import Node


def allow_dirty_pages(node: Node) -> None:
    """
    On Linux 6.1 a new FUSE mount has no share of the dirty pages, so the page fault of a store may start a
    writeback, even before the store has happened. The kernel takes this share back at the unmount.
    """
    device = os.stat(node.mount).st_dev
    share = pathlib.Path(f"/sys/class/bdi/{os.major(device)}:{os.minor(device)}/min_ratio")
    if os.access(share, os.W_OK):  # not in a container
        share.write_text("1")


def launder(path: str) -> None:
    """Writes the file's dirty pages back one by one, and drops all. Before Linux 6.6 the open does that."""
    with open(path, "rb", 0) as f:
        mmap.mmap(f.fileno(), 1, mmap.MAP_PRIVATE).close()
