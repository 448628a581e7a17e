# SPDX-License-Identifier: MIT
"""The previous release restarts in place into this one. Handovers and lock records are released formats."""
import errno
import fcntl
import os
import random
import struct
import sys

import pytest

import stored
from cluster import PATIENCE_S, RAFTFS, run, write_until_done
from commands import as_user, ctl
from histories import change, log
from lingering import Programs
from listings import Stream
from locking import enqueue, is_free, opened, release, wait_free
from released import LEVELS, PREVIOUS, VERSIONS, released
from rereads import CALM, Unit
from restarts import await_request, install, restart
from transactions import commit, read_text, write_text
from waiting import eventually

pytestmark = pytest.mark.long

MIB = 1024 * 1024
ACL = struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, 4, 1000, 4, 0, -1, 16, 4, -1, 32, 0, -1)  # u:1000:r

# Locks a file, appends its name, and exits when it is sent a line.
LOCKER = """
import fcntl, os, sys
fd = os.open(sys.argv[1], os.O_RDWR | os.O_APPEND)
getattr(fcntl, sys.argv[2])(fd, fcntl.LOCK_EX)
os.write(fd, sys.argv[3].encode())
print("locked", flush=True)
sys.stdin.readline()
"""

# Rewrites a file line by line until it is sent a line. Prints the number of lines, and whether it
# was too slow for the promise of a whole value: a released daemon does not stretch its deadlines.
REWRITER = """
import os, select, sys, time
times = [time.monotonic()]
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC)
os.write(fd, b"line\\n")
print("ready", flush=True)
while not select.select([0], [], [], 0.01)[0]:
    times.append(time.monotonic())
    os.write(fd, b"line\\n")
lines = len(times)
os.write(fd, b"end\\n")
os.close(fd)
times.append(time.monotonic())
print(lines, times[-1] - times[0] > 1.8 or any(b - a > 0.2 for a, b in zip(times, times[2:])))
"""


# Creates files with a pause before the first write, until it is sent a line. Prints how many.
CREATOR = """
import os, select, sys, time
count = 0
while not select.select([0], [], [], 0)[0]:
    fd = os.open(f"{sys.argv[1]}/{count}", os.O_WRONLY | os.O_CREAT | int(sys.argv[2]))
    if count == 0:
        print("ready", flush=True)
    time.sleep(0.01)
    assert os.fstat(fd).st_size == 0
    os.write(fd, b"new")
    os.close(fd)
    count += 1
print(count)
"""


def start_released(cluster, count):
    for _ in range(count):
        node = cluster.add()
        node.program = f"{cluster.top}/{node.name}.raftfs"
        install(node.program, released(PREVIOUS))
    cluster.start_all(["-o", "timeout=30,lock_lease=60"])
    for node in cluster.nodes:
        node.wait_level(LEVELS[PREVIOUS])
    return cluster.nodes


def upgrade(node):
    assert node.status()["version"].startswith(VERSIONS[PREVIOUS])
    install(node.program, RAFTFS)
    restart(node)
    assert not node.status()["version"].startswith(VERSIONS[PREVIOUS])


def hold_changes(held, node, other):
    """A deferred creation and truncation. Like the following, returns the check for afterwards."""
    names = [f"{node.name}.{change}" for change in ("created", "truncated", "left-empty")]
    for name in names[1:]:
        node.write(name, "a long old value")
    files = [held.enter_context(open(node.path(name), "wb", buffering=0)) for name in names]

    def check():
        for f in files[:2]:
            f.write(b"new")
        for f in files:
            f.close()
        assert [other.read(name) for name in names] == ["new", "new", ""]
    return check


def hold_rewrite(held, node, other):
    name = f"{node.name}.rewritten"
    node.write(name, "old")
    writer = held.start(sys.executable, "-S", "-c", REWRITER, node.path(name))
    assert writer.stdout.readline() == "ready\n"
    readers = [held.start("cat", n.path(name)) for n in (node, other)]

    def check():
        readers.append(held.start("cat", node.path(name)))
        release(writer)
        lines, slow = writer.stdout.readline().split()
        value = "line\n" * int(lines) + "end\n"
        found = {reader.communicate(timeout=PATIENCE_S)[0] for reader in readers}
        assert [reader.returncode for reader in readers] == [0] * 3 and other.read(name) == value
        for part in found - {value}:
            assert slow == "True" and part.endswith("line\n") and value.startswith(part)
        return found == {value}
    return check


