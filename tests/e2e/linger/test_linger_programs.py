# SPDX-License-Identifier: MIT
"""-o linger: what programs see when their daemon is killed, and the next one takes the mount over."""
import contextlib
import glob
import os
import pathlib
import signal
import struct
import subprocess

import pytest

from client_cluster import ClientCluster
from cluster import PATIENCE_S, PLAIN
from costs import system_calls, threads
from dirty_pages import allow_dirty_pages
from faults import delayed_calls
from inotify import children, wait_applied
from lingering import LINGER, crash, drain_requests, take_over, wait_keeper
from locking import holder, opened, wait_free
from restarts import bind_mount, proc_text, restart
from syscall_abi import POLL
from threads import held_exit, stopped_thread
from waiting import eventually
from watchdog import fusectl

PATIENT = f"timeout={PATIENCE_S}"


def readlink(path):
    with contextlib.suppress(FileNotFoundError):
        return os.readlink(path)
    return ""


def ledger_start(node, size):
    (ledger,) = (fd for fd in glob.glob(f"/proc/{node.process.pid}/fd/*") if "raftfs-ledger" in readlink(fd))
    with open(ledger, "rb") as f:
        return f.read(size)


def sh(node, script):
    r = node.shell(f"set -e; {script}")
    assert r.returncode == 0, r


@pytest.mark.on_clients
@pytest.mark.old_kernel
def test_directories_files_and_mappings_go_on(cluster, start_pair, program, top):
    node, other = start_pair(needed=False)
    sh(other, "mkdir app app/inner; printf one >app/conf; printf 0123456789 >app/mapped")
    p = program(node.path("app"), "conf = open('conf', O_RDONLY)")
    p.do("log = open('log', O_WRONLY | O_CREAT | O_APPEND); write(log, b'before ')")
    p.do("pages = mmap.mmap(open('mapped', O_RDWR), 0); pages[:1] = b'a'; pages.flush()")
    p.do("listing = scandir('.'); first = next(listing).name")
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", node.path("app/inner")], check=True)
    with bind_mount(node.path("app"), f"{top}/bound") as bound:
        node.kill()
        sh(other, "printf two >app/conf; printf b | dd of=app/mapped bs=1 seek=1 conv=notrunc")
        p.block("write(log, b'after')")
        take_over(node)
        assert p.result() == 5 and other.read("app/log") == "before after"
        assert p("cat('conf'), read(conf, 10), getcwd()") == (b"two", b"two", node.path("app"))
        assert p("sorted([first, *(e.name for e in listing)])") == ["conf", "inner", "log", "mapped"]
        eventually("the mapping's refresh", lambda: p("pages[:3]") == b"ab2")
        p.do("pages[2:3] = b'c'; pages.flush()")
        assert other.read("app/mapped") == "abc3456789"
        assert sorted(os.listdir(bound)) == ["conf", "inner", "log", "mapped"]
    subprocess.run(["umount", node.path("app/inner")], check=True)


@pytest.mark.on_clients
def test_a_read_in_flight_is_repeated_and_a_change_times_out(cluster, start_pair, program):
    node, other = start_pair(PATIENT if isinstance(cluster, ClientCluster) else f"{PATIENT},lease=off")
    sh(node, "printf a >log; printf value >key")
    writer = program(node.mount, "log = open('log', O_WRONLY | O_APPEND)")
    reader = program(node.mount)
    other.member.pause()
    writer.put_in_flight(node, "write(log, b'b')")
    reader.put_in_flight(node, "cat('key')")
    node.kill()
    other.member.resume()
    take_over(node)
    assert (writer.result(), reader.result()) == ("ETIMEDOUT", b"value")
    assert writer("write(log, b'c')") == 1 and other.read("log") in ("ac", "abc")


@pytest.mark.long
@pytest.mark.parametrize("flags, is_stale, error", [("O_RDONLY", False, "ESTALE"), ("O_RDWR", True, "ESTALE"),
                                                    ("O_RDWR", False, "ETIMEDOUT")])
