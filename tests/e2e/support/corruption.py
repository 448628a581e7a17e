# SPDX-License-Identifier: MIT
"""corruption.py - corrupts a node's data directory, scrubs it, and reads its incarnation."""
import contextlib
import ctypes
import glob
import shutil
import sqlite3
import struct
import subprocess
import tempfile

from cluster import PATIENCE_S
from commands import CTL


def flip(path, offset):
    with open(path, "r+b") as f:
        f.seek(offset)
        byte = f.read(1)[0]
        f.seek(offset)
        f.write(bytes([byte ^ 0x40]))


def change_database(path, script):
    """Runs SQL on it in place, and gives its pages the right checksums (src/store/sqlite/vfs.c)."""
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    xxh3.restype, xxh3.argtypes = ctypes.c_uint64, [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]
    with tempfile.TemporaryDirectory() as scratch:
        copy = shutil.copy(path, scratch)
        with contextlib.closing(sqlite3.connect(copy)) as db:
            db.executescript(script)
        with open(copy, "rb") as changed, open(path, "r+b") as f:
            for number, page in enumerate(iter(lambda: changed.read(4096), b""), 1):
                f.write(page[:-8] + struct.pack("=Q", xxh3(page, 4096 - 8, number)))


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