def hold_view(held, node, other):
    name, old = f"{node.name}.viewed", "old " * 50000
    other.write(name, old)
    fd = held.open(node.path(name))
    head = os.read(fd, 1000).decode()

    def check():
        other.write(name, "new")
        assert node.read(name) == "new" and head + read_text(fd) == old
    return check


def hold_orphan(held, node, other):
    name, content = f"{node.name}.removed", os.urandom(MIB)
    fd = held.open(node.path(name), os.O_RDWR | os.O_CREAT)
    os.write(fd, content)
    os.setxattr(fd, "system.posix_acl_access", ACL)
    os.unlink(other.path(name))
    assert name not in os.listdir(node.mount)
    os.pwrite(fd, b"since", 0)

    def check():
        assert os.getxattr(fd, "system.posix_acl_access") == ACL
        os.write(fd, b"more")
        assert os.fstat(fd).st_nlink == 0 and os.pread(fd, 2 * MIB, 0) == b"since" + content[5:] + b"more"
    return check


def hold_transactions(held, node, other):
    name = f"{node.name}.put"
    half, unread = (held.open(node.path(".raft/txn"), os.O_RDWR) for _ in range(2))
    assert write_text(half, f"if {name} absent\nput {name} hal") is None
    assert write_text(unread, f"get {name}\ncommit\n") is None

    def check():
        assert write_text(half, "ves\ncommit\n") is None and other.read(name) == "halves"
        assert read_text(unread).splitlines()[1:] == [f"absent {name}"]
    return check


def hold_events(held, node, other):
    reader = held.start("cat", node.path(".raft/events@1"))
    assert reader.stdout.readline().startswith("compacted ")
    await_request(reader, node.path(".raft/events@1"))

    def check():
        while not (line := reader.stdout.readline()).startswith("compacted "):
            assert line
        os.mkdir(other.path(f"{node.name}.after"))
        while not (line := reader.stdout.readline()).endswith(f" create {other.name} /{node.name}.after/\n"):
            assert line
        reader.terminate()
        reader.communicate()
    return check


def hold_listing(held, node, other):
    top = f"{node.name}.listed"
    names = [f"key{i}" for i in range(10)]
    os.mkdir(node.path(top))
    for name in names:
        os.mknod(node.path(f"{top}/{name}"))
    stream = held.enter_context(Stream(node.path(top)))
    first = next(stream)

    def check():
        assert [first, *stream] == names
    return check


def hold_locks(held, node, other):
    """A holder here, and waiters on both nodes."""
    lockers = {}
    for how in "flock", "lockf":
        name = f"{node.name}.{how}"
        node.write(name, "")

        def start(where, letter):
            return held.start(sys.executable, "-S", "-c", LOCKER, where.path(name), how, letter)
        lockers[how] = [start(node, "a")]
        assert lockers[how][0].stdout.readline() == "locked\n"
        for letter, where in zip("bcd", (node, other, node)):
            lockers[how].append(enqueue(where, lambda: start(where, letter)))
            eventually("its place",  # enqueue() takes any entry for the waiter's
                       lambda: where.read(".raft/locks").count(f"/{name} ") == len(lockers[how]))

    def check():
        for how, processes in lockers.items():
            name = f"{node.name}.{how}"
            for where in node, other:
                assert not is_free(held.open(where.path(name), os.O_RDWR), getattr(fcntl, how))
            assert other.read(name) == "a"
            for process in processes:
                release(process)
            assert [process.wait(PATIENCE_S) for process in processes] == [0] * 4
            assert other.read(name) == "abcd"
    return check


def test_a_rolling_upgrade_under_open_files_and_locks(cluster, held):
    """The first node restarts beside the old release; the last one raises the level."""
    nodes = start_released(cluster, 2)
    for node, other in nodes, reversed(nodes):
        assert node.status()["feature_level"] == str(LEVELS[PREVIOUS])
        holds = (hold_locks, hold_listing, hold_view, hold_orphan, hold_transactions, hold_events,
                 hold_rewrite, hold_changes)  # what ends by itself comes last, and is checked first
        checks = [hold(held, node, other) for hold in holds]
        upgrade(node)
        for check in reversed(checks):
            check()
    for node in nodes:
        node.wait_level()
    cluster.wait_equal()