def test_a_close_in_flight_times_out_only_if_it_may_have_committed(lone, program, flags, is_stale, error):
    sh(lone, "printf value >key")
    p = program(lone.mount, f"fd = open('key', {flags}); unlink('key')")
    if is_stale:
        drain_requests(lone)  # the ledger learns of the removal after its reply
        crash(lone)
        wait_keeper(lone, "own")
    drain_requests(lone)
    with delayed_calls(lone, "writev", PATIENCE_S, ["/dev/fuse"], "loop") as is_replying:
        p.block("close(fd)")
        eventually("the reply", is_replying)
        lone.process.kill()  # it exits once strace has let go
    lone.reap()
    take_over(lone)
    assert p.result() == error


def allow_one_background_request(node):
    connection = os.minor(os.stat(node.mount).st_dev)
    with fusectl() as path, open(f"{path}/{connection}/max_background", "w") as f:
        f.write("1")


def die_before_the_first_request(node):
    """That daemon takes the mount over, and fails what was in flight."""
    argv = node.start_argv
    node.start_argv = ["strace", "-fDD", "-o", "/dev/null", "-e", "trace=readv", "-e",
                       "inject=readv:error=EAGAIN:signal=KILL", *argv]
    node.respawn()
    node.hear("took over the lingering mount")
    node.reap()
    node.start_argv = argv


@pytest.mark.long
@pytest.mark.parametrize("how", ["one part", "two parts", "three kills"])
def test_the_kernel_truncates_nothing_after_an_asynchronous_write_in_flight(start_pair, program, how):
    """After a failed write it would cut the file to the size that it has cached."""
    node, other = start_pair()
    node.write("log", "a")
    writer = program(node.mount, "from async_io import aio; aio(); fd = open('log', O_WRONLY | O_DIRECT)")
    if how == "two parts":  # the second stays in the kernel, and the next daemon serves it
        allow_one_background_request(node)
    sh(other, "printf bcd >>log")
    wait_applied(node, other)
    drain_requests(node)  # the first part would wait in the same place for the RELEASE of .status
    other.pause()
    writer.start(f"aio().write(fd, b'e' * {(1 << 20) + 1 if how == 'two parts' else 1}, 4)")
    wait = "fuse_get_req" if how == "two parts" else "fuse_direct_IO"
    eventually("the write", lambda: wait in proc_text(f"/proc/{writer.process.pid}/wchan"))
    node.status()
    node.kill()
    other.resume()
    for _ in range(2 if how == "three kills" else 0):
        die_before_the_first_request(node)
    take_over(node)
    assert writer.result() == "ETIMEDOUT"
    assert other.read("log")[:5] in ("abcd", "abcde", "abcd\0")


@pytest.mark.long
def test_a_failed_write_casts_no_doubt_on_other_files(start_pair, program):
    """Without /proc/PID/syscall, a truncation in doubt is refused."""
    node, _ = start_pair()
    sh(node, "printf abcd >sound; touch failed")
    p = program(node.mount, "failed, sound = (open(f, O_WRONLY) for f in ('failed', 'sound'))")
    assert p("pwrite(failed, b'x', 1 << 62)") == "EFBIG"
    node.kill()
    node.start_argv = ["setpriv", "--bounding-set", "-sys_ptrace", *node.start_argv]
    take_over(node)
    assert p("ftruncate(sound, 2)") is None and node.read("sound") == "ab"


@pytest.mark.long
@pytest.mark.common_paths
def test_the_ledger_costs_no_system_call_and_does_not_grow(cluster):
    def calls(options):
        node = cluster.add()
        node.program = PLAIN
        node.start(options=options)
        node.wait_level()
        with opened(node.path("key")) as fd:  # which sends the replies to reads through threads
            os.write(fd, b"value")
            counts = system_calls(node, lambda: [os.pread(fd, 9, 0) for _ in range(200)], 3)
            for i in range(200):
                assert node.read("key") == "value" and not os.path.exists(node.path(f"missing{i}"))
        return node, min(counts)
    _, without = calls([])
    node, with_ledger = calls(["-o", LINGER])
    assert with_ledger <= without + 20 and without >= 200
    _, requests, handles = struct.unpack("3Q", ledger_start(node, 24))  # the most entries that it has used
    assert requests < 100 and handles < 100


