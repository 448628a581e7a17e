# SPDX-License-Identifier: MIT
"""The programs under a user's own umask, locale and time zone, which other tests never have."""
import datetime
import os
import stat
import time

from commands import ctl
from histories import log
from waiting import eventually

NEPAL = datetime.timezone(datetime.timedelta(hours=5, minutes=45))
FOREIGN = {"TZ": "NPT-5:45", "LC_ALL": "tr_TR.UTF-8"}


def test_a_time_that_log_prints_is_local_and_undo_accepts_it(cluster):
    node = cluster.add()
    node.environment = FOREIGN
    cluster.start_all()
    node.wait_level()
    node.write("key", "first")
    moment = datetime.datetime.fromisoformat(log(node, "key")[0]["time"])
    assert abs(moment.timestamp() - os.stat(node.path("key")).st_mtime) < 900  # less than any zone's offset
    shown = ctl(node, "log", "key", env=FOREIGN).stdout.split()[1]
    assert f"{shown}+05:45" == moment.astimezone(NEPAL).isoformat(timespec="milliseconds")
    eventually("the next millisecond", lambda: time.time() > moment.timestamp() + 0.002)
    node.write("key", "second")
    ctl(node, "undo", "key", "--to", shown, env=FOREIGN)
    assert node.read("key") == "first"


def test_the_daemons_umask_changes_no_mode(cluster):
    def modes(umask):
        node = cluster.add()
        before = os.umask(umask)
        try:
            node.start()
        finally:
            os.umask(before)
        node.wait_level()
        node.write("key", "value")
        paths = [node.path(name) for name in ("", ".status", ".raft", ".raft/txn", "key")]
        paths += [f"{node.data}/{name}" for name in ("", "lock", "store.db")]
        return [stat.filemode(os.stat(path).st_mode) for path in paths]

    assert modes(0o077) == modes(0o022) == modes(0)
