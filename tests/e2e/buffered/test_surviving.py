# SPDX-License-Identifier: MIT
"""Buffered changes land through crashes, stops, outages, full disks and snapshots.

With RAFTFS_DELEGATE=lazy a batch leaves only when a caller waits for it. So a change that has been
seen to be buffered stays in the queue until the test's fault.
"""
import errno
import glob
import os
import random
import re
import shutil
import signal
import subprocess

import pytest

from buffering import LONG, Start, buffer_one, is_applied, paused, stalled
from cluster import PATIENCE_S, RARE, STRETCH, Cluster, Node, readable, run
from commands import ctl_ok
from disks import CHUNK_BYTES, MIB, small_disks
from lingering import LINGER, Program, crash, own_keepers, resume, standalone_keeper, take_over, wait_keeper
from released import PREVIOUS, V0_6, released
from restarts import proc_text, restart, try_restart
from snapshots import OFTEN, first_index, pause_for_snapshot, put_many
from waiting import eventually

pytestmark = pytest.mark.common_paths  # a miss in the cache sends the queue
STOP_S = 60 + PATIENCE_S  # a stop tries for the capped timeout
MISSING_QUEUE = "ended while it was buffering the volume with id=1 "
CARRIED_AT = (64 << 10) + (704 << 17) + (128 << 20)  # in the ledger: docs/design/formats.md


@pytest.fixture(autouse=True)
def keep_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTFS_DELEGATE", "lazy")


def make_volume(cluster: Cluster, *flags: str) -> list[Node]:
    """The followers first, and the leader last."""
    for node in cluster.nodes:
        node.wait_level()
    leader = cluster.leader()
    ctl_ok(leader, "volume", "create", "web", "--buffered", *flags)
    cluster.wait_equal()
    return [*cluster.others(leader), leader]


def start(cluster: Cluster, count: int, options: str = "", *flags: str) -> list[Node]:
    cluster.start(count, ["-o", f"{LONG},{options}".rstrip(",")])
    for node in cluster.nodes if "linger=" in options else ():
        wait_keeper(node, "own")
    return make_volume(cluster, *flags)


def queue_log(node: Node, writer: Program, repeats: int = 1) -> str:
    """Leaves the writer in a new directory, with `log` open there. Both are only in the queue."""
    keys: list[str] = []
    writer.do("top = open('.', O_RDONLY)")

    def is_queued() -> bool:
        name = os.urandom(4).hex()
        keys.append(f"web/{name}")
        writer.do(f"fchdir(top); mkdir('{name}'); chdir('{name}')")
        writer.do("log = open('log', O_WRONLY | O_CREAT | O_APPEND)")
        writer.do(f"[write(log, word * {repeats}) for word in (b'one,', b'two,')]")
        return not is_applied(node, keys[-1])
    eventually("buffered changes", is_queued)
    return keys[-1]


def check_log(writer: Program, reader: Node, key: str) -> None:
    assert writer("write(log, b'three')") == 5
    assert writer("fsync(log)") is None
    assert writer("getcwd()").endswith(f"/{key}")
    eventually("the file", lambda: is_applied(reader, f"{key}/log") and
               reader.read(f"{key}/log").endswith("three"))
    assert reader.read(f"{key}/log") == "one,two,three"


def said(node: Node, pattern: str) -> bool:
    return any(re.search(pattern, line) for line in node.lines)


# ---- Crashes ------------------------------------------------------------------------------------

@pytest.mark.parametrize("options, flags", [("", []), (",consistency=local", []), ("", ["--cached"])],
                         ids=["plain", "local", "cached"])
def test_a_queue_outlives_a_crash(cluster: Cluster, program: Start, options: str, flags: list[str]) -> None:
    node, = start(cluster, 1, LINGER + options, *flags)
    writer = program(node)
    key = queue_log(node, writer)
    crash(node)
    check_log(writer, node, key)
    assert said(node, r"sending \d+ buffered changes")


