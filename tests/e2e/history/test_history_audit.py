# SPDX-License-Identifier: MIT
"""Labels of transactions, and forgetting values while the record of their changes stays."""
import contextlib
import errno
import os
import shutil
import sqlite3

import pytest

from commands import CTL, ctl, fails
from histories import index, kinds, log, shell, stored_bytes
from restarts import restart
from transactions import commit


def format_of(node, top):
    node.stop()
    with contextlib.closing(sqlite3.connect(shutil.copy(f"{node.data}/history.db", top))) as db:
        return db.execute("SELECT format FROM meta").fetchone()[0]


def test_labels_begin_at_level_9_and_the_history_stays(cluster, top):
    node = cluster.add()
    node.start(options=["-o", "max_level=8"])
    node.wait_level(8)
    commit(node.mount, "label early", "put key 1")
    fails([CTL, "-m", node.mount, "forget", "--values", "/key"], 1, "needs feature level 9")
    assert format_of(node, top) == 3  # which 0.9.0 reads
    node.start(options=[])
    node.wait_level()
    commit(node.mount, "put key 2", "LABEL late")
    assert format_of(node, top) == 4
    node.restart()
    lines = log(node, "/key")[:2]
    assert [(line["kind"], line["label"]) for line in lines] == [("write", "late"), ("create", None)]
    assert node.read(".raft/history/key/@previous") == "1"


@pytest.fixture
def node(cluster):
    cluster.start(1)
    cluster.nodes[0].wait_level()
    return cluster.nodes[0]


def test_a_label_belongs_to_its_transaction_alone(node):
    with open(node.path(".raft/txn"), "wb", buffering=0) as f:
        f.write(b"label deploy-7\nput key 1\n")
        restart(node)
        f.write(b"chmod key 600\ncommit\n")
    os.chmod(node.path("key"), 0o640)
    commit(node.mount, "put other 1")
    lines = log(node, "/")[:3]
    assert [(line["uid"], line["label"]) for line in lines] == [(0, None), (0, None), (0, "deploy-7")]
    ctl(node, "undo", "/key")  # the chmod is no part of the labeled save
    assert os.stat(node.path("key")).st_mode & 0o777 == 0o600


def test_a_label_is_one_printable_word(node):
    for lines in (b"label", b"label a b", b"label a\\012", b"label \x1b[2J", b"label \xff",
                  b"label " + b"x" * 65, "label a\u00a0write".encode(), b"label a\nlabel b"):
        with open(node.path(".raft/txn"), "r+b", buffering=0) as f:
            with pytest.raises(OSError) as error:
                f.write(lines + b"\nput key 1\ncommit\n")
            assert error.value.errno == errno.EINVAL and b"label" in f.read()
    assert not os.path.exists(node.path("key"))


def test_forgetting_values_keeps_who_and_when(cluster):
    cluster.start(2)
    node = cluster.nodes[0]
    node.wait_level()
    os.mkdir(node.path("app"))
    commit(node.mount, "label billing", "put app/key SECRET", "setxattr app/key user.a SECRET", "put kept 1")
    leaked = index(node)
    node.write("app/key", "SECRET" * 20_000)
    shell(node, "echo SECRET >app/new; mv app/new app/key; ln -s SECRET app/link")
    shell(node, "rm app/link app/key; echo 2 >kept")
    node.write("app/key", "fresh")
    before = [log(member, "/app") for member in cluster.nodes]
    assert "forget the values of /app/key\n" in ctl(node, "forget", "--values", "--dry-run", "/app").stdout
    assert b"SECRET" in stored_bytes(node)
    ctl(node, "forget", "--values", "/app")
    for member, lines in zip(cluster.nodes, before):
        assert kinds(member, "/app")[0] == "forget" and log(member, "/app")[1:] == lines
        assert b"SECRET" not in stored_bytes(member)
        with pytest.raises(OSError, match="No data"):
            member.read(f".raft/history/app/key/@{leaked}")
        assert member.read(".raft/history/kept/@previous") == "1"
    fails([CTL, "-m", node.mount, "undo", "/app/key", "--to", str(leaked)], 1, "not in this node", lines=2)
    node.write("app/key", "later")
    ctl(node, "undo", "/app/key")
    assert node.read("app/key") == "fresh"


def test_forgetting_the_values_of_a_mistyped_path_hides_nothing(node):
    commit(node.mount, "mkdir q", "put q/key 1")
    first = index(node)
    commit(node.mount, "put q/key 2")
    before = log(node, "/q")
    ctl(node, "forget", "--values", "/q/typo")
    assert log(node, "/q") == before  # which watch --since replays
    assert "typo" not in ctl(node, "ls", "/q", "--at", first).stdout
    ctl(node, "undo", "/q", "--to", first, "--yes")
    assert node.read("q/key") == "1"
