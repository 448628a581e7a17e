# SPDX-License-Identifier: MIT
"""What was opened on a client before its cluster went back reaches no file that has its number."""
import errno
import fcntl
import mmap
import os
import signal
import subprocess
import sys

import pytest

from clients import PATIENT, forget_records, restore, return_to_image, save_image
from cluster import PATIENCE_S, until_done, write_until_done
from commands import fails_with
from costs import threads
from faults import FaultyDisk, delayed_calls
from locking import is_free, opened
from restarts import try_restart
from waiting import eventually

NOBODY = 65534

# Opens everything as the user in argv[2], and tries every way for each line of its input.
HOLDER = r"""
import errno, fcntl, mmap, os, sys
os.chdir(sys.argv[1])
os.setgroups([])
os.setgid(int(sys.argv[2]))
os.setuid(int(sys.argv[2]))
writes = sys.argv[3] == "rw"
root, directory = os.open(".", os.O_RDONLY), os.open("dir", os.O_RDONLY)
fd, path = os.open("public", os.O_RDWR if writes else os.O_RDONLY), os.open("public", os.O_PATH)
link = os.open("link", os.O_PATH | os.O_NOFOLLOW)
mapping = mmap.mmap(fd, 6, mmap.MAP_PRIVATE, mmap.PROT_READ)
local = os.open(".raft/local/public", os.O_RDONLY)
os.chdir("dir")
ways = ["os.pread(fd, 6, 0)", "os.pread(local, 6, 0)", "os.fstat(fd)", "os.fstat(path)",
        "os.sendfile(os.pipe()[1], fd, 0, 6)", "open(f'/proc/self/fd/{path}')",
        "os.readlink('', dir_fd=link)",
        "os.getxattr(fd, 'user.a')", "os.listxattr(fd)", "fcntl.flock(fd, fcntl.LOCK_SH)",
        "fcntl.lockf(fd, fcntl.LOCK_SH)", "os.lseek(fd, 0, os.SEEK_DATA)", "open('inner')", "os.listdir('.')",
        "os.listdir(directory)", "os.stat('inner', dir_fd=directory)"]
if writes:
    ways += ["os.pwrite(fd, b'x', 0)", "os.ftruncate(fd, 0)", "os.fchmod(fd, 0o666)", "os.utime(fd)",
             "os.setxattr(fd, 'user.a', b'x')", "os.posix_fallocate(fd, 0, 99)", "os.mkdir('new')",
             "os.unlink('inner')", "os.rename('kept', 'new', src_dir_fd=root, dst_dir_fd=directory)",
             "os.link(f'/proc/self/fd/{fd}', 'new', dst_dir_fd=root, follow_symlinks=True)"]
print("ready", flush=True)
for _ in sys.stdin:
    wrong = []
    for way in ways:
        try:
            wrong.append((way, eval(way)))
        except OSError as e:
            if e.errno != errno.ESTALE:
                wrong.append((way, e))
    print(wrong, flush=True)
print(mapping[:], flush=True)
"""


def make_files(member, names, value, mode):
    """In the first session after a start, so that both histories give out the same numbers."""
    file, directory, link = (member.path(f"v/{name}") for name in names)
    until_done(lambda: os.mkdir(directory))
    member.write(f"v/{names[0]}", value)
    member.write(f"v/{names[1]}/inner", value)
    os.symlink(value, link)
    os.setxattr(file, "user.a", value.encode())
    os.chmod(file, mode & 0o666)
    os.chmod(directory, mode)
    return [os.lstat(path).st_ino for path in (file, directory, link)]


def pass_the_client(member):
    """Then neither indexes nor records show that the member has gone back."""
    for k in range(30):
        member.write("v/kept", str(k))
    forget_records(member)


def ask(holder):
    holder.stdin.write("\n")
    holder.stdin.flush()
    return holder.stdout.readline()


@pytest.mark.parametrize("access, user, how", [("rw", NOBODY, "restore"), ("ro", NOBODY, "image"),
                                               ("rw", 0, "image"), ("ro", 0, "restore"),
                                               ("ro", NOBODY, "image, no records")])