@pytest.mark.long
def test_calls_wait_for_a_queue_that_outlives_two_daemons(cluster: Cluster, program: Start) -> None:
    """With consistency=local, nothing else makes them wait."""
    here, there = start(cluster, 2, f"{LINGER},consistency=local")
    writer, lister = program(here), program(here)
    key = queue_log(here, writer)
    there.kill()
    crash(here)
    wait_keeper(here, "own")
    crash(here)
    lister.start(f"'{os.path.basename(key)}' in listdir()")
    writer.start("cat('log')")
    there.restart()
    assert (lister.result(), writer.result()) == (True, b"one,two,")
    check_log(writer, there, key)


@pytest.mark.long
@pytest.mark.parametrize("commit", [PREVIOUS, pytest.param(V0_6, marks=pytest.mark.release)])
def test_a_released_keeper_holds_a_queue(cluster: Cluster, program: Start, commit: str) -> None:
    """The Helm chart never replaces a keeper, so those of 0.6.0 still run."""
    node = cluster.add()
    with standalone_keeper(node, program=released(commit)):
        node.start(options=["-o", f"{LONG},{LINGER}"])
        wait_keeper(node, "standalone")
        make_volume(cluster)
        writer = program(node)
        key = queue_log(node, writer)
        crash(node)
        check_log(writer, node, key)


@pytest.mark.long
def test_a_damaged_record_is_a_loss(cluster: Cluster, program: Start) -> None:
    node, = start(cluster, 1, LINGER)
    writer = program(node)
    writer.do("mkdir('../source')")
    key = queue_log(node, writer)
    keeper, = own_keepers(node)  # it closes descriptors when the daemon ends
    ledger, *_ = [fd for fd in glob.glob(f"/proc/{keeper}/fd/*") if "raftfs-ledger" in os.readlink(fd)]
    with open(ledger, "r+b", buffering=0) as f:
        node.kill()
        blocks = os.pread(f.fileno(), MIB, CARRIED_AT)
        assert b"two," in blocks
        os.pwrite(f.fileno(), blocks.replace(b"two,", b"TWO,"), CARRIED_AT)
    take_over(node)
    node.hear("is damaged")
    assert writer("fchdir(top), system('mkdir c') != 0") == (None, True)
    calls = "fsync(top)", "mkdir('b', dir_fd=top)", "rmdir('../source', dir_fd=top)"
    assert [writer(call) for call in calls] == ["EIO"] * 3
    assert not os.path.exists(node.path(key))
    eventually("a new job that can write", lambda: node.shell("setsid --wait touch web/new").returncode == 0)


@pytest.mark.long
@pytest.mark.real_deadlines
def test_a_revoked_queue_does_not_land_after_a_crash(cluster: Cluster, program: Start) -> None:
    here, there, _ = start(cluster, 3, LINGER)
    writer = program(here)
    writer.do("top = open('.', O_RDONLY)")
    key = f"web/{buffer_one(here, writer, 'a')}"
    here.kill()
    assert not os.path.exists(there.path(key))
    take_over(here)
    assert writer("fsync(top)") == "EIO"
    assert not os.path.exists(there.path(key))


@pytest.mark.long
@pytest.mark.parametrize("is_revoked", [False, pytest.param(True, marks=pytest.mark.real_deadlines)])
def test_the_log_tells_of_a_crash_without_a_keeper(cluster: Cluster, program: Start,
                                                   is_revoked: bool) -> None:
    here, *others = start(cluster, 3 if is_revoked else 1)
    key = queue_log(here, program(here))
    here.kill()
    assert not any(os.path.exists(there.path(key)) for there in others)
    here.restart()
    assert not os.path.exists(here.path(key))
    here.hear(MISSING_QUEUE)
    buffer_one(here, program(here), "a")
    here.stop()
    assert sum(MISSING_QUEUE in line for line in here.lines) == 1
    here.restart()
    buffer_one(here, program(here), "b")
    here.stop()
    assert not said(here, MISSING_QUEUE)


