# SPDX-License-Identifier: MIT
"""The kernel discards attributes while a file is being changed, and checks permissions by old ones."""
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import pathlib
import shutil
import struct
import subprocess
import sys
import time

import pytest

import async_io
import costs
from cached_cluster import CachedCluster
from cluster import RAFTFS, run, until_done
from lingering import LINGER, crash
from locking import opened
from restarts import install, restart
from surroundings import KERNEL
from waiting import eventually
from watchdog import connections, fusectl

USER, GROUP = 65534, 4242
PIDFD_GETFD, NOTIFY_INVAL_INODE = 438, 2
SETTLED_S = 1.1  # doubts and revocations last for a second (src/fuse/cache/)

CALLER = """
import errno, os, subprocess, sys
def opens(flags, path="dir/f"):
    os.close(os.open(path, flags))
def link():
    os.link("dir/f", "public/link")
    os.unlink("public/link")
for line in sys.stdin:
    try:
        print(eval(line) or "ok", flush=True)
    except OSError as e:
        print(errno.errorcode[e.errno], flush=True)
"""

# The kernel takes no attributes while a copy extends the file.
COPIER = """
import os
source, target, at = os.open("source", os.O_RDONLY), os.open("dir/f", os.O_WRONLY), 1
print(flush=True)
while True:
    at += os.copy_file_range(source, target, 1, 0, at)
"""