def test_a_rewrite_outlives_the_upgrade(cluster, held):
    """On a slow machine the release may end it by time, which shows nothing. It then gets the node back."""
    node, other = start_released(cluster, 2)

    def readers_waited():
        check = hold_rewrite(held, node, other)
        upgrade(node)
        if check():
            return True
        install(node.program, released(PREVIOUS))
        restart(node)
        return False
    eventually("an upgrade that keeps the value whole", readers_waited)


def test_the_creations_that_the_release_has_deferred_are_committed(cluster, held):
    node, = start_released(cluster, 1)
    creators = {}
    for flags in 0, os.O_TRUNC, os.O_APPEND:
        os.mkdir(node.path(str(flags)))
        creators[flags] = held.start(sys.executable, "-S", "-c", CREATOR, node.path(str(flags)), str(flags))
        assert creators[flags].stdout.readline() == "ready\n"
    upgrade(node)
    for creator in creators.values():
        release(creator)
    for flags, creator in creators.items():
        assert {node.read(f"{flags}/{i}") for i in range(int(creator.stdout.readline()))} == {"new"}


def test_the_way_back_is_open_until_the_level_rises(cluster, held):
    node, other = start_released(cluster, 2)
    upgrade(node)
    holds = hold_locks, hold_listing, hold_view, hold_orphan, hold_transactions, hold_events, hold_changes
    checks = [hold(held, node, other) for hold in holds]
    install(node.program, released(PREVIOUS))
    restart(node)
    assert node.status()["version"].startswith(VERSIONS[PREVIOUS])
    for check in reversed(checks):
        check()
    cluster.wait_equal()


def use_every_feature(fleet):
    """What a higher level adds must be refused or off. Returns two clients."""
    (node,) = fleet.nodes
    for fill in stored.fill, stored.fill_level_1, stored.fill_level_2, stored.go_on, stored.go_on_level_2:
        fill(node.mount)
    stored.fill_level_5(node)
    clients = stored.go_on_level_3(fleet, stored.fill_level_3(fleet), RAFTFS)
    os.mkdir(node.path("random"))
    rng = random.Random(1)
    assert sum(change(rng, node, "random", appends=True) for _ in range(200)) > 20
    ctl(node, "undo", node.path("deleted"))
    for mount in node.mount, clients[1].mount:
        commit(mount, "put stamped 1", "mtime stamped 1", "label held")
    ctl(node, "restore", "now", "restored", "--from", "etc")
    stored.fill_level_7(node)
    stored.fill_level_8(node)
    fleet.volume("to-move")
    ctl(node, "volume", "move", "to-move", "moved-volume")
    return clients


def test_the_way_back_is_open_while_the_level_is_held(fleet, held, top):
    """That release must be able to use all that this one stores, logs and hands over meanwhile."""
    old, level = released(PREVIOUS), LEVELS[PREVIOUS]
    options = f"{CALM} -o voters=3,remove_after=1h"
    holding = f"{options},max_level={level}"
    holders = "node1=max_level node2=max_level"

    def add(program, more, join=None):
        node = fleet.add()
        node.program = f"{top}/{node.name}.raftfs"
        install(node.program, program)
        unit = Unit(node, more, join)
        fleet.wait_whole()
        return unit

    units = [add(old, options)]
    first = units[0].node
    first.write("from before", "the upgrade")
    install(first.program, RAFTFS)
    units[0].reread(holding)
    reader, writer = use_every_feature(fleet)
    units.append(add(RAFTFS, holding, first.address))
    for node in fleet.nodes:
        node.wait("health", lambda s: (s["health"], s.get("level_held_by"), s["feature_level"]) == (
            "ok", holders, str(level)))
    backed_up = stored.describe(first.mount)
    ctl(first, "backup", f"{top}/backup.db")

    for unit in units:
        node, (other,) = unit.node, fleet.others(unit.node)
        history = log(node, "-n", "1000", node.path("random"))
        checks = [hold(held, node, other) for hold in (hold_locks, hold_listing, hold_view, hold_orphan,
                                                       hold_transactions, hold_events, hold_changes)]
        install(node.program, old)
        assert unit.reread(options)["version"].startswith(VERSIONS[PREVIOUS])
        for check in reversed(checks):
            check()
        assert history and log(node, "-n", "1000", node.path("random")) == history
        assert stored.describe(node.mount).items() >= {k: v for k, v in backed_up.items() if k != "."}.items()
        other.wait("health", lambda s: s["health"] == "ok")
    ctl(first, "undo", first.path("large-edited"))
    assert first.read("large-edited") == stored.LARGE_VALUES[-2]
    write_until_done(writer, "after", "the return")
    reader.wait_value("after", "the return")

    add(old, options, first.address)  # it applies the log by the old rules
    fleet.wait_equal()
    ctl(first, "verify", "--deep")
    restored = fleet.add()
    restored.program = old
    run(old, "--restore", f"{top}/backup.db", "-data", restored.data, "-id", restored.name,
        "-addr", restored.address)
    restored.start(options=CALM.split())
    assert stored.describe(restored.mount) == backed_up


