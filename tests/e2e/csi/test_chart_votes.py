# SPDX-License-Identifier: MIT
"""test_chart_votes.py - the Helm chart's move-votes.sh, on real nodes."""
import contextlib
import os
import pathlib
import signal
import subprocess

import pytest

from commands import CTL, SOURCE
from same_options import voters, wait_voters

pytestmark = pytest.mark.long


@contextlib.contextmanager
def moving_votes(host, nodes):
    text = pathlib.Path(SOURCE, "packaging/chart/scripts/move-votes.sh").read_text()
    script = text.replace("/mnt/raft", '"$MOUNT"').replace("sleep 3", "sleep 0.3")
    env = {**os.environ, "MOUNT": host.mount, "PATH": f"{os.path.dirname(CTL)}:{os.environ['PATH']}"}
    with subprocess.Popen(["sh", "-c", script, "move-votes", *(node.name for node in nodes)], env=env,
                          start_new_session=True) as process:
        try:
            yield
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def test_a_demoted_voter_gets_its_vote_back_and_no_host_keeps_one(cluster):
    host, first, second, third = (cluster.add(name) for name in ("host", "voter-0", "voter-1", "voter-2"))
    options = ["-o", "voters=3"]
    host.start(None, options)
    for node in first, second, third:
        node.start(host.address, options)
        host.wait(f"{node.name} to join", lambda s: f"member.{node.name}" in s)

    def wait_only(*nodes):
        host.wait("the demotions", lambda s: (voters(s), s["standbys"]) == ({n.name for n in nodes}, "-"))
        wait_voters(host, nodes)

    with moving_votes(host, [first, second, third]):
        wait_only(first, second, third)
    third.stop()  # a rollback to fewer voters
    with moving_votes(host, [first, second]):
        wait_only(first, second)
    with moving_votes(host, [first, second, third]):
        third.restart()
        wait_only(first, second, third)
