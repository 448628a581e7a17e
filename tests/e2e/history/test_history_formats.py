# SPDX-License-Identifier: MIT
"""A history.db that this release cannot use is set aside or deleted, and the log says so."""
import os
import pathlib
import shutil
import subprocess

import pytest

from cluster import RAFTFS, write_until_done
from commands import ctl
from corruption import change_database
from histories import kinds, shell, value_files

ASIDE = "history.db.unknown"
LARGE = "SECRET" * 20_000  # has a file of its own


def change_history(node, script):
    """Of a stopped node. Returns the file's new content."""
    path = pathlib.Path(node.data, "history.db")
    change_database(path, script)
    return path.read_bytes()


def aside(node):
    return sorted(name for name in os.listdir(node.data) if name.startswith(ASIDE))


def set_aside(node, script="UPDATE meta SET format = 99"):
    node.stop()
    content = change_history(node, script)
    node.restart()
    node.hear(f"It was set aside as {node.data}/{ASIDE},")
    assert pathlib.Path(node.data, ASIDE).read_bytes() == content


@pytest.fixture
def node(cluster):
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("key", LARGE)
    node.write("key", "second")
    assert node.read(".raft/history/key/@previous") == LARGE
    return node


@pytest.mark.parametrize("script", ["UPDATE meta SET format = 5; DROP TABLE trace",
                                    "UPDATE meta SET format = 1",
                                    "ALTER TABLE meta RENAME TO header"], ids=["later", "earlier", "no meta"])
def test_an_unknown_format_is_set_aside_unchanged(node, script):
    set_aside(node, script)
    assert aside(node) == [ASIDE, f"{ASIDE}-values"]
    write_until_done(node, "key", "third")
    assert kinds(node, "/key") == ["write", "gap"]
    node.kill()
    node.restart()
    assert kinds(node, "/key") == ["write", "gap"] and aside(node) == [ASIDE, f"{ASIDE}-values"]


def test_it_can_be_put_back(node):
    set_aside(node)
    write_until_done(node, "other", "meanwhile")
    node.stop()
    shutil.rmtree(f"{node.data}/history.db-values", ignore_errors=True)
    for name in aside(node):
        os.rename(f"{node.data}/{name}", f"{node.data}/{name.replace(ASIDE, 'history.db')}")
    change_history(node, "UPDATE meta SET format = 3")  # as if the release that wrote it had returned
    node.restart()
    assert kinds(node, "/key")[:2] == ["gap", "write"]
    assert [pathlib.Path(path).read_text() for path in value_files(node)] == [LARGE]


def test_only_the_latest_is_kept(node):
    set_aside(node)
    shell(node, "echo third >key")
    set_aside(node)
    node.hear("a later one takes its place")
    assert aside(node) == [ASIDE]


@pytest.mark.each_parameter
@pytest.mark.parametrize("how", ["forget", "history=off", "--recover"])
def test_it_is_deleted_when_values_must_be_gone(node, how):
    set_aside(node)
    if how == "forget":
        ctl(node, "forget", "/key")
        assert aside(node) == []
        node.hear("values that are to be forgotten")
    node.stop()
    if how == "history=off":
        node.start(options=["-o", how])
        node.hear(f"deleting {node.data}/{ASIDE}")
    elif how == "--recover":
        subprocess.run([RAFTFS, how, "-data", node.data], check=True)
    assert aside(node) == []


def test_a_corrupt_or_foreign_one_is_deleted_and_replaces_nothing(node):
    set_aside(node)
    node.stop()
    change_history(node, "UPDATE meta SET incarnation = 1")
    node.restart()
    node.hear("it belongs to another data directory. This node's history was deleted")
    node.stop()
    pathlib.Path(node.data, "history.db").write_bytes(b"no database" * 1000)
    node.restart()
    node.hear("This node's history was deleted")
    write_until_done(node, "key", "third")
    assert kinds(node, "/key") == ["write", "gap"] and aside(node) == [ASIDE, f"{ASIDE}-values"]
