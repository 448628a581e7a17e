# SPDX-License-Identifier: MIT
"""SIGTERM ends a node, whatever its programs and its disk do."""
import sys

import pytest

from cluster import PATIENCE_S, write_until_done
from faults import FaultyDisk
from processes import processes
from restarts import eventually, proc_text

# Keeps its turn for as long as a rewrite may.
REWRITE = """
import os, time
fd = os.open("key", os.O_WRONLY | os.O_TRUNC)
os.write(fd, b"x")
print(flush=True)
while True:
    os.pwrite(fd, b"x", 0)
    time.sleep(0.01)
"""

PUT = """
with open(".raft/txn", "wb", buffering=0) as f:
    print(flush=True)
    f.write(b"put key value\\ncommit\\n")
"""


@pytest.mark.parametrize("rewriter", ["here", "elsewhere"])
def test_while_transactions_wait_for_a_rewrite(three, rewriter):
    node = three.leader()
    other = three.others(node)[0]
    node.wait_level()
    node.write("key", "old")
    with processes(three) as group:
        for on, script in [(node if rewriter == "here" else other, REWRITE)] + [(node, PUT)] * 4:
            process = group.start(on, sys.executable, "-S", "-c", script)
            assert process.stdout.readline() == "\n"
            wchan = f"/proc/{process.pid}/wchan"
            eventually("its request", lambda: script == REWRITE or proc_text(wchan) == "request_wait_answer")
        node.write("later", "")
        node.stop()
    write_until_done(other, "key", "after")
    assert other.read("key") == "after"


@pytest.mark.long
def test_on_a_disk_that_never_answers(cluster):
    node = cluster.add()
    disk = FaultyDisk(node, "")
    node.start(options=["-o", "timeout=1"])
    node.write("key", "kept")
    with disk.stall():
        node.shell("echo unacknowledged >other")
        disk.wait_stalled()
        node.process.terminate()
        assert node.process.wait(64 + PATIENCE_S) == 1
    node.hear("the stop has not finished after 64 s")
    node.reap()
    node.restart()
    assert node.read("key") == "kept"
