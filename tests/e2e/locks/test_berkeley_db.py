# SPDX-License-Identifier: MIT
"""Only one node at a time can use a Berkeley DB environment (src/store/locks/shm_names.h)."""
import errno
import os
import shlex
import subprocess

import pytest

from cluster import PATIENCE_S
from commands import ctl_json
from lingering import Programs
from locking import finish, opened, python
from released import LEVELS, PREVIOUS
from rereads import Unit
from restarts import restart
from waiting import eventually

REGION = "__db.001"
MAP = (f"fd = open('{REGION}', O_RDWR | O_CREAT); ftruncate(fd, 100); "
       "shared = mmap.mmap(fd, 100); close(fd); shared[0] = 1")

# Adds a record and prints their number, or the error. Then it waits for a line, and adds another.
USER = """
import sys
from bsddb3 import db
def add():
    table[b"%d" % len(table)] = b"v"
    table.sync()
env = db.DBEnv()
flags = db.DB_INIT_MPOOL | db.DB_INIT_LOCK | db.DB_INIT_LOG | db.DB_INIT_TXN | getattr(db, sys.argv[2])
try:
    env.open(sys.argv[1], db.DB_CREATE | flags)
except db.DBError as e:
    sys.exit(print(e, flush=True))
table = db.DB(env)
table.open("t.db", None, db.DB_HASH, db.DB_CREATE | db.DB_AUTO_COMMIT)
add()
print(len(table), flush=True)
sys.stdin.readline()
add()
table.close()
env.close()
"""


@pytest.fixture
def programs(fleet):
    started = Programs()
    yield started
    started.close([*fleet.nodes, *fleet.clients])


def error_of(call, *args):
    try:
        call(*args)
    except OSError as e:
        return e.errno
    return 0


def open_and_close(path, flags=os.O_RDWR):
    os.close(os.open(path, flags))


def assert_in_use(directory):
    region, other = f"{directory}/{REGION}", f"{directory}/other"
    open_and_close(other, os.O_RDWR | os.O_CREAT)
    assert error_of(open_and_close, region) == errno.EAGAIN
    assert error_of(open_and_close, region, os.O_RDWR | os.O_TRUNC) == errno.EAGAIN
    assert os.stat(region).st_size == 100
    assert error_of(os.unlink, region) == errno.EBUSY
    assert error_of(os.rename, region, other) == errno.EBUSY
    assert error_of(os.rename, other, region) == errno.EBUSY
    open_and_close(region, os.O_RDONLY)  # as a backup does


def wait_unlocked(node):
    """The kernel sends RELEASE after close(2) has returned."""
    eventually("the release", lambda: not ctl_json(node.mount, "locks"))


@pytest.mark.long
def test_no_record_is_lost_when_two_nodes_try_to_use_a_database(cluster):
    cluster.start(2)
    a, b = cluster.nodes
    os.mkdir(a.path("db"))

    def start(node, flag):
        return python(USER, node.path("db"), flag, stdin=subprocess.PIPE)

    users = []
    for count, flag in (1, "DB_RECOVER"), (2, "DB_CREATE"):
        users.append(start(a, flag))
        assert users[-1].stdout.readline() == f"{count}\n"
    for refused in [start(b, "DB_CREATE"), start(b, "DB_RECOVER")]:  # the library retries for seconds
        assert os.strerror(errno.EAGAIN) in finish(refused)
    for user in users:
        finish(user)
    wait_unlocked(b)
    assert finish(start(b, "DB_RECOVER")) == "5\n"


def test_a_region_belongs_to_one_mount_until_it_is_unmapped(fleet, programs):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v", "rw"))
    for here, elsewhere in (member.path("v"), client.mount), (client.mount, member.path("v")):
        users = [programs(here, MAP), programs(here, MAP)]
        for user in users:
            assert_in_use(elsewhere)
            user.do("shared.close()")
        wait_unlocked(member)
    with opened(client.path(REGION)):
        os.unlink(client.path(REGION))  # as a recovery on the same mount does


def test_an_open_that_empties_a_region_claims_it(fleet):
    fleet.start(2)
    a, b = fleet.nodes
    for _ in "created", "found":
        with opened(a.path(REGION), os.O_RDWR | os.O_CREAT | os.O_TRUNC) as fd:
            assert b.read(REGION) == ""
            os.write(fd, bytes(100))
            assert_in_use(b.mount)
        wait_unlocked(a)


@pytest.mark.long
def test_a_region_from_before_the_level_is_protected_also_after_a_restart(fleet, programs):
    first, second = fleet.add(), fleet.add()
    options = shlex.join(["-o", f"timeout={PATIENCE_S}"])
    held = Unit(first, f"{options} -o max_level={LEVELS[PREVIOUS]}")
    Unit(second, options, first.address)
    fleet.wait_whole()
    programs(second.mount, MAP)
    open_and_close(first.path(REGION))  # the previous release would apply this lock too
    eventually("the release", lambda: len(ctl_json(first.mount, "locks")) == 1)
    held.reread(f"{options} -o max_level=off")
    first.wait_level()
    assert_in_use(first.mount)
    restart(second)
    assert_in_use(first.mount)


@pytest.mark.long
@pytest.mark.parametrize("take", [open_and_close, os.unlink])
def test_a_user_is_fenced_once_another_node_has_taken_its_region(fleet, programs, take):
    fleet.start(3, ["-o", f"lock_lease=3,timeout={10 * PATIENCE_S}"])
    node, other = fleet.others(fleet.leader())
    user = programs(node.mount, f"table = open('t.db', O_RDWR | O_CREAT); {MAP}; shared.flush()")
    node.pause()
    eventually("the lapse", lambda: [lock["state"] for lock in ctl_json(other.mount, "locks")] == ["lapsed"])
    take(other.path(REGION))
    node.resume()
    assert user("write(table, b'x')") == "EIO"
    assert other.read("t.db") == ""