@pytest.mark.parametrize("ends", ["kill", pytest.param("upgrade-kill", marks=pytest.mark.release)])
def test_a_lock_record_of_the_release_still_fences(cluster, held, ends):
    node, = start_released(cluster, 1)
    append = ("import sys\ntry: open(sys.argv[1], 'ab', 0).write(sys.argv[2].encode()); print(0)\n"
              "except OSError as e: print(e.errno)")
    script = 'echo ready; read line; "$0" -S -c "$1" "$2" "$3"'
    lockf = "import fcntl, subprocess, sys; fcntl.lockf(9, fcntl.LOCK_EX); subprocess.run(sys.argv[1:])"

    def start(text, *wrapper):
        job = held.start(*wrapper, "sh", "-c", script, sys.executable, append, node.path("data"), text)
        assert job.stdout.readline() == "ready\n"
        return job

    node.write("data", "")
    stale = [start("flock", "flock", node.path("a")),
             start("lockf", "sh", "-c", 'exec "$@" 9<> "$0"', node.path("b"), sys.executable, "-c", lockf)]
    bystander = start("bystander", "sh", "-c", 'exec "$@" 9>> "$0"', node.path("a"))
    if "upgrade" in ends:
        upgrade(node)
    node.kill()
    install(node.program, RAFTFS)
    node.restart()
    node.wait_level()
    assert bystander.communicate("\n", PATIENCE_S)[0] == "0\n"
    assert [job.communicate("\n", PATIENCE_S)[0] for job in stale] == [f"{errno.EIO}\n"] * 2
    assert node.read("data") == "bystander"


def test_a_standby_from_before_the_upgrade_is_told_from_a_later_holder(cluster):
    node, other = cluster.add(), cluster.add()
    options = ["-o", f"lock_lease=3,voters=1,timeout={10 * PATIENCE_S}"]
    for each in node, other:
        each.program = f"{cluster.top}/{each.name}.raftfs"
        install(each.program, released(PREVIOUS))
    other.start(options=options)
    node.start(other.address, options)
    node.wait_level(LEVELS[PREVIOUS])
    programs = Programs()
    try:
        holder, standby = [programs(node.mount, "fd = open('lock', O_RDWR | O_CREAT)") for _ in range(2)]
        upgrade(node)
        holder.do("fcntl.flock(fd, fcntl.LOCK_EX)")
        node.pause()
        with opened(other.path("lock")) as fd:
            wait_free(fd)
        node.resume()
        node.hear("lock lease ended")
        assert (holder("mkdir('stale')"), standby("mkdir('waiting')")) == ("EIO", None)
    finally:
        programs.close([])


def test_snapshots_become_private_although_the_kernel_has_cached_them(cluster):
    (node,) = start_released(cluster, 1)
    os.chmod(cluster.top, 0o755)
    node.write("secret", "1")
    ctl(node, "snapshot")
    snapshots = node.path(".raft/snapshots")
    then = f"{snapshots}/{as_user(65534, 'ls', snapshots).stdout.strip()}"
    assert as_user(65534, "cat", f"{then}/secret").stdout == "1"
    directory = os.open(then, os.O_RDONLY)
    try:
        upgrade(node)
        assert "Permission denied" in as_user(65534, "cat", "secret", cwd=f"/proc/self/fd/{directory}").stderr
    finally:
        os.close(directory)
    eventually("a private list", lambda: "Permission denied" in as_user(65534, "ls", snapshots).stderr)
    assert run("cat", f"{then}/secret").stdout == "1"
