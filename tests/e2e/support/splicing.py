# SPDX-License-Identifier: MIT
"""splicing.py - how the kernel serves sendfile(2) and splice(2) from a mount."""
import errno
import os

from cluster import Node
from surroundings import KERNEL


def splices_by_pages(node: Node) -> bool:
    """
    Through the page cache, which special files refuse; else by ordinary READs. Linux 6.5 began
    that, and a fix in later stable releases has ended it, so the version does not tell.
    """
    reading, writing = os.pipe()
    with open(node.path(".leader"), "rb") as f, open(reading, "rb"), open(writing, "wb"):
        try:
            os.splice(f.fileno(), writing, 4096)
        except OSError as e:
            if e.errno != errno.EINVAL or KERNEL < (6, 5):
                raise
            return True
    return False