@contextlib.contextmanager
def python(node, script, *prefix):
    with subprocess.Popen([*prefix, sys.executable, "-c", script], cwd=node.mount, text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def user(node, groups=(), uid=USER, *options):
    """Gives a function that evaluates an expression as that user: its value, "ok" or an errno."""
    ids = f"--reuid={uid}", f"--regid={uid}", *options
    member = f"--groups={','.join(map(str, groups))}" if groups else "--clear-groups"
    with python(node, CALLER, "setpriv", *ids, member) as process:
        def call(expression, meanwhile=lambda: None):
            print(expression, file=process.stdin, flush=True)
            meanwhile()
            return process.stdout.readline().strip()
        yield call


@contextlib.contextmanager
def copying(node):
    os.truncate(node.path("dir/f"), 1)
    with python(node, COPIER) as process:
        assert process.stdout.readline() == "\n"
        yield


def invalidate(node, ino):
    """As the daemon does after any change of that inode, and through its descriptor."""
    fds = pathlib.Path(f"/proc/{node.process.pid}/fd")
    number = next(int(fd.name) for fd in fds.iterdir() if os.path.realpath(fd) == "/dev/fuse")
    with open(os.pidfd_open(node.process.pid), "rb") as daemon:
        fuse = ctypes.CDLL(None).syscall(PIDFD_GETFD, daemon.fileno(), number, 0)
    os.write(fuse, struct.pack("IiQQqq", 40, NOTIFY_INVAL_INODE, 0, ino, -1, 0))
    os.close(fuse)


def call_with_first_answer_voided(cluster, node, ino, call, expression):
    def void():
        eventually("a request", lambda: int(waiting.read_text()))
        invalidate(node, ino)
        node.resume()

    with fusectl() as top:
        waiting = pathlib.Path(top, connections(cluster)[node.mount], "waiting")
        eventually("the releases", lambda: not int(waiting.read_text()))
        node.pause()
        return call(expression, void)


def start(cluster, consistency="linearizable", prepare=lambda node: None):
    """Two nodes: one for the changes, and one for the users."""
    there, here = cluster.add(), cluster.add()
    here.own_options = ["-o", f"consistency={consistency}"]
    prepare(here)
    cluster.start_all()
    there.wait_level()
    os.chmod(cluster.top, 0o755)
    there.shell("mkdir dir; mkdir -m 777 public; echo > source; echo > dir/f; setfattr -n user.a dir/f")
    cluster.wait_equal()
    return there, here


def change(there, here, script):
    """Returns once it applies here too, even with consistency=local."""
    there.shell(f"set -e; cd dir; {script}").check_returncode()
    if here.status()["consistency"] == "local":  # whose reads recall no buffered change
        there.shell("sync .").check_returncode()
    index = int(there.status()["applied_index"])
    here.wait("the change", lambda status: int(status["applied_index"]) >= index)


def grant(there, here, script):
    """
    Returns once the kernel here has the new permissions too. A late invalidation would void the
    answer that brings them, and chmod(2) checks the cached owner without asking.
    """
    change(there, here, script)
    until_done(lambda: os.getxattr(here.path(".status"), "trusted.raftfs.current"))
    os.stat(here.path("dir/f"))


# What grants it, what revokes it, the call and its error.
REVOCATIONS = [
    ("chmod 644 f", "chmod 600 f", "opens(os.O_RDONLY)", "EACCES"),
    ("chmod 666 f", "chmod 644 f", "opens(os.O_WRONLY)", "EACCES"),
    ("chmod 666 f", "chmod 644 f", "opens(os.O_RDONLY | os.O_TRUNC)", "EACCES"),
    ("chmod 666 f", "chmod 644 f", "os.truncate('dir/f', 1)", "EACCES"),
    ("chmod 666 f", "chmod 644 f", "os.utime('dir/f')", "EACCES"),
    ("chmod 666 f", "chmod 644 f", "os.setxattr('dir/f', 'user.a', b'')", "EACCES"),
    ("chmod 644 f", "chmod 600 f", "os.getxattr('dir/f', 'user.a')", "EACCES"),
    (f"chmod 600 f; chown {USER} f", "chown 0 f", "opens(os.O_RDONLY)", "EACCES"),
    (f"chmod 600 f; chown {USER} f", "chown 0 f", "os.chmod('dir/f', 0o644)", "EPERM"),
    (f"chmod 640 f; chgrp {GROUP} f", "chgrp 0 f", "opens(os.O_RDONLY)", "EACCES"),
    (f"chmod 600 f; setfacl -m u:{USER}:r f", "setfacl -b f", "opens(os.O_RDONLY)", "EACCES"),
    ("setfacl -b f; chmod 604 f", f"setfacl -m u:{USER}:-,g::r f", "opens(os.O_RDONLY)", "EACCES"),
]


@pytest.mark.on_clients
@pytest.mark.parametrize("consistency", ["linearizable", "local",
                                         pytest.param("fallback", marks=pytest.mark.release)])
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_revoked_access_is_refused_beside_a_copy(cluster, consistency):
    there, here = start(cluster, consistency)
    with user(here, [GROUP]) as call:
        for grants, revokes, expression, error in REVOCATIONS:
            grant(there, here, grants)
            assert call(expression) == "ok", (grants, expression)
            with copying(here):
                change(there, here, revokes)
                assert [call(expression) for _ in range(3)] == [error] * 3, (revokes, expression)


@pytest.mark.long
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_a_protected_file_is_not_linked(cluster):
    there, here = start(cluster)
    is_protected = pathlib.Path("/proc/sys/fs/protected_hardlinks").read_text() == "1\n"
    with user(here) as call:
        for _ in range(3):
            change(there, here, "chmod 666 f")
            assert call("link()") == "ok"
            with copying(here):
                change(there, here, "chmod 644 f")
                assert call("link()") == ("EPERM" if is_protected else "ok")


@pytest.mark.long
@pytest.mark.real_deadlines
def test_the_doubt_lasts_as_long_as_the_copy_and_through_a_restart(cluster):
    there, here = start(cluster)
    with user(here) as call:
        assert call("opens(os.O_RDONLY)") == "ok"
        with copying(here):
            change(there, here, "chmod 600 f")
            for _ in range(2):
                end = time.monotonic() + SETTLED_S
                while time.monotonic() < end:
                    assert call("opens(os.O_RDONLY)") == "EACCES"
                restart(here)
            assert call("opens(os.O_RDONLY)") == "EACCES"
        change(there, here, "chmod 604 f")
        assert call("opens(os.O_RDONLY)") == "ok"


def hide_callers(cluster, node):
    node.program = f"{cluster.top}/in-namespace"
    install(node.program, script=f'exec unshare --pid --fork --kill-child {RAFTFS} "$@"')


@pytest.fixture
def unseen(cluster):
    """As start(), and the second node sees no caller."""
    there, here = start(cluster, prepare=lambda node: hide_callers(cluster, node))
    yield there, here
    here.kill()  # unshare passes no other signal on


def confine(cluster, node):
    """Like an ordinary user's daemon, it can neither inspect other users nor enter their directories."""
    node.program = f"{cluster.top}/confined"
    node.own_options += ["-o", LINGER]
    without = "-sys_ptrace,-dac_override,-dac_read_search"
    install(node.program, script=f'exec setpriv --bounding-set={without} --inh-caps={without} {RAFTFS} "$@"')


def hold_as_owner(there, here, call):
    """The user's `fd` is open on its own file, in a group that it is not in."""
    grant(there, here, f"chown {USER}:0 f; chmod 755 f")
    assert call("globals().update(fd=os.open('dir/f', os.O_RDONLY))") == "ok"


def mode_of(node):
    return os.stat(node.path("dir/f")).st_mode & 0o7777


def test_chmod_keeps_the_set_group_id_bit_by_the_group_that_the_file_has_now(cluster):
    there, here = start(cluster)
    with user(here, [GROUP]) as call:
        for group, mode, result in [(GROUP, 0o2750, 0o2750), (GROUP, 0o750, 0o750),
                                    (GROUP + 1, 0o2750, 0o750)]:
            hold_as_owner(there, here, call)
            os.chown(there.path("dir/f"), -1, group)
            assert call(f"os.fchmod(fd, {mode})") == "ok"
            assert mode_of(there) == result


def test_it_does_so_after_a_crash_too(cluster):
    there, here = start(cluster, prepare=lambda node: node.own_options.extend(["-o", LINGER]))
    with user(here, [GROUP]) as call:
        hold_as_owner(there, here, call)
        change(there, here, f"chgrp {GROUP} f")
        crash(here)
        cluster.wait_whole()
        assert (call("os.fchmod(fd, 0o2750)"), mode_of(there)) == ("ok", 0o2750)


def test_chmod_by_a_caller_that_cannot_be_seen_never_drops_the_set_group_id_bit(unseen):
    there, here = unseen
    with user(here, [GROUP]) as call:
        for expression, refusals in ("os.fchmod(fd, 0o2750)", 1), ("os.chmod('dir/f', 0o2750)", 0):
            for discards in True, True, False:
                hold_as_owner(there, here, call)
                with copying(here) if discards else contextlib.nullcontext():
                    change(there, here, f"chgrp {GROUP} f")
                    assert not discards or call("os.fstat(fd).st_gid") == str(GROUP)
                results = [(call(expression), mode_of(there)) for _ in range(1 + refusals)]
                assert set(results[:-1]) <= {("ESTALE", 0o755), ("ok", 0o2750)}
                assert results[-1] == ("ok", 0o2750)


def test_nor_does_it_set_that_bit_for_a_group_that_it_is_not_in(unseen):
    there, here = unseen
    with user(here, [GROUP]) as call:
        hold_as_owner(there, here, call)
        os.chown(here.path("dir/f"), -1, GROUP)
        change(there, here, f"chgrp {GROUP + 1} f")
        results = [(call("os.fchmod(fd, 0o2750)"), mode_of(there)) for _ in range(2)]
        assert results == [("ESTALE", 0o755), ("ok", 0o750)]


def test_a_directory_keeps_the_bit_for_unseen_root_without_the_capability(unseen):
    """Nothing shows that a mode was meant to lack the bit, so that one is refused too."""
    there, here = unseen
    there.shell("mkdir -p dir/a/b").check_returncode()
    with user(here, [GROUP], 0, "--bounding-set=-fsetid", "--inh-caps=-fsetid") as call:
        for path, mode in ("dir/a/b", 0o2755), (".", 0o751):
            os.chown(here.path(path), -1, GROUP + 1)
            fd = call(f"os.open('{path}', os.O_RDONLY)")
            change(there, here, f"chgrp {GROUP} ../{path}")
            assert [call(f"os.fchmod({fd}, {mode})") for _ in range(2)] == ["ESTALE", "ok"]
            assert os.stat(here.path(path)).st_mode & 0o7777 == mode


@pytest.mark.real_deadlines
def test_chmod_of_a_directory_that_the_daemon_cannot_reach(cluster):
    there, here = start(cluster, prepare=lambda node: confine(cluster, node))
    there.shell(f"mkdir dir/a; chown {USER} dir dir/a; chmod 700 dir").check_returncode()
    with user(here, [GROUP, GROUP + 1]) as call:
        fd = call("os.open('dir/a', os.O_RDONLY)")
        change(there, here, f"chgrp {GROUP} a")
        assert [call(f"os.fchmod({fd}, 0o2750)") for _ in range(2)] == ["ESTALE", "ESTALE"]
        eventually("a success", lambda: call(f"os.fstat({fd}) and os.fchmod({fd}, 0o2750)") == "ok")
        change(there, here, f"chgrp {GROUP + 1} a")
        eventually("a success", lambda: call("os.chmod('dir/a', 0o2755)") == "ok")
        assert os.stat(there.path("dir/a")).st_mode & 0o7777 == 0o2755


def shut_out(there, here):
    """A confined daemon can then open no file of its mount."""
    change(there, here, f"chown {USER} ..; chmod 700 ..")


def test_chmod_of_a_busy_file_that_the_daemon_cannot_reach_is_refused(cluster):
    there, here = start(cluster, prepare=lambda node: confine(cluster, node))
    with user(here, [GROUP]) as call:
        hold_as_owner(there, here, call)
        shut_out(there, here)
        with copying(here):
            change(there, here, f"chgrp {GROUP} f")
            for _ in range(3):
                assert (call("os.fstat(fd) and os.fchmod(fd, 0o2750)"), mode_of(there)) == ("ESTALE", 0o755)


def test_a_crash_fails_no_fchmod_of_a_file_that_is_opened_later(cluster):
    there, here = start(cluster, prepare=lambda node: confine(cluster, node))
    with user(here) as call:
        grant(there, here, f"chown {USER}:0 f")
        assert call("os.stat('dir/f').st_uid") == str(USER)
        crash(here)
        cluster.wait_whole()
        assert call("os.stat('dir/f').st_uid") == str(USER)
        time.sleep(SETTLED_S)
        assert call("os.fchmod(os.open('dir/f', os.O_RDONLY), 0o640)") == "ok"


def test_an_unseen_chmod_without_a_quorum_gets_the_usual_error(cluster):
    def prepare(node):
        confine(cluster, node)
        node.own_options += ["-o", "timeout=1"]

    there, here = start(cluster, prepare=prepare)
    with user(here, [GROUP]) as call:
        hold_as_owner(there, here, call)
        change(there, here, f"chgrp {GROUP} f")
        there.kill()
        results = [call("os.fchmod(fd, 0o2750)") for _ in range(2)]
        assert results[0] == "ESTALE" and results[1] in ("ETIMEDOUT", "EROFS")


@contextlib.contextmanager
def mapped(path):
    """The invalidation of its pages discards the answer for which a seek is waiting."""
    with opened(path, os.O_RDONLY) as fd:
        with mmap.mmap(fd, 0, access=mmap.ACCESS_COPY) as mapping:
            assert mapping[0] == ord("\n")
        yield fd


def test_a_seek_by_a_caller_that_cannot_be_seen_finds_the_end(unseen):
    there, here = unseen
    with opened(there.path("dir/f")) as writer, mapped(here.path("dir/f")) as fd:
        there.shell("mv dir/f public/moved").check_returncode()
        for i, size in enumerate(10 * [9000, 5, 0, 7]):
            os.fchmod(writer, 0o644 + i % 2)
            os.ftruncate(writer, size)
            assert os.lseek(fd, 0, os.SEEK_END) == size
        os.ftruncate(writer, 9)
        with opened(here.path("public/moved"), os.O_WRONLY | os.O_APPEND) as appender:
            os.ftruncate(writer, 3)
            fcntl.flock(appender, fcntl.LOCK_EX)
            os.write(appender, b"x")
            assert os.lseek(appender, 0, os.SEEK_CUR) == 4
    assert not any(os.path.lexists(here.path(f".raft/inode.{thread}")) for thread in range(50))


def test_such_a_seek_does_not_keep_a_removed_file(unseen):
    there, here = unseen
    change(there, here, "seq 10000 > f")
    with opened(here.path("dir/f")) as fd:
        change(there, here, "truncate -s 9000 f")
        assert os.lseek(fd, 0, os.SEEK_END) == 9000
        os.unlink(here.path("dir/f"))
        os.write(fd, b"x")
        assert os.listdir(f"{here.data}/orphans")
    eventually("its release", lambda: not os.listdir(f"{here.data}/orphans"))


@pytest.mark.skipif(KERNEL < (6, 6), reason="a hidden read(2) sends the same request")
def test_that_seek_is_refused_while_the_daemon_cannot_reach_its_mount(unseen):
    there, here = unseen
    with mapped(here.path("dir/f")) as fd:
        run("mount", "-t", "tmpfs", "tmpfs", here.mount)
        try:
            os.truncate(there.path("dir/f"), 0)
            with pytest.raises(OSError) as refused:
                os.lseek(fd, 0, os.SEEK_END)
        finally:
            run("umount", here.mount)
        assert (refused.value.errno, os.lseek(fd, 0, os.SEEK_END)) == (errno.ESTALE, 0)


def test_so_is_that_of_an_unmapped_file_which_has_just_shrunk(cluster):
    there, here = start(cluster, prepare=lambda node: confine(cluster, node))
    ino = os.stat(here.path("dir/f")).st_ino
    with user(here) as call:
        fd = call("os.open('dir/f', os.O_RDONLY)")
        seek = f"os.lseek({fd}, 0, os.SEEK_END)"
        shut_out(there, here)
        change(there, here, "truncate -s 9 f")
        assert call(seek) == "9"
        change(there, here, "truncate -s 5 f")
        assert call_with_first_answer_voided(cluster, here, ino, call, seek) == "ESTALE"


@pytest.mark.real_deadlines
def test_but_only_until_the_file_is_at_rest(cluster):
    there, here = start(cluster, prepare=lambda node: confine(cluster, node))
    with user(here) as call:
        fd = call("os.open('dir/f', os.O_RDONLY)")
        shut_out(there, here)
        for size in 9, 5:
            change(there, here, f"truncate -s {size} f")
            assert eventually("an answer", lambda: call(f"os.lseek({fd}, 0, os.SEEK_END)"),
                              lambda result: result != "ESTALE") == str(size)


def test_a_size_that_the_daemon_cannot_confirm_fails_a_seek_but_no_read(cluster):
    """Before Linux 6.6 both send the same request."""
    there, here = start(cluster)
    change(there, here, "seq 3 > f")
    with opened(here.path("dir/f")) as fd:
        assert os.lseek(fd, 0, os.SEEK_END) == 6
        (thread,) = costs.threads(here, "sizes")
        argv = ["strace", "-e", "trace=statx", "-e", "inject=statx:error=EIO", "-p", thread.name]
        with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True) as strace:
            try:
                assert "attached" in strace.stderr.readline()
                os.truncate(there.path("dir/f"), 2)
                with pytest.raises(OSError) as refused:
                    os.lseek(fd, 0, os.SEEK_END)
                assert (refused.value.errno, os.pread(fd, 9, 0)) == (errno.ESTALE, b"1\n")
                assert async_io.aio().read(fd, 9, 0) == b"1\n"
            finally:
                strace.terminate()
        assert os.lseek(fd, 0, os.SEEK_END) == 2


