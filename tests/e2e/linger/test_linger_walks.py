# SPDX-License-Identifier: MIT
"""The kernel walks a path again only once, so an open must not get ESTALE from two daemons."""
import os
import subprocess

import pytest

import costs
from cluster import PATIENCE_S
from commands import ctl_ok
from lingering import LINGER, take_over

pytestmark = pytest.mark.release

MOST_REPLIES = 12  # more than an open gets in its two walks


@pytest.mark.parametrize("mode", ["local", "cached"])
@pytest.mark.parametrize("call", ["open('f', O_RDWR)", "open('d', O_RDONLY)"], ids=["file", "directory"])
def test_an_open_outlives_a_crash_at_each_reply(cluster, program, mode, call):
    """For a second after a takeover, each open walks twice."""
    options = f"{LINGER},timeout={PATIENCE_S}" + ",consistency=local" * (mode == "local")
    cluster.start(1, ["-o", options])
    (node,) = cluster.nodes
    node.wait_level()
    ctl_ok(node, "volume", "create", "v", f"--cached={mode == 'cached'}")
    node.write("v/f", "x")
    os.mkdir(node.path("v/d"))
    opener = program(node.path("v"))
    node.kill()
    take_over(node)
    for reply in range(1, MOST_REPLIES + 1):
        argv = ["strace", "-o", os.devnull, "-p", costs.threads(node, "loop")[0].name, "-P", "/dev/fuse",
                "-e", "trace=writev", "-e", f"inject=writev:signal=KILL:when={reply}"]
        with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True) as strace:
            assert "attached" in strace.stderr.readline()
            opener.start(f"len([{call} for _ in range({MOST_REPLIES})])")
            strace.wait(PATIENCE_S)
        node.kill()
        take_over(node)
        assert opener.result() == MOST_REPLIES, reply