@pytest.mark.long
def test_the_warning_of_a_crash_outlasts_daemons_without_a_quorum(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    key = queue_log(here, program(here))
    there.kill()
    here.kill()
    here.start_argv = here.argv(there.address, ["-o", f"timeout=1,{LINGER},stop=linger"])
    here.restart()
    restart(here)
    here.stop()
    resume(here)
    crash(here)
    there.restart()
    here.hear(MISSING_QUEUE)
    assert not os.path.exists(here.path(key))


@pytest.mark.long
def test_a_writer_that_returns_without_a_mount_frees_the_volume(cluster: Cluster, program: Start) -> None:
    """The leader has no cause to revoke the delegation, since it hears its holder."""
    here, there, _ = start(cluster, 3)
    writer, reader = program(here), program(there)
    key = queue_log(here, writer)
    here.kill()
    subprocess.run(["umount", "--lazy", here.mount], check=True)
    here.start_argv = here.argv(there.address, ["-nomount"])[:-1]
    here.respawn()
    here.hear("without a mount")
    assert reader(f"stat('../{key}')") == "ENOENT"
    there.write("web/later", "value")
    here.hear(MISSING_QUEUE)


@pytest.mark.long
def test_a_keeper_tells_of_the_queue_that_it_drops(cluster: Cluster, program: Start) -> None:
    node = cluster.add()
    with standalone_keeper(node) as keeper:
        node.start(options=["-o", f"{LONG},linger=1"])
        wait_keeper(node, "standalone")
        make_volume(cluster)
        queue_log(node, program(node))
        node.kill()
        assert keeper.stderr
        output = b""
        while b"are lost" not in output:
            assert readable(keeper.stderr), output
            output += os.read(keeper.stderr.fileno(), 4096)
        assert re.search(rb"up to \d+ buffered changes \(\d+ bytes\) .* no daemon has come in time", output)
        keeper.terminate()
        assert keeper.wait(PATIENCE_S) == 1


# Each file has a directory of its own. A call that fails ends the file, and may or may not have happened.
COPIER = """
import hashlib, random, threading
allowed, failures = {}, []
def digest(files):
    return files and {name: hashlib.md5(data).hexdigest() for name, data in files.items()}
def copy_file(dice, top):
    states, fd = [None], None
    def call(after, function, *arguments):
        states.append(after)
        result = function(*arguments)
        del states[:-1]
        return result
    try:
        call({}, mkdir, top)
        states.append({'part': b''})  # its creation is deferred until the first write
        fd = open(f'{top}/part', O_WRONLY | O_CREAT | O_APPEND)
        data = b''
        for _ in range(dice.randint(1, 5)):
            more = dice.randbytes(dice.choice([1, 100, 4096, 40000]))
            data += more
            assert call({'part': data}, write, fd, more) == len(more)
        if dice.random() < 0.03:
            fsync(fd)
        call({'file': data}, rename, f'{top}/part', f'{top}/file')
        if dice.random() < 0.2:
            call({}, unlink, f'{top}/file')
    except OSError as e:
        failures.append(errno.errorcode[e.errno])
    try:
        fd is None or close(fd)
    except OSError as e:
        failures.append(errno.errorcode[e.errno])
    allowed[top] = [digest(state) for state in states]
def copy_and_kill(seed, daemon):
    dice = random.Random(seed)
    for _ in range(dice.randrange(100)):
        copy_file(dice, str(len(allowed)))
    threading.Timer(dice.random() / 100, kill, (daemon, 9)).start()
    for _ in range(20):
        copy_file(dice, str(len(allowed)))
def read_tree():
    return {top: digest({name: cat(f'{top}/{name}') for name in listdir(top)}) for top in listdir()}
"""


@pytest.mark.long
@pytest.mark.parametrize("seed, rounds", [(0, 4), *(pytest.param(seed, 25, marks=pytest.mark.release)
                                                    for seed in range(1, 9))])
def test_kills_during_a_copy_lose_nothing_that_returned(cluster: Cluster, program: Start, seed: int,
                                                        rounds: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """No other node looks until the end, so none revokes the delegation."""
    monkeypatch.setenv("RAFTFS_DELEGATE", "1")
    monkeypatch.setenv(STRETCH, "2")  # so that batches leave all the time
    monkeypatch.setenv(RARE, str(seed) if seed > 4 else "")
    nodes = start(cluster, 3 if seed % 2 else 1, LINGER)
    node, dice = nodes[-1 if seed % 4 == 3 else 0], random.Random(seed)
    copier, reader = program(node), program(nodes[len(nodes) // 2])
    for each in copier, reader:
        each.do(f"exec({COPIER!r})")
    for _ in range(rounds):
        wait_keeper(node, "own")
        assert node.process
        copier.start(f"copy_and_kill({dice.getrandbits(32)}, {node.process.pid})")
        assert node.reap() == -signal.SIGKILL
        take_over(node)
        if dice.random() < 0.3:  # perhaps while it sends what it has inherited
            crash(node)
        assert copier.result() is None
    assert copier("fsync(open('.', O_RDONLY))") is None
    assert set(copier("failures")) <= {"ETIMEDOUT", "ESTALE", "EINTR"}
    allowed, tree = copier("allowed"), reader("read_tree()")
    assert set(tree) <= set(allowed)
    assert {top: (tree.get(top), states) for top, states in allowed.items()
            if tree.get(top) not in states} == {}
    assert sum(len(states) > 1 for states in allowed.values()) <= 2 * rounds


# ---- Stops --------------------------------------------------------------------------------------

@pytest.mark.parametrize("how", ["signal", "umount", "linger", "restart"])
def test_a_stop_lands_the_queue(cluster: Cluster, program: Start, how: str) -> None:
    node, = start(cluster, 1, f"{LINGER},stop=linger" if how == "linger" else "")
    key = queue_log(node, program(node))
    if how == "restart":
        restart(node)
    elif how == "umount":
        run("umount", "--force", "--lazy", node.mount)
        assert node.reap() == 0
    else:
        node.stop()
    if how != "restart":
        node.restart()
    assert not said(node, "buffered(?!=)")  # an audit line has "buffered=yes"
    assert node.read(f"{key}/log") == "one,two,"


@pytest.mark.long
def test_a_stop_that_drops_a_queue_fails(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    queue_log(here, program(here))
    there.kill()
    assert here.process
    here.process.terminate()
    assert here.reap(STOP_S) == 1
    assert said(here, r"the stop drops \d+ buffered changes \(\d+ bytes\) of the volume web,"), here.lines


def stop_in_an_outage(here: Node, there: Node) -> None:
    there.kill()
    here.stop(STOP_S)
    assert said(here, r"\d+ buffered changes .* of the volume web .* wait in the keeper"), here.lines


@pytest.mark.long
def test_a_planned_stop_in_an_outage_keeps_the_queue(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2, f"{LINGER},stop=linger,consistency=local")
    here.write("outside", "x")
    writer, lister = program(here), program(here)
    key = queue_log(here, writer)
    writer.do("[mkdir(str(i)) for i in range(512)]")  # so the next file is not in the first batch
    writer.do("late = open('late', O_WRONLY | O_CREAT | O_APPEND); write(late, b'a')")
    writer.do("import threading; other = threading.Thread(target=write, args=(late, b'b'))")
    stop_in_an_outage(here, there)
    resume(here)
    assert here.read("outside") == "x"
    lister.start(f"'{os.path.basename(key)}' in listdir()")
    writer.start("other.start() or (fstat(log).st_size, other.join(), cat('late'))")
    there.restart()
    assert (lister.result(), writer.result()) == (True, (8, None, b"ab"))
    check_log(writer, there, key)


@pytest.mark.long
def test_a_planned_stop_fails_no_call_that_waits_for_the_queue(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2, f"{LINGER},stop=linger,consistency=local")
    writer, reader = program(here), program(here, "setuid(65534)")  # whose first read waits
    key = queue_log(here, writer)
    reader.do(f"fd = open('../{key}/log', O_RDONLY)")
    there.kill()
    writer.put_in_flight(here, "fsync(log)")
    reader.put_in_flight(here, "pread(fd, 4, 4)")
    here.stop(STOP_S)
    resume(here)
    there.restart()
    assert (writer.result(), reader.result()) == (None, b"two,")


@pytest.mark.long
@pytest.mark.parametrize("change", [
    "local", "noexec", pytest.param("consistency=local", marks=pytest.mark.release)])
def test_a_stop_that_counts_as_a_crash_keeps_the_queue(cluster: Cluster, program: Start, change: str) -> None:
    """Either the directory changes, under a kernel that caches names, or an option does."""
    caching = ",consistency=local" if change == "local" else ""
    here, there = start(cluster, 2, f"{LINGER},stop=linger{caching}")
    writer = program(here)
    key = queue_log(here, writer)
    stop_in_an_outage(here, there)
    if change == "local":
        os.utime(f"{here.data}/store.db")
    else:
        here.start_argv[-1:-1] = ["-o", change]
    here.restart()
    assert said(here, "counts as a crash")
    assert said(here, "giving up the lingering mount") == (change == "noexec")
    there.restart()
    eventually("the batch", lambda: is_applied(there, f"{key}/log") and
               there.read(f"{key}/log") == "one,two,")
    if change != "noexec":
        assert writer("getcwd()") == here.path(key)
        check_log(writer, there, key)


@pytest.mark.release
def test_a_stop_fails_if_its_keeper_has_gone_with_the_queue(cluster: Cluster, program: Start) -> None:
    there, here = cluster.add(), cluster.add()
    there.start(options=["-o", LONG])
    with standalone_keeper(here) as keeper:
        here.start(there.address, ["-o", f"{LONG},{LINGER},stop=linger"])
        cluster.wait_whole()
        wait_keeper(here, "standalone")
        make_volume(cluster)
        queue_log(here, program(here))
        there.kill()
        keeper.send_signal(signal.SIGSTOP)  # a keeper that exits would be replaced
        eventually("the keeper's pause", lambda: "\nState:\tT" in proc_text(f"/proc/{keeper.pid}/status"))
        assert here.process
        here.process.terminate()
        assert here.reap(STOP_S) == 1
    assert said(here, "buffered changes are lost"), here.lines


@pytest.mark.release
def test_a_restart_in_an_outage_is_refused(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2)
    writer = program(here)
    key = queue_log(here, writer)
    there.kill()
    refusal = try_restart(here.mount, "-t", str(STOP_S))
    assert refusal.returncode != 0 and "wait for a quorum" in refusal.stderr, refusal
    there.restart()
    check_log(writer, there, key)


# ---- Outages, snapshots and full disks ----------------------------------------------------------

@pytest.mark.long
def test_a_queue_outlasts_the_timeout(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2, "timeout=20")
    writer = program(here)
    key = queue_log(here, writer)
    there.kill()
    assert writer("fsync(log)") == "ETIMEDOUT"
    there.restart()
    eventually("the batch", lambda: is_applied(here, key))
    eventually("a write", lambda: writer("utime(top)") is None)
    check_log(writer, there, key)


@pytest.mark.long
def test_a_read_that_falls_back_omits_no_change_of_its_node(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2, "timeout=20,consistency=fallback")
    here.write("outside", "x")
    writer = program(here)
    writer.do("fd = open('key', O_RDWR | O_CREAT | O_APPEND); write(fd, b'old'); fsync(fd)")

    def is_queued() -> bool:
        writer.do("write(fd, b'+')")
        return bool(writer("fstat(fd).st_size > stat('../.raft/local/web/key').st_size"))
    name = buffer_one(here, writer, "a")
    eventually("a buffered write", is_queued)
    size = writer("fstat(fd).st_size")
    there.kill()
    eventually("a read that falls back",
               lambda: here.read("outside") and here.metric("fallback_reads_total") > 0)
    seen_size, content = writer("fstat(fd).st_size"), writer("pread(fd, 999, 0)")
    is_listed = writer(f"'{name}' in listdir()")
    there.restart()
    eventually("the batch", lambda: writer("fsync(fd)") is None)  # or the last stop would fail
    assert (seen_size, content) == (size, "ETIMEDOUT")
    assert is_listed in (True, "ETIMEDOUT")
    assert writer("len(pread(fd, 999, 0))") == size


@pytest.mark.long
def test_a_read_that_falls_back_waits_for_no_other_node(cluster: Cluster, program: Start) -> None:
    here, there = start(cluster, 2, "timeout=20,consistency=fallback")
    writer = program(here)
    writer.do("fd = open('key', O_RDWR | O_CREAT); write(fd, b'old'); fsync(fd)")
    name = buffer_one(here, writer, "a")
    with paused(here):
        eventually("a read that falls back",
                   lambda: os.listdir(there.mount) and there.metric("fallback_reads_total") > 0)
        assert there.read("web/key") == "old"
    eventually("the batch", lambda: writer("fsync(fd)") is None)
    eventually("the directory", lambda: os.path.isdir(there.path(f"web/{name}")))


@pytest.mark.long
def test_a_queue_outlasts_a_snapshot_on_its_holder(cluster: Cluster, program: Start) -> None:
    cluster.start(3, [*OFTEN, "-o", f"{LONG},consistency=local"])
    here, _, leader = make_volume(cluster)
    writer = program(here)
    key = queue_log(here, writer)
    reached = pause_for_snapshot(here, leader)
    while first_index(leader) <= reached + 1:  # a snapshot that is ordered would recall the delegation
        put_many(leader, 40)
        leader.write("after", "x" * 500000)
    here.resume()
    here.hear("is installed")
    assert not is_applied(here, key)
    assert writer("stat('log').st_size") == 8
    check_log(writer, leader, key)


def is_refused(node: Node) -> bool:
    try:
        node.write("outside", "x" * MIB)
    except OSError as e:
        assert e.errno == errno.ENOSPC
        return True
    return False


@pytest.mark.long
@pytest.mark.parametrize("count", [1, pytest.param(3, marks=pytest.mark.release)])
def test_a_queue_lands_on_full_disks_and_deletes_go_on(cluster: Cluster, program: Start, count: int) -> None:
    """The disks are full to their last byte, with 3 MiB in the queue."""
    with small_disks(cluster, [cluster.add() for _ in range(count)], 256) as disks:
        cluster.start_all(["-o", LONG])
        node, *_ = make_volume(cluster)
        for i in range(100):
            node.write(f"old{i}", "x" * 4096)
        writer = program(node)
        key = queue_log(node, writer, 3 * MIB // 8)
        with stalled(node):
            for disk in disks:
                disk.fill_whole()
            eventually("full disks", lambda: is_refused(node))
            assert not is_applied(node, key)
        assert writer("fsync(log)") is None
        eventually("ENOSPC", lambda: writer("write(log, bytes(1 << 18))") == "ENOSPC")
        assert writer("fsync(log)") is None
        assert cluster.nodes[-1].read(f"{key}/log").rstrip("\0") == "".join(
            word * (3 * MIB // 8) for word in ("one,", "two,"))
        for i in range(100):
            os.unlink(node.path(f"old{i}"))
        writer.do("close(log); unlink('log')")
        for disk in disks:
            disk.make_room()
        eventually("room", lambda: not is_refused(node))


@pytest.mark.long
@pytest.mark.parametrize("step, size", [(MIB // 2, MIB // 2), (CHUNK_BYTES, 1)], ids=["dense", "scattered"])
def test_keep_free_holds(cluster: Cluster, program: Start, step: int, size: int) -> None:
    """The last byte of a chunk takes little room in the queue, and a whole chunk on the disk."""
    with small_disks(cluster, [cluster.add()], 320) as (disk,):
        cluster.start_all(["-o", f"{LONG},keep_free=160M"])
        node, = make_volume(cluster)
        writer = program(node)
        writer.do("file = open('file', O_WRONLY | O_CREAT)")
        end = 0
        while (result := writer(f"pwrite(file, b'x' * {size}, {end + step - size})")) == size:
            end += step
        assert (result, writer("fsync(file)")) == ("ENOSPC", None)
        assert writer("fstat(file).st_size") == end > 0
        # The log grows by whole segments, and the WAL is freed only once the limit is reached.
        eventually("the space that is kept free", lambda: shutil.disk_usage(disk.path).free > 128 * MIB)