@pytest.mark.long
def test_a_request_is_not_repeated_twice_and_stays_interruptible(start_pair, program):
    """It might be what kills each daemon."""
    node, other = start_pair()
    other.write("lock", "")
    with holder(other.path("lock")):
        waiters = [program(node.mount, "fd = open('lock', O_RDWR)") for _ in range(2)]
        for waiter in waiters:
            waiter.put_in_flight(node, "fcntl.flock(fd, fcntl.LOCK_EX)")
        node.kill()
        waiters[0].process.kill()
        take_over(node)
        node.hear("2 are repeated and 0 have failed")
        waiters[0].process.wait(PATIENCE_S)
        assert waiters[1].waits()
        crash(node)
        assert waiters[1].result() == "ETIMEDOUT"
    assert waiters[1]("fcntl.flock(fd, fcntl.LOCK_EX)") is None


@pytest.mark.on_clients
def test_a_lock_ends_and_its_holder_is_fenced(cluster, start_pair, program):
    node, other = start_pair()
    sh(node, "touch lock removed data")
    holders = [program(node.mount, f"fd = open('{name}', O_RDWR); fcntl.flock(fd, fcntl.LOCK_EX)")
               for name in ("lock", "removed")]
    os.unlink(node.path("removed"))  # the ledger has that only after the reply, so further commits follow
    former = program(node.mount, "fd = open('data', O_RDWR); fcntl.lockf(fd, fcntl.LOCK_EX); "
                     "fcntl.lockf(fd, fcntl.LOCK_UN)")
    for again in crash, restart, crash:
        again(node)
        assert [p("write(fd, b'late')") for p in holders] == ["EIO", "ESTALE"]
        assert [p("mkdir('late')") for p in holders] == ["EIO", "EIO"]
        assert former("pwrite(fd, b'mine', 0)") == 4
    with opened(other.path("lock")) as fd:
        wait_free(fd)
    for i, p in enumerate(holders):
        p("close(fd)")
        eventually("the end of the fence", lambda: p(f"mkdir('free{i}')") is None)


@pytest.mark.on_clients
def test_what_only_the_dead_daemon_knew_is_stale(cluster, lone, program):
    sh(lone, "printf old >truncated; printf old >removed")
    p = program(lone.mount, "removed = open('removed', O_RDWR); unlink('removed'); write(removed, b'new')")
    poller = program(lone.mount, "poll = select.poll()")
    poller.do("poll.register(open('.raft/events', O_RDONLY), select.POLLIN)")
    poller.start("poll.poll()[0][1] & select.POLLERR")
    eventually("the poll", lambda: "poll" in proc_text(f"/proc/{poller.process.pid}/wchan"))
    p.do("status = open('.status', O_RDONLY); txn = open('.raft/txn', O_RDWR)")
    p.do("truncated = open('truncated', O_WRONLY | O_TRUNC)")
    crash(lone)
    assert poller.result()
    for _ in range(2):
        for call in ("write(truncated, b'x')", "ftruncate(truncated, 1)", "fsync(truncated)",
                     "pread(removed, 9, 0)", "fcntl.flock(removed, fcntl.LOCK_EX)",
                     "copy_file_range(open('truncated', O_RDONLY), removed, 1)",
                     "read(status, 9)", "lseek(status, 0, SEEK_END)", "write(txn, b'commit')"):
            assert p(call) == "ESTALE", call
        restart(lone)
    assert [p(f"close({fd})") for fd in ("truncated", "status", "txn")] == ["ESTALE", None, None]
    assert lone.read("truncated") == "old"


@pytest.mark.long
@pytest.mark.on_clients
def test_a_rewrite_fails_rather_than_mix_with_another(cluster, start_pair, program):
    node, other = start_pair()
    sh(node, "touch cut ended")
    p = program(node.mount, "cut, ended = (open(f, O_WRONLY | O_TRUNC) for f in ('cut', 'ended'))")
    p.do("write(ended, b'aaaa'); fsync(ended); write(cut, b'aaaa')")
    crash(node)
    other.write("cut", "bbbbbbbb")
    assert [p("write(cut, b'aaaa')"), p("close(cut)"), p("write(ended, b'aaaa')")] == ["ESTALE", "ESTALE", 4]
    assert (other.read("cut"), other.read("ended")) == ("bbbbbbbb", "aaaaaaaa")