def test_nothing_that_was_open_reaches_another_file(fleet, access, user, how):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v", access), options=PATIENT)
    os.chmod(member.path("v"), 0o777)
    member.write("v/kept", "")
    if how == "restore":
        fleet.ctl("backup", f"{fleet.top}/backup.db")
        forget_records(member)
    else:
        save_image(member)
    numbers = make_files(member, ["public", "dir", "link"], "public", 0o777)
    os.chown(member.path("v/public"), user, user)
    member.write("v/done", "old")
    client.wait_value("done", "old")
    with subprocess.Popen([sys.executable, "-S", "-c", HOLDER, client.mount, str(user), access], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == "ready\n"
        client.pause()
        restore(fleet, member) if how == "restore" else return_to_image(member)
        assert make_files(member, ["secret", "private", "hint"], "secret", 0o700) == numbers
        member.write("v/done", "new")
        if how == "image, no records":
            pass_the_client(member)
        client.resume()
        client.wait_value("done", "new", cluster_changes=True)
        for restarts in False, True:
            assert not restarts or try_restart(client.mount).returncode == 0
            with opened(client.path("secret"), os.O_RDONLY) as fd, \
                    mmap.mmap(fd, 6, mmap.MAP_PRIVATE, mmap.PROT_READ) as mapping:
                assert mapping[:] == b"secret" and os.fstat(fd).st_ino == numbers[0]
                assert os.listdir(client.path("private")) == ["inner"]
                assert ask(holder) == "[]\n"
        last = holder.communicate(timeout=PATIENCE_S)[0]
    assert (holder.returncode, last) == (-signal.SIGBUS, "")  # it had never read the page
    assert member.read("v/secret") == client.read("private/inner") == "secret"
    if access == "rw":
        client.write("private/made", "value")
        os.rename(client.path("private/made"), client.path("moved"))
        os.link(client.path("moved"), client.path("private/linked"))
        assert member.read("v/private/linked") == "value"


@pytest.mark.long
@pytest.mark.parametrize("access", ["rw", "ro"])
def test_directories_go_on_unless_their_path_or_permissions_differ(fleet, access):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v", access), options=PATIENT)
    for name in "same", "closed", "moved":
        os.makedirs(member.path(f"v/{name}/dir"))
        member.write(f"v/{name}/dir/key", name)
    os.chmod(member.path("v/closed"), 0o700)
    fleet.ctl("backup", f"{fleet.top}/backup.db")
    os.chmod(member.path("v/closed"), 0o755)
    os.rename(member.path("v/moved"), member.path("v/elsewhere"))
    client.wait_value("elsewhere/dir/key", "moved")
    with opened(client.path("same/dir"), os.O_RDONLY) as same, \
            opened(client.path("closed/dir"), os.O_RDONLY) as closed, \
            opened(client.path("elsewhere/dir"), os.O_RDONLY) as moved:
        for value in "first", "second":
            restore(fleet, member)
            write_until_done(member, "v/same/dir/key", value)
            client.wait_value("same/dir/key", value, cluster_changes=True)
            assert try_restart(client.mount).returncode == 0
            assert client.read("key", same) == value
            for stale in closed, moved:
                fails_with(errno.ESTALE, client.read, "key", stale)
        member.write("v/same/dir/key", "invalidated")
        eventually("the change", lambda: client.read("key", same) == "invalidated")


@pytest.mark.long
def test_a_restore_ends_locks_rewrites_and_waits(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v", "rw"), options=PATIENT)
    for key in "lock", "rewritten":
        client.write(key, "saved")
    fleet.ctl("backup", f"{fleet.top}/backup.db")
    with opened(client.path("rewritten"), os.O_WRONLY | os.O_TRUNC) as rewritten:
        os.write(rewritten, b"half")
        with opened(client.path("lock")) as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            with subprocess.Popen(["flock", client.path("lock"), "true"], stderr=subprocess.PIPE) as waiter:
                with open(f"/proc/{waiter.pid}/wchan") as wchan:
                    eventually("a wait", lambda: b"request_wait" in os.pread(wchan.fileno(), 99, 0))
                restore(fleet, member)
                cluster = member.status()["cluster"]
                client.wait("the new cluster", lambda s: s["cluster"] == cluster and s["connected"] != "-"
                            and s["health"].startswith("fenced"))
                waiter.wait(PATIENCE_S)  # with an error, unless it had not opened the file yet
            for restarts in False, True:
                assert not restarts or try_restart(client.mount).returncode == 0
                fails_with(errno.EIO, os.mkdir, client.path("fenced"))
        client.write("rewritten", "whole")
    client.wait_healthy()
    with opened(client.path("lock")) as lock:
        assert is_free(lock)
    assert member.read("v/rewritten") == "whole"


MAPPER = """
import fcntl, mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
fcntl.flock(fd, fcntl.LOCK_EX)
mapping = mmap.mmap(fd, 1)
print(flush=True)
exec(input())
"""


@pytest.mark.long
@pytest.mark.parametrize("thread, call, code", [
    ("sizes", "statx", "os.lseek(fd, 0, os.SEEK_END)"),
    ("notifier", "writev", "mapping[0] = 1; fcntl.flock(fd, fcntl.LOCK_UN)")], ids=["size", "writeback"])
def test_a_restore_ends_while_a_call_waits_for_a_request_that_the_daemon_causes(fleet, thread, call, code):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v", "rw"), options=PATIENT)
    client.write("f", "saved")
    fleet.ctl("backup", f"{fleet.top}/backup.db")
    mapper = subprocess.Popen([sys.executable, "-c", MAPPER, client.path("f")], text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    assert mapper.stdout.readline() == "\n"
    if thread == "sizes":
        os.truncate(member.path("v/f"), 1)
    with delayed_calls(client, call, 10 * PATIENCE_S, thread=thread) as has_begun:
        print(code, file=mapper.stdin, flush=True)
        eventually("the daemon's call", has_begun)
        restore(fleet, member)
        (applier,) = threads(client, "apply")  # it polls while the epoch ends
        eventually("the end of the epoch", lambda: "nanosleep" in (applier / "wchan").read_text())
    mapper.communicate(timeout=PATIENCE_S)
    cluster = member.status()["cluster"]
    client.wait("the new cluster", lambda s: (s["cluster"], s["health"]) == (cluster, "ok"))
    assert client.read("f") == "saved"


@pytest.mark.long
def test_a_lock_that_an_earlier_image_brings_back_is_released(fleet):
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.client(fleet.volume("v", "rw"), options=PATIENT)
    client.write("lock", "")
    with opened(client.path("lock")) as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        save_image(member)
    write_until_done(client, "key", "lost")
    client.pause()
    return_to_image(member)
    write_until_done(member, "v/key", "new")
    client.resume()
    client.wait_value("key", "new", cluster_changes=True)
    with opened(member.path("v/lock")) as lock:
        eventually("the lock's release", lambda: is_free(lock))
    write_until_done(client, "key", "newer")
    assert member.read("v/key") == "newer"


@pytest.mark.long
def test_no_mount_appears_while_the_numbers_change(fleet):
    """It would be given the old tree's numbers, and stay in its epoch."""
    fleet.start(1)
    (member,) = fleet.nodes
    client = fleet.new_client(fleet.volume("v"))
    disk = FaultyDisk(client, "incoming.db")
    fleet.ctl("backup", f"{fleet.top}/backup.db")
    member.write("v/public", "public")
    client.start()
    client.wait_value("public", "public")

    def waits_for_the_copy():
        """False if the member was so slow that the client had mounted before the copy came."""
        client.stop()
        restore(fleet, member)
        write_until_done(member, "v/secret", "secret")
        with disk.stall("stall-read"):
            client.spawn(options=PATIENT)
            disk.wait_stalled()
            if in_time := not os.path.ismount(client.mount):
                member.stop()
                assert client.hear_either("mounts once the new copy is installed", "serves")
        client.hear("serves")
        client.wait_value("secret", "secret", cluster_changes=True)
        return in_time
    eventually("a copy that comes before the mount", waits_for_the_copy)


@pytest.mark.rare_paths
def test_the_local_tree_is_found_when_its_root_is_not_in_memory(shared):
    client = shared.client(shared.volume("cold"))
    mode = os.stat(client.mount).st_mode
    for k in range(30):
        shared.nodes[0].write(f"cold/{k}", "value")  # the root changes, and leaves the cache
        client.wait_value(str(k), "value")
        assert "local" in os.listdir(client.path(".raft"))
        assert os.stat(client.path(".raft/local")).st_mode == mode
