# SPDX-License-Identifier: MIT
"""Large earlier values, which have a file each: forgetting, the limit, crashes, corruption, 0.4.0."""
import errno
import os
import pathlib
import shutil
import subprocess
import time

import pytest

from cluster import until_done
from commands import ctl
from corruption import flip
from costs import MIB, flush_history
from histories import VALUES, files_of, index, shell, stored_bytes, value_files
from threads import stopped_thread
from transactions import commit


def start(cluster, size="64M"):
    cluster.start(1, ["-o", f"history={size}"])
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


def resume(node):
    node.restart()
    until_done(lambda: flush_history(node, "none"))


def large(word):
    return word * (100000 // len(word))


def save(node, path, *words):
    """Returns the index of each value."""
    indexes = []
    for word in words:
        commit(node.mount, f"put {path} {large(word)}")
        indexes.append(index(node))
    flush_history(node, path)
    return indexes


def earlier(node, path, when):
    """None if the history lacks it."""
    try:
        return node.read(f".raft/history/{path}/@{when}")
    except OSError as e:
        assert e.errno == errno.ENODATA
        return None


def test_forget_removes_the_files_of_values_under_any_name(cluster):
    node = start(cluster)
    save(node, "other", "kept", "2")
    save(node, "secret", "SECRET1", "SECRET2")
    shell(node, "mv secret moved")
    save(node, "moved", "harmless")
    assert len(value_files(node)) == 3 and b"SECRET2" in stored_bytes(node)
    assert {os.stat(path).st_mode & 0o777 for path in files_of(node)} == {0o600}
    ctl(node, "forget", "secret")
    assert len(value_files(node)) == 1 and b"SECRET" not in stored_bytes(node)
    ctl(node, "undo", "other")
    assert node.read("other") == large("kept")


def test_a_missing_or_corrupt_file_loses_only_its_value(cluster):
    """As after a power cut, which may also leave a file whose row is lost."""
    node = start(cluster)
    indexes = save(node, "f", "missing", "short", "flipped", "sound", "last")
    node.stop()
    missing, short, flipped, sound = value_files(node)
    shutil.copy(sound, f"{node.data}/{VALUES}/999999")
    os.unlink(missing)
    os.truncate(short, 4096)
    flip(flipped, 50000)
    resume(node)
    assert value_files(node) == [flipped, sound]
    ctl(node, "undo", "f", "--to", indexes[2], status=1)
    assert [earlier(node, "f", when) for when in indexes] == [None] * 3 + [large("sound"), large("last")]
    assert value_files(node) == [sound] and node.status()["history"] == "on"
    assert "was not kept" in ctl(node, "undo", "f", "--to", indexes[2], status=1).stderr


@pytest.mark.parametrize("how", ["off", "recover", "corrupt", "deleted"])
def test_the_files_are_deleted_with_the_history(cluster, how):
    node = start(cluster)
    save(node, "f", "old", "new")
    node.stop()
    assert value_files(node)
    if how == "off":
        node.start(options=["-o", "history=off"])
    elif how == "recover":
        subprocess.run([node.program, "--recover", "-id", node.name, "-data", node.data], check=True,
                       capture_output=True)
    else:
        database = pathlib.Path(node.data, "history.db")
        database.unlink() if how == "deleted" else database.write_bytes(b"no database" * 1000)
        resume(node)
    assert not value_files(node)


@pytest.mark.long
@pytest.mark.real_deadlines
def test_a_stop_loses_no_history_while_its_thread_gets_no_processor(cluster):
    """The queue has several slices of 1/16 of the limit, between which a stop could cut it short."""
    node = start(cluster, "2M")
    words = ["one", "two", "three", "four", "five"]
    flush_history(node, "none")
    indexes = []
    with stopped_thread(node, "history"):
        for word in words:
            commit(node.mount, f"put f {large(word)}")
            indexes.append(index(node))
        node.process.terminate()
        time.sleep(2.5)  # the fault itself, and more than a stop's processor time
    assert node.reap() == 0
    resume(node)
    assert [earlier(node, "f", when) for when in indexes] == list(map(large, words))


@pytest.mark.long
def test_database_and_files_together_stay_within_the_limit(cluster):
    """Files displace small records, whose pages must not stay allocated beside them; and the reverse."""
    def check():
        flush_history(node, "none")
        stored = sum(map(os.path.getsize, [f"{node.data}/history.db", *value_files(node)]))
        assert stored <= 2 * MIB and node.metric("history_bytes") <= 2 * MIB

    node = start(cluster, "2M")
    for turn in range(2):
        for n in range(6):
            commit(node.mount, *(f"put small{turn}.{n}.{i} {i:x>900}" for i in range(300)))
            check()
        assert not value_files(node)
        for n in range(25):
            save(node, f"large{turn}.{n}", "old", "new")
            check()
        assert len(value_files(node)) >= 10 and earlier(node, f"large{turn}.24", "previous") == large("old")
    node.stop()
    node.start(options=["-o", "history=1M"])
    until_done(lambda: node.write("last", "1"))
    flush_history(node, "last")
    assert sum(map(os.path.getsize, value_files(node))) < MIB
