# SPDX-License-Identifier: MIT
"""Input is accepted as people type it, and a message names the real cause."""
import gzip
import os
import sqlite3
import stat
import subprocess

import pytest

from cluster import PATIENCE_S, RAFTFS, free_port, run, until_done
from commands import CTL, ctl


def test_durations_and_mount_options(cluster):
    first, second = cluster.add(), cluster.add()
    first.start(options=["-o", "timeout=1min,lock_lease=1m30s,relatime,nodiratime,lazytime"])
    second.start(join=first.address, options=["-o", "nonvoter,strictatime"])
    ctl(second, "-t", "1min", "wait")
    until_done(lambda: second.write("k", "v"))
    assert second.read(f".raft/members/{second.name}") == f"{second.address} nonvoter\n"
    first.wait_level()
    os.setxattr(first.path("k"), "user.raftfs.ttl", b"1h30min")


def test_sizes_as_in_kubernetes(cluster):
    node = cluster.add()
    node.start(options=["-o", "history=16Mi,keep_free=1Mi"])
    node.wait_level()
    ctl(node, "volume", "create", "v", "--quota", "10Gi")
    assert f" quota={10 << 30} " in node.read(".raft/volumes")
    for wrong in "10i", "10Gii", "Gi":
        ctl(node, "volume", "set", "v", "--quota", wrong, status=2)


def test_a_word_that_was_meant_otherwise_gets_a_warning(cluster, top):
    cluster.start(1)
    (node,) = cluster.nodes
    node.write("key", "kept")
    assert "leave the dash out" in ctl(node, "put", "key", "-", input="value", status=2).stderr
    assert node.read("key") == "kept"
    assert ctl(node, "put", "key", "-").stderr == ctl(node, "put", "--yes", "key", "-", input="").stderr == ""
    assert node.read("key") == "-"
    said = ctl(node, "backup", "restore", cwd=top).stderr
    assert "into the file ./restore" in said and "--restore FILE" in said
    assert os.path.exists(f"{top}/restore") and ctl(node, "backup", "./restore", cwd=top).stderr == ""
    assert "--restore FILE" in ctl(node, "backup", "restore", "backup.db", cwd=top, status=2).stderr


def test_the_content_of_leader_is_written_back(cluster):
    cluster.start(2)
    first, second = cluster.nodes
    until_done(lambda: first.write(".leader", first.name))
    saved = first.read(".leader")
    assert saved == f"{first.name} {first.address}\n"
    until_done(lambda: first.write(".leader", second.name))
    until_done(lambda: first.write(".leader", saved))
    assert first.leader() == first.name


@pytest.mark.needs_no_mount
@pytest.mark.parametrize("option", ["-addr", "-advertise", "-join"])
def test_a_url_is_no_address(top, option):
    url = f"http://127.0.0.1:{free_port()}"
    done = subprocess.run([RAFTFS, option, url, "--version"], capture_output=True, text=True)
    assert done.returncode == 2 and "not a URL" in done.stderr, done


def test_a_joiner_that_the_leader_cannot_reach(cluster):
    cluster.start(1)
    node, blocked = cluster.add(), f"127.0.0.1:{free_port()}"
    node.start(join=cluster.nodes[0].address, options=["-advertise", blocked])
    health = node.wait("the cause", lambda s: "firewall" in s["health"])["health"]
    assert blocked in health and "no leader" not in health


def test_a_host_name_that_resolves_to_loopback(cluster, top):
    with open(f"{top}/hosts", "w") as f:
        f.write("127.0.0.1 myhost\n")
    node = cluster.add(address=f"myhost:{free_port()}")
    node.start_argv = ["unshare", "--mount", "sh", "-c",
                       'umount -a -l -t fuse.raftfs; mount --bind "$0" /etc/hosts && exec "$@"',
                       f"{top}/hosts", *node.argv()[:-1], "-nomount"]
    node.restart()
    assert any("warning" in line and node.address in line and "loopback" in line
               for line in node.lines), node.lines


def test_control_characters_are_escaped_in_the_log(cluster):
    node = cluster.add()
    node.write("a\nraftfs: forged\x1b[2J", "")
    node.start()
    assert any(r"a\012raftfs: forged\033[2J" in line for line in node.lines), node.lines


def test_backup_onto_a_fifo(cluster, top):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("k", "v")
    os.mkfifo(f"{top}/fifo")
    with open(f"{top}/copy.db", "wb") as copy:
        reader = subprocess.Popen(["cat", f"{top}/fifo"], stdout=copy)
    try:
        ctl(node, "backup", f"{top}/fifo")
        assert stat.S_ISFIFO(os.stat(f"{top}/fifo").st_mode)
        assert reader.wait(PATIENCE_S) == 0
    finally:
        reader.kill()
    db = sqlite3.connect(f"{top}/copy.db")
    assert db.execute("SELECT keys FROM state").fetchall() == [(1,)]
    db.close()


@pytest.mark.needs_no_mount
@pytest.mark.parametrize("compress, cause", [(gzip.compress, "decompress"), (bytes, "not an SQLite")])
def test_restoring_another_kind_of_file_does_not_blame_the_disk(top, compress, cause):
    with open(f"{top}/backup", "wb") as f:
        f.write(compress(b"".join(b"%d" % (i * i) for i in range(10000))))
    done = run(RAFTFS, "--restore", f"{top}/backup", "-id", "n", "-data", f"{top}/data", check=False)
    assert done.returncode == 1 and cause in done.stderr and "disk" not in done.stderr, done


@pytest.mark.needs_no_mount
def test_an_encrypted_backup_is_recognized(top):
    with open(f"{top}/backup.db.age", "wb") as f:
        f.write(b"age-encryption.org/v1\n-> X25519 " + b"x" * 200)
    done = run(RAFTFS, "--restore", f"{top}/backup.db.age", "-id", "n", "-data", f"{top}/data", check=False)
    assert done.returncode == 1 and "decrypt it first with age -d" in done.stderr, done


@pytest.mark.needs_no_mount
def test_restoring_a_directory_does_not_blame_the_disk(top):
    done = run(RAFTFS, "--restore", top, "-id", "n", "-data", f"{top}/data", check=False)
    assert done.returncode == 1 and "is a directory" in done.stderr and "disk" not in done.stderr, done


def test_a_full_backup_target_and_a_url_as_a_member_name_their_cause(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    node.write("k", "v")
    with open("/dev/full", "w") as full:
        done = subprocess.run([CTL, "-m", node.mount, "backup", "-"], stdout=full, stderr=subprocess.PIPE,
                              text=True)
    assert done.returncode == 1 and "No space left" in done.stderr, done
    done = ctl(node, "members", "add", "new", f"http://{node.address}", status=None)
    assert done.returncode == 1 and "not a URL" in done.stderr, done