def test_a_rewrite_that_has_not_begun_to_write_stays_one(lone, program):
    """Its first write takes the turn, and keeps what others have written since its truncation."""
    sh(lone, "printf old >key")
    p = program(lone.mount, "fd = open('key', O_RDWR | O_TRUNC)")
    os.getxattr(lone.path(".status"), "trusted.raftfs.idle")
    sh(lone, "cat key; printf 0123 >>key")
    crash(lone)
    assert p("write(fd, b'ab')") == 2
    reader = program(lone.mount)
    reader.put_in_flight(lone, "cat('key')")
    p.do("write(fd, b'c'); close(fd)")
    assert reader.result() == b"abc3"


def test_a_reader_gets_one_version(start_pair, program):
    node, other = start_pair()
    sh(other, "for f in same changed removed; do printf aaaaaaaa >$f; done")
    p = program(node.mount, "fds = [open(f, O_RDONLY) for f in ('same', 'changed', 'removed')]")
    p.do("same, changed, removed = fds; [read(fd, 4) for fd in fds]")
    sh(other, "printf bbbbbbbbbbbb >changed")
    wait_applied(node, other)
    crash(node)
    os.unlink(other.path("removed"))
    wait_applied(node, other)
    assert [p(f"read({fd}, 99)") for fd in ("same", "changed", "removed")] == [b"aaaa", "ESTALE", b"aaaa"]
    assert [p("read(changed, 99)"), p("pread(changed, 99, 2)")] == ["ESTALE", "ESTALE"]
    assert p("pread(changed, 99, 0)") == b"b" * 12


@pytest.mark.long
def test_a_descriptor_reads_nothing_older_than_its_own_write(start_pair, program):
    """The store commits late, and without a quorum the next daemon cannot apply the rest."""
    node, other = start_pair("timeout=1")
    other.write("key", "old")
    p = program(node.mount)
    eventually("the open", lambda: p("fd = open('key', O_RDWR)") is None)
    eventually("the write", lambda: p("pwrite(fd, b'new', 0)") == 3)
    node.kill()
    other.pause()
    take_over(node)
    assert p("pread(fd, 9, 0)") in ("ESTALE", b"new")
    other.resume()
    eventually("the read", lambda: p("pread(fd, 9, 0)") != "ESTALE")
    assert p("pread(fd, 9, 0)") == b"new"


@pytest.mark.long
def test_cached_names_follow_what_changed_meanwhile(fleet, program):
    """With consistency=local the kernel keeps them for a day."""
    fleet.start(1)
    member, long = fleet.nodes[0], "n" * 200
    key = fleet.volume("v")
    sh(member, f"cd v; mkdir dir; echo 1 | tee moved replaced grown {long} dir/key")
    client = fleet.client(key, options=["-o", f"linger={PATIENCE_S}"])
    p = program(client.path("dir"), f"[cat(f'../{{f}}') + bytes(stat(f'../{{f}}').st_size) "
                f"for f in ('moved', 'replaced', 'grown', '{long}')]")
    client.kill()
    sh(member, f"cd v; mv moved there; mv {long} short; echo 2 >new; mv new replaced; echo 2 >>grown")
    member.stop()  # so that the client needs a copy, which lists no changes
    member.restart()
    take_over(client)
    calls = [*(f"stat('../{name}').st_size" for name in ("moved", long, "grown")), "cat('../replaced')"]
    eventually("the changes", lambda: [p(call) for call in calls] == ["ENOENT", "ENOENT", 4, b"2\n"])
    assert p("getcwd(), cat('key')") == (client.path("dir"), b"1\n")


