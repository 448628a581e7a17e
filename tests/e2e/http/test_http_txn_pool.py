# SPDX-License-Identifier: MIT
"""What requests cost on .raft/txn: those that overlap reuse its inodes, and keep none afterwards."""
import contextlib
import glob
import os
import re
import signal
import subprocess

import pytest

from cluster import PATIENCE_S
from web import TOKEN, until


def descriptors(server):
    links = []
    for path in glob.glob(f"/proc/{server.process.pid}/fd/*"):
        with contextlib.suppress(FileNotFoundError):
            links.append(os.readlink(path))
    return sum("/.raft/txn" in link for link in links)


@pytest.mark.long
def test_a_reused_inode_is_not_shared_with_a_transaction_that_waits(cluster, serve):
    """The kernel sends one write of an inode at a time."""
    def wait_for_descriptors(count):
        until(f"{count} descriptors", lambda: descriptors(server), lambda found: found == count)

    def start_put():
        connection = stack.enter_context(contextlib.closing(server.connect()))
        connection.request("PUT", f"/v1/kv/other?token={TOKEN}", b"v")

    cluster.start(2, ("-o", "timeout=120"))
    node, other = cluster.nodes
    node.wait_level()
    server = serve(node.mount)
    assert server.put("key", b"v").json and descriptors(server) == 0
    other.pause()
    until("no quorum", lambda: server.ask("/health?quorum").status == 503)
    with contextlib.ExitStack() as stack:
        for waiting in 1, 3:  # the second has the spare inode, and its reopened file
            start_put()
            wait_for_descriptors(waiting)
            for _ in range(5):
                assert server.get("key?stale").values == {"key": b"v"}
            wait_for_descriptors(waiting + 1)
        other.resume()
        wait_for_descriptors(0)


@pytest.mark.long
def test_a_put_takes_two_transactions_and_reads_the_results_of_one(server, top):
    assert server.put("key", b"old").json
    argv = ["strace", "-f", "-y", "-e", "read,write", "-o", f"{top}/calls", "-p", str(server.process.pid)]
    with subprocess.Popen(argv, stderr=subprocess.PIPE) as strace:
        try:
            assert b"attached" in strace.stderr.readline()
            assert server.put("key", b"new").json
        finally:
            strace.send_signal(signal.SIGINT)
            strace.communicate(timeout=PATIENCE_S)
    with open(f"{top}/calls") as calls:
        assert re.findall(r"(\w+)\(\d+<[^>]*/\.raft/txn", calls.read()) == ["write", "read", "write"]
