# SPDX-License-Identifier: MIT
"""In a cached volume a stat is free, and may be a second old. Opens and locks stay current."""
import contextlib
import json
import os
import subprocess
import sys
import time

import pytest

import costs
from cluster import readable, run
from commands import ctl_ok
from fleets import refused
from inotify import Watcher, wait_applied
from lingering import LINGER, Programs, crash, resume, wait_keeper, waits_for_mount
from name_races import unseeing_pair
from restarts import restart
from transactions import commit
from waiting import eventually

EXPIRED_S = 1.2  # names and attributes, and the time in which opens walk again
TREE = "mkdir a b; printf old > a/file; printf newer > b/file; ln -s a link; ln -s b next"

# Each with what a user then reads as link/file.
CHANGES = {"printf longer > a/file": b"longer",
           "mv b/file a/file": b"newer",
           "mv -T next link": b"newer",
           "mv a/file a/file.1; printf fresh > a/file": b"fresh",
           "mv a c; mv b a": b"newer",
           "rm a/file": "ENOENT",
           "chmod 600 a/file": "EACCES",
           "chmod 700 a": "EACCES"}


@pytest.fixture
def user(cluster):
    """Starts a program of a user who owns no file."""
    programs = Programs()
    yield lambda directory: programs(directory, "setuid(65534)")
    programs.close(cluster.nodes)


def shell(node, directory, script):
    node.shell(f"set -e; cd {directory}; {script}").check_returncode()


def plant(node, volume, option="--cached"):
    ctl_ok(node, "volume", "create", volume, option)
    shell(node, volume, TREE)


def start(cluster, options="timeout=30"):
    """The leader, which makes the changes, and a follower."""
    cluster.start(3, ["-o", options])
    there = cluster.leader()
    plant(there, "web")
    return there, cluster.others(there)[0]


def requests(node, program, path="link/file"):
    return costs.requests_of(node, lambda: program.do(f"stat('{path}')"))


def warm(node, program, path="link/file"):
    eventually("a stat without requests", lambda: not requests(node, program, path))


@contextlib.contextmanager
def paused(node):
    node.pause()
    try:
        yield
    finally:
        node.resume()


def begin(program, line):
    """Returns once it or its io_uring's worker waits for its node, or it has not needed that."""
    def waits():
        return any(map(waits_for_mount, os.listdir(f"/proc/{program.process.pid}/task")))

    program.start(line)
    eventually("a request or the result", lambda: waits() or readable(program.process.stdout, 0))


def test_the_flag_is_switched_under_a_program_in_a_subdirectory(cluster, user):
    cluster.start(1)
    (node,) = cluster.nodes
    plant(node, "web", "--cached=no")
    plant(node, "db", "--cached=no")
    program, neighbour = user(node.path("web/a")), user(node.path("db"))
    neighbour.do("stat('link/file')")
    uncached = requests(node, neighbour)
    assert uncached["lookup"] and not uncached["readlink"]
    for end in "set web --cached=OFF", "remove web":
        ctl_ok(node, "volume", "set", "web", "--cached")
        ctl_ok(node, "volume", "set", "web", "--symlinks", "any")
        listed = json.loads(ctl_ok(node, "-o", "json", "volume", "list"))
        assert [v["cached"] for v in listed] == [True, False]
        warm(node, program, "file")
        assert requests(node, neighbour)["lookup"] == uncached["lookup"]
        ctl_ok(node, "volume", *end.split())
        time.sleep(EXPIRED_S)
        assert all(requests(node, program, "file")["lookup"] for _ in range(5))
    ctl_ok(node, "volume", "create", "web")
    assert "cached=yes" not in node.read(".raft/volumes")
    refused(node, "volume set web --cached=perhaps", 2, "yes or no")
    refused(node, "volume remove web --cached", 2, "--cached")
    assert program("open('../../.raft/volumes', O_WRONLY)") == "EACCES"


@pytest.mark.long
def test_an_open_is_current_on_a_node_that_lags(cluster, user):
    there, here = start(cluster)
    for number in range(len(CHANGES)):
        plant(there, f"v{number}")
    for number, (change, value) in enumerate(CHANGES.items()):
        program = user(here.path(f"v{number}"))
        warm(here, program)
        with paused(here):
            shell(there, f"v{number}", change)
            begin(program, "cat('link/file')")
        assert program.result() == value, change


@pytest.mark.long
def test_a_directory_that_was_replaced_is_listed(cluster, user):
    there, here = start(cluster)
    for number, (change, names) in enumerate([("mv -T b empty", ["file"]), ("rmdir empty", "ENOENT")]):
        plant(there, f"v{number}")
        shell(there, f"v{number}", "mkdir empty")
        program = user(here.path(f"v{number}"))
        warm(here, program, "empty")
        with paused(here):
            shell(there, f"v{number}", change)
            begin(program, "listdir('empty')")
        assert program.result() == names, change


