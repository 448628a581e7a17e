# SPDX-License-Identifier: MIT
"""corruption.py - corrupts a node's data directory, and reads its incarnation."""
import glob


def flip(path, offset):
    with open(path, "r+b") as f:
        f.seek(offset)
        byte = f.read(1)[0]
        f.seek(offset)
        f.write(bytes([byte ^ 0x40]))


def damage_log(node):
    """In its first record, which no torn write can explain."""
    flip(sorted(glob.glob(f"{node.data}/log/*.seg"))[0], 4096 + 64)


def incarnation(node, of="identity"):
    with open(f"{node.data}/{of}") as f:
        return next(line for line in f if line.startswith("incarnation"))