@pytest.mark.long
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_a_caller_that_cannot_be_seen_is_refused_what_no_group_allows(cluster):
    there, here = start(cluster, prepare=lambda node: hide_callers(cluster, node))
    try:
        with user(here, [GROUP]) as call:
            for script, result in [("chmod 600 f", "EACCES"), (f"chmod 640 f; chgrp {GROUP} f", "ok"),
                                   (f"chmod 600 f; setfacl -m g:{GROUP}:r f", "ok"),
                                   (f"setfacl -m u:{USER}:-,g::r f", "EACCES")]:
                change(there, here, "setfacl -b f; chmod 604 f; chgrp 0 f")
                assert call("opens(os.O_RDONLY)") == "ok"
                with copying(here):
                    change(there, here, script)
                    if result == "ok":  # the kernel may refuse by the old mode
                        eventually("the open", lambda: call("opens(os.O_RDONLY)") == "ok")
                    else:
                        assert call("opens(os.O_RDONLY)") == result, script
    finally:
        here.kill()  # unshare passes no other signal on


@pytest.mark.parametrize("consistency", ["local", "linearizable"])
@pytest.mark.in_cached_volume(run="long")
@pytest.mark.in_buffered_volume
def test_a_closed_directory_is_neither_searched_nor_listed(cluster, consistency):
    there, here = start(cluster, consistency)
    ino = os.stat(here.path("dir")).st_ino
    with user(here) as call:
        fd = call("os.open('dir', os.O_PATH)")
        for mode, expression in [(700, f"os.close(os.open('f', os.O_RDONLY, dir_fd={fd}))"),
                                 (711, f"opens(os.O_RDONLY, '/proc/self/fd/{fd}')")]:
            grant(there, here, "chmod 755 .")
            assert call(expression) == "ok"
            change(there, here, f"chmod {mode} .")
            if consistency == "local" or isinstance(cluster, CachedCluster):
                time.sleep(SETTLED_S)  # until then, every walk is repeated anyway
            assert call_with_first_answer_voided(cluster, here, ino, call, expression) == "EACCES"


