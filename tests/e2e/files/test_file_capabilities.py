# SPDX-License-Identifier: MIT
"""The kernel's own removal of a file's privileges fails no call, and has a local disk's effect."""
import concurrent.futures
import contextlib
import errno
import os
import struct
import subprocess
import sys

import pytest

from commands import as_user

USER = 65534
NAME = "security.capability"
BIND_SERVICE = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0)

CHANGES = {
    "cp": "subprocess.run(['cp', 'new', path], check=True)",
    "rewrite": "write(open(path, O_WRONLY | O_TRUNC), b'new')",
    "rewrite and read": "write(open(path, O_RDWR | O_TRUNC), b'new')",
    "create": "write(open(path, O_WRONLY | O_CREAT | O_TRUNC), b'new')",
    "empty": "open(path, O_WRONLY | O_TRUNC)",
    "empty to append": "open(path, O_WRONLY | O_APPEND | O_TRUNC)",
    "empty to read": "open(path, O_RDONLY | O_TRUNC)",
    "empty twice": "open(path, O_WRONLY | O_TRUNC); open(path, O_WRONLY | O_TRUNC)",
    "only open": "open(path, O_RDWR)",
    "write": "write(open(path, O_RDWR), b'N')",
    "write nothing": "write(open(path, O_WRONLY), b'')",
    "append": "write(open(path, O_WRONLY | O_APPEND), b'N')",
    "truncate": "truncate(path, 1)",
    "ftruncate": "ftruncate(open(path, O_WRONLY), 0)",
    "allocate": "posix_fallocate(open(path, O_WRONLY), 0, 100)",
    "copy a range": "copy_file_range(open('new', O_RDONLY), open(path, O_WRONLY), 3)",
    "sendfile": "sendfile(open(path, O_WRONLY), open('new', O_RDONLY), 0, 3)",
    "chown": "chown(path, 1, -1)",
    "chgrp": "chown(path, -1, 1)",
    "chmod": "chmod(path, 0o777)",
    "touch": "utime(path)",
}
SCRIPT = """
import errno, subprocess
from os import *
for path, change in %r.items():
    try:
        exec(change)
    except OSError as e:
        print(path, errno.errorcode[e.errno])
    closerange(3, 100)
"""


def make_program(path, mode=0o777):
    with open(path, "w") as f:
        f.write("old version")
    os.chmod(path, mode)
    os.setxattr(path, NAME, BIND_SERVICE)


def looks(path):
    with open(path, "rb") as f:
        return f.read(), oct(os.stat(path).st_mode), os.stat(path).st_uid, os.listxattr(path)


def change_all(made_in, changed_in, user, mode, changes):
    """The errors, and what has become of each file."""
    os.chmod(made_in, 0o755)
    with open(f"{made_in}/new", "w") as f:
        f.write("new version")
    for name in changes:
        make_program(f"{made_in}/{name}", mode)
    run = as_user(user, sys.executable, "-S", "-c", SCRIPT % changes, cwd=changed_in)
    assert run.returncode == 0, run.stderr
    return run.stdout, {name: looks(f"{made_in}/{name}") for name in changes}


def compare(top, made_in, changed_in, user, mode, changes):
    os.chmod(top, 0o755)
    os.mkdir(f"{top}/disk")
    expected = change_all(f"{top}/disk", f"{top}/disk", user, mode, changes)
    assert change_all(made_in, changed_in, user, mode, changes) == expected


@pytest.mark.parametrize("user, mode", [(USER, 0o6777), (0, 0o6777), (0, 0o755)],
                         ids=["user", "root", "plain"])
def test_a_change_takes_privileges_away_as_on_a_disk(cluster, top, user, mode):
    cluster.start(1, ["-o", "suid"])
    os.mkdir(directory := cluster.nodes[0].path("d"))
    compare(top, directory, directory, user, mode, CHANGES)


@pytest.mark.long
def test_a_client_changes_a_program_that_has_a_capability(fleet, top):
    fleet.start(1)
    (member,) = fleet.nodes
    member.wait_level()
    client = fleet.new_client(fleet.volume("v", "rw"))
    client.start()
    client.wait_healthy()
    compare(top, member.path("v"), client.mount, 0, 0o777, CHANGES)
    make_program(member.path("v/kept"))
    assert os.getxattr(client.path("kept"), NAME) == BIND_SERVICE
    with pytest.raises(PermissionError):
        os.removexattr(client.path("kept"), NAME)


def test_a_program_stays_whole_until_its_first_write(cluster):
    cluster.start(1)
    program = cluster.nodes[0].path("program")
    make_program(program)
    with open(program, "w") as f:
        assert subprocess.check_output(["cat", program]) == b"old version"
        f.write("new version")
    assert looks(program) == (b"new version", "0o100777", 0, [])


@pytest.mark.long
def test_removexattr_keeps_its_effect_and_its_error(cluster):
    cluster.start(1)
    program = cluster.nodes[0].path("program")
    make_program(program)
    assert os.getxattr(program, NAME) == BIND_SERVICE
    os.removexattr(program, NAME)
    with pytest.raises(OSError) as raised:
        os.removexattr(program, NAME)
    assert (raised.value.errno, os.listxattr(program)) == (errno.ENODATA, [])


@pytest.mark.long
def test_a_change_succeeds_if_another_node_removes_the_capability_first(cluster):
    cluster.start(2)
    here, there = (node.path("program") for node in cluster.nodes)

    def remove():
        with contextlib.suppress(OSError):
            os.removexattr(there, NAME)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        for _ in range(40):
            make_program(here)
            removal = pool.submit(remove)
            os.truncate(here, 1)
            removal.result()
            assert os.listxattr(here) == []
