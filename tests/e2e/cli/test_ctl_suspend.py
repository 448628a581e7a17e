# SPDX-License-Identifier: MIT
"""A command that waits does not keep the machine from suspending (src/access/fd_wait.h).

SIGSTOP stands in for the freezer: both interrupt a process, and take effect only once it leaves the
kernel. The daemon is stopped first, as the older process is in a suspend.
"""
import signal
import subprocess

import pytest

from commands import CTL
from restarts import proc_text
from waiting import eventually


@pytest.mark.parametrize("arguments", [["watch", "/"], ["watch"]], ids=["events", "status"])
def test_a_watcher_stops_while_its_daemon_is_stopped(cluster, arguments):
    cluster.start(1)
    (node,) = cluster.nodes
    node.wait_level()
    arguments = [node.mount if argument == "/" else argument for argument in arguments]
    with subprocess.Popen([CTL, "-m", node.mount, *arguments], stdout=subprocess.DEVNULL) as watcher:
        def waits_beside_a_paused_daemon():
            node.resume()
            if "poll" not in proc_text(f"/proc/{watcher.pid}/wchan"):
                return False
            node.pause()
            return "poll" in proc_text(f"/proc/{watcher.pid}/wchan")  # else an event has woken it
        try:
            eventually("the wait", waits_beside_a_paused_daemon)
            watcher.send_signal(signal.SIGSTOP)
            eventually("the stop", lambda: "State:\tT" in proc_text(f"/proc/{watcher.pid}/status"))
        finally:
            node.resume()
            watcher.kill()