@pytest.mark.long
def test_a_walk_that_found_nothing_does_not_vouch_for_the_next(cluster, user):
    there, here = start(cluster)
    program = user(here.path("web"))
    for path, change, value in (("a/file", "mv a/file a/gone", "ENOENT"),
                                ("next/file", "mv a/gone a/file; mv -T link next", b"old")):
        warm(here, program, path)
        if value != "ENOENT":  # so that the next walk asks for the file's attributes
            os.utime(here.path("web/b/file"))
        with paused(here):
            shell(there, "web", change)
            begin(program, f"cat('{path}')")
        assert program.result() == value


@pytest.mark.long
def test_a_refused_walk_does_not_vouch_for_the_next(cluster, user):
    there, here = start(cluster)
    plant(there, "app")
    for volume, refusal in ("web", "chmod 600 b/file; rm link; ln -s b link"), ("app", "chmod 700 ."):
        program = user(here.path(volume))
        for path, change, value in (("link/file", refusal, "EACCES"),
                                    ("a/file", "mv a/file a/old; printf fresh > a/file", b"fresh")):
            shell(there, volume, "chmod 755 .")
            wait_applied(here, there)
            warm(here, program, path)
            with paused(here):
                shell(there, volume, change)
                begin(program, f"cat('{path}')")
            assert program.result() == value, refusal


@pytest.mark.long
def test_an_open_does_not_walk_again_only_for_a_long_wait(cluster, user):
    there, here = start(cluster)
    program = user(here.path("web"))
    warm(here, program)
    time.sleep(EXPIRED_S)  # since the start, after which any path may have changed

    def read():
        with paused(there), paused(cluster.others(there)[1]):
            time.sleep(EXPIRED_S)
            program.put_in_flight(here, "cat('link/file')")  # the node times the wait from its read
            time.sleep(EXPIRED_S)
        assert program.result() == b"old"

    assert costs.requests_of(here, read)["open"] == 1


@pytest.mark.long
def test_an_open_is_not_repeated_for_new_content(cluster, user):
    there, here = start(cluster)
    program = user(here.path("web"))
    time.sleep(EXPIRED_S)  # since the start
    warm(here, program)
    shell(there, "web", "printf longer > a/file")
    assert costs.requests_of(here, lambda: program.do("cat('link/file')"))["open"] == 1


SCANNER = """
import ctypes, os, struct, sys
libc, class_content, open_perm, allow = ctypes.CDLL(None), 4, ctypes.c_uint64(0x10000), 1
fd = libc.fanotify_init(class_content, os.O_RDONLY)
print(libc.fanotify_mark(fd, 1, open_perm, -100, sys.argv[1].encode()), flush=True)
while True:
    try:
        (file,) = struct.unpack("16xi4x", os.read(fd, 24))
    except OSError:  # the kernel has refused the open itself
        continue
    os.write(fd, struct.pack("iI", file, allow))
    os.close(file)
"""


@pytest.mark.long
@pytest.mark.parametrize("callers", ["seen", "unseen"])
def test_a_scanned_file_opens_after_a_change(cluster, user, callers):
    """The kernel opens the file for a virus scanner by no path, so it cannot walk again."""
    with contextlib.ExitStack() as stack:
        if callers == "seen":
            there, here = start(cluster)
        else:
            there, here = stack.enter_context(unseeing_pair(cluster, "plain"))
            plant(there, "web")
        program = user(here.path("web"))
        argv = [sys.executable, "-I", "-S", "-c", SCANNER, here.path("web/a/file")]
        scanner = stack.enter_context(subprocess.Popen(argv, stdout=subprocess.PIPE, text=True))
        stack.callback(scanner.kill)
        if scanner.stdout.readline() != "0\n":
            pytest.skip("this kernel has no permission events of fanotify")
        for change in "printf new > a/file", "mv -T next link", "chmod 700 b":
            wait_applied(here, there)
            warm(here, program)
            shell(there, "web", change)
            assert program("cat('a/file')") == b"new", change