@pytest.mark.on_clients
@pytest.mark.long
def test_watchers_learn_of_what_changed_meanwhile(cluster, start_pair, program):
    node, other = start_pair(needed=False)
    sh(other, "mkdir dir; touch dir/changed dir/removed")
    p = program(node.mount, "from inotify import Watcher; w = Watcher('dir')")
    sh(other, "touch dir/first")
    p.do("w.wait(('create', 'first'))")
    node.kill()
    sh(other, "rm dir/removed; echo >>dir/changed")
    take_over(node)
    p.do("w.wait(('delete', 'removed'), ('modify', 'changed'))")


@pytest.mark.long
def test_the_replayer_of_a_dead_daemon_changes_nothing(start_pair, program):
    node, other = start_pair()
    sh(other, "mkdir dir; touch dir/key")
    p = program(node.mount, "from inotify import Watcher; w = Watcher('dir')")
    sh(other, "touch dir/first")
    p.do("w.wait(('create', 'first'))")
    (replayer,) = children(node.process.pid)
    os.kill(replayer, signal.SIGSTOP)
    sh(other, "rm dir/key; printf new >dir/key")
    wait_applied(node, other)
    crash(node)
    eventually("its end", lambda: "State:\tT" not in proc_text(f"/proc/{replayer}/status"))
    p.do("w.wait(('modify', 'key'))")
    assert other.read("dir/key") == "new"


@pytest.mark.long
def test_a_directory_of_a_snapshot_stays_that_snapshot(lone, program):
    def take(value):
        lone.write("key", value)
        lone.write(".raft/snapshot", "\n")
        return max(os.listdir(lone.path(".raft/snapshots")))
    readers = {value: program(lone.path(f".raft/snapshots/{take(value)}"), "fd = open('key', O_RDONLY)")
               for value in ("first", "second", "third")}
    for _ in range(2):
        crash(lone)
        assert readers["first"]("cat('key')") in ("ESTALE", "ENOENT")
        assert readers["first"]("read(fd, 9)") == "ESTALE"
        for value in "second", "third":
            assert readers[value]("cat('key'), pread(fd, 9, 0)") == (value.encode(),) * 2


@pytest.mark.long
@pytest.mark.old_kernel
def test_a_daemon_that_cannot_exit_is_freed(start_pair, program):
    """Its notifier waits, unkillably, for the writeback of a page, which has no quorum."""
    node, other = start_pair()
    allow_dirty_pages(node)
    sh(node, "printf 0123 >mapped; touch lock")
    mapper = program(node.mount, "pages = mmap.mmap(open('mapped', O_RDWR), 0); pages[0]")
    waiter = program(node.mount, "fd = open('lock', O_RDWR)")
    with stopped_thread(node, "notifier"):
        sh(other, "printf b | dd of=mapped bs=1 seek=1 conv=notrunc")
        wait_applied(node, other)
        other.pause()
        waiter.put_in_flight(node, "fcntl.flock(fd, fcntl.LOCK_EX)")
        mapper.do("pages[:1] = b'a'")  # last, since the kernel writes it back in time
        stored = mapper("pages[:]")
    (notifier,) = threads(node, "notifier")
    eventually("the notifier's wait", lambda: "State:\tD" in proc_text(f"{notifier}/status"))
    # If the daemon has not read it, the next one may serve it, and then nothing has failed.
    eventually("the WRITE", lambda: stored in ledger_start(node, 1 << 17))
    node.kill()
    assert waiter.waits()
    other.resume()
    take_over(node)
    program(node.mount, "cat('mapped'); fd = open('mapped', O_RDWR); fsync(fd); close(fd)")  # a stranger
    assert waiter.result() is None and mapper("pages.flush()") in ("ETIMEDOUT", "EIO")
    eventually("the refresh", lambda: mapper("pages[:]") == other.read("mapped").encode())


