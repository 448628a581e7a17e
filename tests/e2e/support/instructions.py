# SPDX-License-Identifier: MIT
"""instructions.py - counts a node's instructions by function, with callgrind.

That needs no hardware counters. Only the two threads that all programs share count: the event loop and the
one that applies the log. The mount's timers and the node's search for stalls do not, because their work
follows the clock.
"""
import collections
import os
import pathlib
import re

from cluster import PLAIN, Node

Counts = collections.Counter[str]
THREADS = ["run_loop", "apply_thread"]
PERIODIC = ["on_alarm", "progress_watch_pump"]
# SQLite calls it for each page that it finds in the WAL. Which ones are there depends on the last checkpoint.
PART_OF_SQLITE = "wal_read_page"


def parse(text: str) -> Counts:
    """By function, without its callees. A library counts as one, except SQLite's virtual machine."""
    counts: Counts = collections.Counter()
    library, function = "", ""
    for line in re.sub(r"(?m)^calls=.*\n.*\n", "", text).splitlines():
        if line.startswith("ob="):
            library = os.path.basename(line).partition(".")[0] if ".so" in line else ""
        elif line.startswith("fn="):
            function = line[3:]
        elif line[:1].isdigit():
            name = function if function == "sqlite3VdbeExec" else library or function
            name = "libsqlite3" if name == PART_OF_SQLITE else name
            counts[name] += sum(map(int, line.split()[1:]))
    return counts


class Counter:
    """Starts a node under callgrind, which writes its counts to a new file at each statfs(2)."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.prefix = f"{node.data}.callgrind"
        self.dumps = 0
        node.program = PLAIN
        node.start_argv = [
            "valgrind", "--tool=callgrind", "--quiet", "--vgdb=no", "--fair-sched=yes", "--separate-recs=1",
            "--compress-strings=no", "--compress-pos=no", "--dump-line=no",
            f"--callgrind-out-file={self.prefix}", "--dump-before=op_statfs",
            *(f"--toggle-collect={name}" for name in THREADS + PERIODIC),
            *node.argv(options=["-o", "timeout=60"])]
        node.restart()

    def take(self) -> Counts:
        """Those since the last call."""
        os.statvfs(self.node.mount)
        counts: Counts = collections.Counter()
        while (dump := pathlib.Path(f"{self.prefix}.{self.dumps + 1}")).exists():
            counts += parse(dump.read_text())
            dump.unlink()
            self.dumps += 1
        return counts