def allow_set_ids(node):
    node.own_options += ["-o", "suid"]


@pytest.mark.long
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_a_set_id_bit_that_is_gone_does_not_apply(cluster):
    there, here = start(cluster, prepare=allow_set_ids)
    shutil.copy(shutil.which("id"), there.path("dir/id"))
    ino = os.stat(here.path("dir/id")).st_ino
    with user(here) as call:
        fd = call("os.open('dir/id', os.O_PATH)")
        runs = f"subprocess.check_output(['/proc/self/fd/{fd}', '-u'], pass_fds=[{fd}], text=True).strip()"
        change(there, here, "chmod 4755 id")
        assert call(runs) == "0"
        with open(here.path("dir/id"), "rb"):  # AIO on it would void answers
            change(there, here, "chmod 755 id")
            assert call_with_first_answer_voided(cluster, here, ino, call, runs) == "ETXTBSY"
        eventually("a run", lambda: call(runs) != "ETXTBSY")  # RELEASE follows close(2)
        assert call(runs) == str(USER)


@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_without_suid_a_set_id_bit_keeps_no_program_from_running(cluster):
    there, here = start(cluster)
    shutil.copy(shutil.which("true"), there.path("dir/true"))
    change(there, here, "chmod 4755 true")
    with open(here.path("dir/true"), "rb"):
        change(there, here, "chmod 755 true")
        subprocess.run([here.path("dir/true")], check=True)