@pytest.mark.long
@pytest.mark.common_paths  # the loop must apply the rename itself
def test_a_rename_that_the_keeper_fails_leaves_no_name_cached(start_pair, program):
    """The daemon is killed as it is about to reply, and its notifier waits for a page being read."""
    node, other = start_pair(f"consistency=local,{PATIENT}")
    # A push of the size leaves an empty last page, which readahead skips (src/fuse/pages/size_push.h).
    sh(other, "truncate -s 128K mapped; echo 1 >old")
    wait_applied(node, other)
    mapper = program(node.mount, "pages = mmap.mmap(open('mapped', O_RDONLY), 4, mmap.MAP_PRIVATE)")
    p = program(node.mount, "stat('old')")
    (notifier,), (loop,) = threads(node, "notifier"), threads(node, "loop")
    argv = ["strace", "-P", "/dev/fuse", "-e", "trace=writev", "-e",
            f"inject=writev:error=EAGAIN:delay_enter={10 * PATIENCE_S}s:when=2", f"-p{loop.name}"]
    with contextlib.ExitStack() as stack:
        with stopped_thread(node, "notifier"):
            sh(other, "printf b | dd of=mapped bs=1 seek=1 conv=notrunc")
            wait_applied(node, other)
            other.pause()
            p.start("rename('old', 'brand-new')")
            eventually("the RENAME", lambda: b"old\0brand-new\0" in ledger_start(node, 1 << 17))
            strace = stack.enter_context(subprocess.Popen(argv, stderr=subprocess.PIPE))
            stack.callback(strace.kill)
            assert b"attached" in strace.stderr.readline()
            other.resume()
            strace.stderr.readline()  # a notification precedes the reply
            assert rb'[{iov_base="\20\0\0\0\0\0\0\0' in strace.stderr.read(50)  # 16 bytes, and no error
            mapper.do("pages.madvise(mmap.MADV_WILLNEED)")
        eventually("the notifier's wait", lambda: "State:\tD" in proc_text(f"{notifier}/status"))
        wal = pathlib.Path(node.data, "store.db-wal")  # so that the next daemon does not apply it again
        eventually("the store's commit", lambda: b"brand-new" in wal.read_bytes())
        with held_exit(node, "notifier"):  # on some kernels a kill ends its wait
            node.process.kill()
            stack.close()
            assert p.result() == "ETIMEDOUT"
    node.reap()
    take_over(node)
    eventually("the old name's end", lambda: p("stat('old').st_size") == "ENOENT")
    assert p("cat('brand-new')") == b"1\n"


@pytest.mark.long
@pytest.mark.repeats("sendmsg")
@pytest.mark.parametrize("call", ["sendmsg", "recvmsg", "write", "socketpair", POLL, "writev"])
def test_a_kill_at_each_step_of_the_takeover(lone, program, call):
    """Before each such system call of the main thread, until the daemon serves."""
    lone.program, survivor = PLAIN, lone.start_argv
    sh(lone, "touch log lock; printf 0123456789 >key")
    p = program(lone.mount, "log = open('log', O_WRONLY | O_APPEND); key = open('key', O_RDONLY)")
    locker = program(lone.mount, "fd = open('lock', O_RDWR); fcntl.flock(fd, fcntl.LOCK_EX)")
    for step in range(1, 100):
        owner, waiter = (program(lone.mount, f"fd = open('lock{step}', O_RDWR | O_CREAT)") for _ in range(2))
        owner.do("fcntl.flock(fd, fcntl.LOCK_EX)")
        waiter.put_in_flight(lone, "fcntl.flock(fd, fcntl.LOCK_EX)")
        assert p("pread(key, 5, 0)") == b"01234"
        lone.kill()
        p.block("write(log, b'x')")
        lone.start_argv = ["strace", "-DD", "-o", "/dev/null", "-e", f"trace={call}", "-e",
                           f"inject={call}:signal=KILL:when={step}", *lone.argv(options=survivor[-3:-1])]
        lone.respawn()
        has_served = lone.hear_either("serves", "(end of output)")
        lone.kill()
        lone.start_argv = survivor
        take_over(lone)
        assert p.result() in (1, "ETIMEDOUT") and waiter.result() in (None, "ETIMEDOUT", "EIO")
        assert p("write(log, b'%d ')" % step) and p("pread(key, 9, 5)") == b"56789"
        assert locker("write(fd, b'late')") == owner("write(fd, b'late')") == "EIO"
        assert lone.read("log").replace("x", "").split() == [str(i + 1) for i in range(step)]
        assert "xx" not in lone.read("log")
        if has_served:
            break
    assert has_served and (step > 1 or call == "writev")
    wait_keeper(lone, "own")