# Like open(), but /proc does not show their flags.
OPENS = """
import ctypes, struct
libc = ctypes.CDLL(None, use_errno=True)

def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), "")
    return result

def openat2(name, flags):
    how = struct.pack("3Q", flags, 0o666 if flags & O_CREAT else 0, 0)
    return checked(libc.syscall(437, -100, name.encode(), how, ctypes.c_size_t(len(how))))

def io_uring(name, flags):
    params, name = ctypes.create_string_buffer(120), ctypes.create_string_buffer(name.encode())
    ring = checked(libc.syscall(425, 1, params))
    tail, first_result = struct.unpack_from("44xI52xI", params)
    with mmap.mmap(ring, 64, offset=0x10000000) as entry, mmap.mmap(ring, first_result + 16) as queues:
        struct.pack_into("B3xi8xQII", entry, 0, 18, -100, ctypes.addressof(name), 0o666, flags)
        struct.pack_into("I", queues, tail, 1)
        checked(libc.syscall(426, ring, 1, 1, 1, None, None))
        (result,) = struct.unpack_from("8xi", queues, first_result)
    close(ring)
    ctypes.set_errno(-result)
    return checked(result)
"""


def opener(user, directory, call):
    program = user(directory)
    program.do(f"exec({OPENS!r})")
    if (error := program(f"close({call}('/', O_RDONLY))")) in ("ENOSYS", "EPERM"):
        pytest.skip(f"no {call} here: {error}")
    return program


@pytest.mark.long
@pytest.mark.parametrize("call", ["openat2", "io_uring"])
@pytest.mark.repeats
def test_an_open_with_unknown_flags_is_current(cluster, user, call):
    there, here = start(cluster)
    program = opener(user, here.path("web"), call)
    for change, value in ("mv -T next link", b"newer"), ("ln -s a next; mv -T next link", b"old"):
        warm(here, program)
        with paused(here):
            shell(there, "web", change)
            begin(program, f"read({call}('link/file', O_RDONLY), 10)")
        assert program.result() == value


@pytest.mark.long
@pytest.mark.parametrize("change", ["mv -T next link", "chmod 700 a"], ids=["link", "mode"])
@pytest.mark.parametrize("call", ["open", "openat2", "io_uring"])
@pytest.mark.repeats("open-mode", "openat2-link")
def test_overlayfs_copies_up_after_a_change_elsewhere(cluster, user, tmp_path, call, change):
    """One call opens the lower file three times and each parent twice, and is repeated only once."""
    there, here = start(cluster)
    opens = {"new": "O_CREAT", "write": "O_WRONLY", "both": "O_RDWR", "empty": "O_RDONLY | O_TRUNC"}
    shell(there, "web", f"for d in {' '.join(opens)}; do mkdir -p lower/$d/d; echo > lower/$d/d/file; done;"
                        "rm lower/new/d/file; chmod -R a+w lower")
    for name in "upper", "work", "merged":
        (tmp_path / name).mkdir()
    layers = f"lowerdir={here.path('web/lower')},upperdir={tmp_path}/upper,workdir={tmp_path}/work"
    mounted = run("mount", "-t", "overlay", "-o", layers, "overlay", f"{tmp_path}/merged", check=False)
    if mounted.returncode != 0:
        pytest.skip(f"no overlayfs here: {mounted.stderr.strip()}")
    try:
        program = opener(user, f"{tmp_path}/merged", call)
        warm(here, user(here.path("web")))
        with paused(here):
            shell(there, "web", change)
            calls = (f"close({call}('{name}/d/file', {flags}))" for name, flags in opens.items())
            begin(program, "; ".join(["cat('write/d/file')", *calls]))
        assert program.result() is None
        copies = [(tmp_path / f"upper/{name}/d/file").read_text() for name in opens]
        assert copies == ["", "\n", "\n", ""]
    finally:
        run("umount", "--lazy", f"{tmp_path}/merged")


@pytest.mark.long
def test_an_open_that_may_change_its_file_is_current(cluster, user):
    """None of these is mistaken for a copy-up."""
    there, here = start(cluster)
    for number, flags in enumerate(["O_WRONLY", "O_RDWR", "O_RDONLY | O_TRUNC", "O_RDONLY | O_CREAT"]):
        plant(there, f"v{number}")
        shell(there, f"v{number}", "chmod 666 a/file b/file")
        program = user(here.path(f"v{number}"))
        warm(here, program)
        with paused(here):
            shell(there, f"v{number}", "mv -T next link")
            begin(program, f"fstat(open('link/file', {flags})).st_ino")
        assert program.result() == os.stat(there.path(f"v{number}/b/file")).st_ino, flags


@pytest.mark.long
@pytest.mark.parametrize("rounds", [1, pytest.param(8, marks=pytest.mark.release)])
def test_sendfile_and_a_writers_seek_get_the_current_size(cluster, user, rounds):
    """A round shows nothing if the cache expires during it."""
    there, here = start(cluster)
    shell(there, "web", "chmod 666 b/file")
    time.sleep(EXPIRED_S)  # an open that walks again gets the size with the name
    sender, writer = user(here.path("web")), user(here.path("web"))
    warm(here, writer, "b/file")
    writer.do("fd = open('b/file', O_WRONLY); fstat(fd)")
    for size in range(9000, 9000 + rounds):
        warm(here, sender)
        with paused(here):
            for name in "a", "b":
                os.truncate(there.path(f"web/{name}/file"), size)
            begin(sender, "sendfile(memfd_create(''), fd := open('link/file', O_RDONLY), 0, 20000)")
            begin(writer, "lseek(fd, 0, SEEK_END)")
        assert (sender.result(), writer.result()) == (size, size)
        sender.do("close(fd)")


