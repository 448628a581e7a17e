# SPDX-License-Identifier: MIT
"""corruption.py - corrupts a node's data directory, scrubs it, and reads its incarnation."""
import glob
import subprocess

from cluster import PATIENCE_S
from commands import CTL


def flip(path, offset):
    with open(path, "r+b") as f:
        f.seek(offset)
        byte = f.read(1)[0]
        f.seek(offset)
        f.write(bytes([byte ^ 0x40]))


def damage_log(node):
    """In its first record, which no torn write can explain."""
    flip(sorted(glob.glob(f"{node.data}/log/*.seg"))[0], 4096 + 64)


def scrub(node):
    """Every member's store must pass, and all must hold the same tree."""
    r = subprocess.run([CTL, "-m", node.mount, "-t", str(PATIENCE_S), "verify", "--deep"],
                       capture_output=True, text=True)
    assert r.returncode == 0, r
    assert {tuple(row.split()[3:]) for row in r.stdout.splitlines()[1:]} == {("yes", "ok")}, r


def incarnation(node, of="identity"):
    with open(f"{node.data}/{of}") as f:
        return next(line for line in f if line.startswith("incarnation"))