@pytest.mark.long
def test_a_program_that_lost_a_set_id_bit_while_it_was_open_runs_again(cluster):
    there, here = start(cluster, "local", allow_set_ids)
    shutil.copy(shutil.which("true"), there.path("dir/true"))
    change(there, here, "chmod 4755 true")
    with open(here.path("dir/true"), "rb") as program, user(here) as call:
        change(there, here, "chmod 755 true")
        assert call("oct(os.stat('dir/true').st_mode)") == "0o100755"
        time.sleep(SETTLED_S)  # until then, every walk is repeated anyway
        program.close()
        eventually("a run", lambda: call("subprocess.call(['dir/true'])") == "ok")  # RELEASE follows close(2)


@pytest.mark.long
@pytest.mark.real_deadlines
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_rights_that_only_overlayfs_has_are_not_refused(cluster, tmp_path):
    """It copies a file up with its mounter's capabilities, which the caller's entry in /proc lacks."""
    there, here = start(cluster)
    for name in "upper", "work", "merged":
        (tmp_path / name).mkdir()
    here.shell("cd dir; for f in local remote; do echo > $f; done; chown 1 local remote; chmod 600 local")
    change(there, here, "chmod 600 remote")
    layers = f"lowerdir={here.path('dir')},upperdir={tmp_path}/upper,workdir={tmp_path}/work"
    mounted = run("mount", "-t", "overlay", "-o", layers, "overlay", f"{tmp_path}/merged", check=False)
    if mounted.returncode != 0:
        pytest.skip(f"no overlayfs here: {mounted.stderr.strip()}")
    try:
        for name, wait_s in ("local", 0), ("remote", SETTLED_S):
            time.sleep(wait_s)
            run("setpriv", "--bounding-set=-all", "--inh-caps=-all", "mv", f"{tmp_path}/merged/{name}",
                f"{tmp_path}/merged/{name}.moved")
            assert (tmp_path / f"upper/{name}.moved").read_text() == "\n"
    finally:
        run("umount", "--lazy", f"{tmp_path}/merged")


@pytest.mark.common_paths
@pytest.mark.real_deadlines
@pytest.mark.parametrize("consistency", ["linearizable", "local"])
def test_a_member_of_the_group_reads_without_a_look_into_proc(cluster, consistency):
    """At once after a local change, and soon after a remote one, though the reads never pause."""
    there, here = start(cluster, consistency)
    trace = pathlib.Path(cluster.top, "opens")

    def looks_into_proc():
        (loop,) = costs.threads(here, "loop")
        argv = ["strace", "-e", "trace=openat", "-o", trace, "-p", loop.name]
        with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True) as strace:
            assert "attached" in strace.stderr.readline()
            results = {call("len(open('dir/f').read())") for _ in range(50)}
            strace.terminate()
        assert results == {"1"}
        return "/proc/" in trace.read_text()

    with user(here, [GROUP]) as call:
        eventually("the end of the start's checks", lambda: not looks_into_proc())
        here.shell(f"chgrp {GROUP} dir/f; chmod 640 dir/f").check_returncode()
        assert not looks_into_proc()
        change(there, here, "chown 1 f")
        eventually("the end of the doubt", lambda: not looks_into_proc())