@pytest.mark.long
def test_a_stat_is_old_for_a_second_and_a_neighbours_never(cluster, user):
    there, here = start(cluster)
    plant(there, "db", "--cached=no")
    programs = {volume: user(here.path(volume)) for volume in ("db", "web")}
    warm(here, programs["web"])
    programs["db"].do("[stat('link/file') for _ in range(5)]")
    with paused(here):
        for volume, wait_s in ("db", 0), ("web", EXPIRED_S):
            shell(there, volume, "mv -T next link")
            time.sleep(wait_s)
            begin(programs[volume], "stat('link/file').st_size")
    assert [program.result() for program in programs.values()] == [5, 5]


def stop_and_resume(node):
    node.stop()
    resume(node)


@pytest.mark.long
@pytest.mark.parametrize("event", [restart, crash, stop_and_resume])
def test_a_successor_goes_on_invalidating_and_caching(cluster, user, event):
    there, here = start(cluster, f"timeout=30,{LINGER},stop=linger")
    wait_keeper(here, "own")
    shell(there, ".", "touch lock")
    program = user(here.path("web/a"))
    program.do("lock = open('../../lock', O_RDONLY)")
    warm(here, program, "file")
    event(here)
    shell(there, "web", "mv a/file a/old; mv b/file a/file")
    assert program("fcntl.flock(lock, fcntl.LOCK_SH) or stat('file').st_size") == 5
    warm(here, program, "file")


@pytest.mark.long
def test_an_open_that_waited_for_the_successor_is_current(cluster, user):
    there, here = start(cluster, f"timeout=30,{LINGER}")
    wait_keeper(here, "own")
    program = user(here.path("web"))
    warm(here, program)
    here.kill()
    shell(there, "web", "mv -T next link")
    begin(program, "cat('link/file')")
    here.restart()
    assert program.result() == b"newer"


@pytest.mark.long
def test_a_lock_shows_all_earlier_changes(cluster, user):
    there, here = start(cluster)
    program = user(here.path("web"))
    program.do("lock = open('a/file', O_RDONLY)")
    sizes = "{stat(str(i)).st_size for i in reversed(range(200))}"
    for size in range(1, 5):
        with paused(here):
            commit(there.mount, "\n".join(f"put web/new {'x' * size}\nrename web/new web/{i}"
                                          for i in range(200)))
            begin(program, f"fcntl.flock(lock, fcntl.LOCK_SH) or {sizes}")
        assert program.result() == {size}
        program.do(f"fcntl.flock(lock, fcntl.LOCK_UN); {sizes}")


@pytest.mark.long
def test_a_watcher_finds_what_it_is_told(cluster, user):
    there, here = start(cluster)
    program = user(here.path("web"))
    with Watcher(here.path("web")) as watcher:
        eventually("the watch", lambda: there.write("web/first", "x") or watcher.take(0.2))
        warm(here, program)
        shell(there, "web", "mv -T next link")
        watcher.wait(("moved_from", "next"), ("moved_to", "link"))
        assert program("stat('link/file').st_size") == 5


@pytest.mark.long
def test_sync_and_undo_act_on_the_current_tree(cluster, user):
    there, here = start(cluster)
    program = user(here.path("web"))
    warm(here, program)
    shell(there, "web", "printf longer > a/file")
    ctl_ok(here, "sync", here.path("web/a"), "web/copy")
    warm(here, program)
    shell(there, "web", "rm a/file")
    ctl_ok(here, "undo", here.path("web/a/file"))
    assert there.read("web/copy/file") == there.read("web/a/file") == "longer"


@pytest.mark.long
@pytest.mark.parametrize("consistency", ["local", "linearizable"])
def test_closing_another_directory_fails_no_read(cluster, user, consistency):
    there, here = start(cluster, f"timeout=30,consistency={consistency}")
    restart(here)  # the second after a start is no exception
    shell(there, "web", "touch later")
    wait_applied(here, there)
    program = user(here.path("web"))
    for change in "chmod 700 b", "mv b c":
        program.do("stat('b'); fd = open('a/file', O_RDONLY)")
        shell(there, "web", f"{change}; printf '{change}' > a/file")
        wait_applied(here, there)
        assert program("read(fd, 100)") == change.encode()
