# SPDX-License-Identifier: MIT
"""Several nodes change names in one directory, and nothing is lost, doubled or detached."""
import contextlib
import os
import signal
import time

import pytest

import costs
from cluster import PATIENCE_S, readable
from commands import ctl_ok
from inotify import wait_applied
from lingering import Programs
from name_races import (LOCKS, check_counter, check_jobs, paused_in_namespace, race, temporary_files,
                        unseeing_pair)
from restarts import proc_text, restart
from surroundings import KERNEL
from transactions import commit
from waiting import eventually

JOBS = 40
EXPIRED_S = 2.1  # a name of a cached volume, after which it is not invalidated any more


@pytest.fixture
def program(cluster):
    programs = Programs()
    yield programs
    programs.close(cluster.nodes)


def start(cluster, mode, count=2):
    """Returns the nodes, the leader first. `v` is a volume."""
    cluster.start(count, ["-o", f"timeout={PATIENCE_S}" + ",consistency=local" * (mode == "local")])
    leader = cluster.leader()
    leader.wait_level()
    ctl_ok(leader, "volume", "create", "v", f"--cached={mode == 'cached'}")
    cluster.wait_equal()
    return [leader, *cluster.others(leader)]


def prepare(cluster, *lines):
    commit(cluster.leader().mount, *lines)
    cluster.wait_equal()


def warm(node, p, *paths):
    eventually("stats without requests",
               lambda: not costs.requests_of(node, lambda: p.do(f"[stat(path) for path in {paths}]")))


# ---- Renames ----------------------------------------------------------------------------------

# What makes job N, and its source and target.
KINDS = {"files": ("put v/new/{0} x", "v/new/%d", "v/cur/%d"),
         "in the root": ("put new{0} x", "new%d", "cur%d"),
         "onto files": ("put v/old{0} x\nput v/done{0} y", "v/old%d", "v/done%d"),
         "directories": ("mkdir v/new/d{0}", "v/new/d%d", "v/new/taken%d"),
         "directories elsewhere": ("mkdir v/d{0}", "v/d%d", "v/cur/d%d")}


def check_all_kinds(cluster, program, kinds=KINDS, workers=1):
    prepare(cluster, "mkdir v/new", "mkdir v/cur")
    for make, source, target in kinds.values():
        prepare(cluster, *(make.format(job) for job in range(JOBS)))
        check_jobs(program, [node.mount for node in cluster.nodes] * workers, JOBS, source, target)


@pytest.mark.long
@pytest.mark.parametrize("mode", ["plain", "cached", "local"])
@pytest.mark.repeats("plain", "cached")
def test_one_of_several_equal_renames_succeeds(cluster, program, mode):
    start(cluster, mode, 3)
    check_all_kinds(cluster, program)


@pytest.mark.long
@pytest.mark.release
def test_one_of_several_equal_renames_replaces_a_known_target(cluster, program):
    """Only about every second round meets this race."""
    start(cluster, "plain", 3)
    rounds = {i: [text.replace("v/", f"v/{i}") for text in KINDS["onto files"]] for i in range(12)}
    check_all_kinds(cluster, program, rounds)


@pytest.mark.long
def test_a_daemon_that_cannot_see_its_callers_renames_once(cluster, program):
    with unseeing_pair(cluster, "plain"):
        check_all_kinds(cluster, program)


@pytest.mark.long
@pytest.mark.parametrize("mode", ["plain", "cached", "local"])
@pytest.mark.repeats
def test_one_of_several_unseen_callers_renames(cluster, program, mode):
    with unseeing_pair(cluster, mode):
        check_all_kinds(cluster, program, {kind: KINDS[kind] for kind in ("files", "directories")}, 3)


@pytest.mark.long
def test_an_unseen_rename_fails_among_lookups_of_its_existing_target(cluster, program):
    """It has found its source, whose name expires while the lookups wait for the daemon."""
    with unseeing_pair(cluster, "cached", bystanders=1) as (there, here):
        prepare(cluster, "put v/job new", "put v/done x")
        renamer, *lookers = (program(here.path("v")) for _ in range(4))
        warm(here, renamer, "job", "done")
        with paused_in_namespace(here):
            renamer.block("rename('job', 'done')")
            os.rename(there.path("v/job"), there.path("v/done"))
            time.sleep(EXPIRED_S)
            for looker in lookers:
                looker.block("cat('done')")
        assert renamer.result() == "ENOENT"
        assert [looker.result() for looker in lookers] == [b"new"] * len(lookers)


@pytest.mark.long
def test_an_unseen_caller_walks_through_two_moved_directories(cluster, program):
    with unseeing_pair(cluster, "plain") as (there, here):
        prepare(cluster, "mkdir v/a", "mkdir v/a/b", "put v/a/b/file x")
        p = program(here.path("v"), "stat('a/b/file')")
        prepare(cluster, "rename v/a v/x", "rename v/x/b v/x/y")
        time.sleep(EXPIRED_S)  # until then, a rename may hold the old names
        assert p("cat('x/y/file')") == b"x"


@pytest.mark.long
@pytest.mark.parametrize("mode", ["plain", "cached"])
@pytest.mark.repeats
def test_each_of_several_equal_exchanges_takes_effect(cluster, program, mode):
    nodes = start(cluster, mode, 3)
    pairs = range(8)  # lost exchanges show only if their number is odd
    prepare(cluster, *(f"put v/{name}{pair} {name}" for pair in pairs for name in "ab"))
    line = f"[exchange(f'a{{pair}}', f'b{{pair}}') for pair in {pairs} for _ in range(11)] and 0"
    assert race(program, [node.path("v") for node in nodes], line) == [0] * 3
    assert {nodes[0].read(f"v/a{pair}") for pair in pairs} == {"b"}


@pytest.mark.parametrize("mode", ["cached", "local"])
def test_a_rename_of_a_cached_name_that_has_gone_fails(cluster, program, mode):
    there, here, _ = start(cluster, mode, 3)
    prepare(cluster, "put v/file x", "mkdir v/dir", "put v/link x")
    p = program(here.path("v"))
    for source in "file", "dir":
        warm(here, p, source)
        here.pause()
        os.rename(there.path(f"v/{source}"), there.path(f"v/{source}.taken"))
        p.block(f"rename('{source}', '{source}.taken')")
        here.resume()
        assert p.result() == "ENOENT"
    assert p("link('link', 'other'), stat('link') and rename('link', 'other')") == (None, None)
    wait_applied(there, here)
    assert sorted(os.listdir(there.path("v"))) == ["dir.taken", "file.taken", "link", "other"]


@pytest.mark.release
def test_one_rename_succeeds_while_other_threads_look_for_its_source(cluster, program):
    nodes = start(cluster, "plain", 3)
    prepare(cluster, "mkdir v/new", "mkdir v/cur")
    for first in range(0, 10 * JOBS, JOBS):
        prepare(cluster, *(f"put v/new/{job} x" for job in range(first, first + JOBS)))
    results = race(program, [node.path("v") for node in nodes], f"take_watched({10 * JOBS})")
    assert sorted(job for taken in results for job in taken) == list(range(10 * JOBS))


@pytest.mark.long
@pytest.mark.common_paths  # pruning would take the old names away
@pytest.mark.parametrize("mode", ["plain", "cached"])
def test_names_that_another_node_has_moved_can_be_renamed(cluster, program, mode):
    """The kernel has each under its old name, and repeats a call only once."""
    there, here = start(cluster, mode)
    dirs = "new cur done a a/b new/job new/foreign new/tagged new/way new/one new/two new/held".split()
    files = "1 2 a/b/file new/way/file".split()
    prepare(cluster, *(f"mkdir v/{name}" for name in dirs), *(f"put v/{name} x" for name in files))
    for name in "foreign", "tagged":
        os.chown(there.path(f"v/new/{name}"), 1234, 1234)  # the kernel asks for its ACL
    os.setxattr(there.path("v/new/tagged"), "user.tag", b"x")
    p = program(here.path("v"))
    p.do(f"[stat(name) for name in {dirs + files}]")
    p.do("open('new/held', O_PATH)")  # an entry in use outlives the invalidation of its old name
    time.sleep(EXPIRED_S if mode == "cached" else 0)
    moves = ["1 3", "2 4", "a x", "x/b x/y",
             *(f"new/{name} cur/{name}" for name in "job foreign tagged way one two held".split())]
    prepare(cluster, *("rename v/%s v/%s" % tuple(move.split()) for move in moves))
    renames = [("3", "4"), ("x/y/file", "x/y/renamed"), ("cur/job", "done/job"),
               ("cur/foreign", "done/foreign"), ("cur/tagged", "done/tagged"),
               ("cur/way/file", "cur/way/renamed"), ("cur/one", "cur/two")]
    for source, target in renames:
        ino = os.stat(there.path(f"v/{source}")).st_ino
        assert p(f"rename('{source}', '{target}')") is None, source
        assert p(f"stat('{target}').st_ino, path.exists('{source}')") == (ino, False)
    assert p("rename('cur/held', 'done/held')") is None
    assert os.path.isdir(there.path("v/done/held"))


@pytest.mark.long
@pytest.mark.release
@pytest.mark.common_paths
def test_a_replaced_directory_can_be_renamed_while_others_stat_its_parent(cluster, program):
    """They renew the parent's attributes, so the repeated call may begin with its LOOKUP."""
    _, here = start(cluster, "local")
    names, jobs = ("last", "new", "old"), range(12)
    prepare(cluster, *(f"mkdir v/{name}{job}" for name in names for job in jobs))
    p = program(here.path("v"), "import threading, time")
    p.do("watch = lambda: any(time.sleep(1e-5) for _ in iter(lambda: stat('.'), None))")
    p.do("for _ in range(2): threading.Thread(target=watch, daemon=True).start()")
    pid = p("getpid()")
    for job in jobs:
        last, *_ = p(f"[open(name + '{job}', O_PATH) for name in {names}]")
        prepare(cluster, f"rename v/old{job} v/new{job}", f"rename v/last{job} v/gone{job}")
        eventually("the last invalidation",
                   lambda last=last: os.readlink(f"/proc/{pid}/fd/{last}").endswith("(deleted)"))
        assert p(f"rename('new{job}', 'done{job}')") is None


# ---- Invalidations that wait for a directory's lock -------------------------------------------

# getdents(2) has the lock while it writes to a page that userfaultfd(2) withholds.
HOLDER = """
import ctypes, platform, struct, threading
libc = ctypes.CDLL(None)
pages = libc.syscall({'x86_64': 323, 'aarch64': 282}[platform.machine()], 0)
buffer = mmap.mmap(-1, mmap.PAGESIZE, mmap.MAP_PRIVATE)
at = ctypes.addressof(ctypes.c_char.from_buffer(buffer))
fcntl.ioctl(pages, 0xc018aa3f, struct.pack('3Q', 0xaa, 0, 0))  # UFFDIO_API
fcntl.ioctl(pages, 0xc020aa00, struct.pack('4Q', at, len(buffer), 1, 0))  # UFFDIO_REGISTER
lister = threading.Thread(target=libc.getdents64, args=(open('.', 0), ctypes.c_void_p(at), len(buffer)))
"""


def waits_in(thread, *places):
    eventually(f"a wait in {places}", lambda: proc_text(f"/proc/{thread}/wchan"),
               lambda place: any(part in place for part in places))


class Holder:
    """Holds a directory's lock without any request, or waits in line for it."""

    def __init__(self, program, directory):
        self.program = program(directory, f"exec({HOLDER!r})")

    def begin(self):
        waits_in(self.program("lister.start() or lister.native_id"), "userfault", "rwsem", "iterate_dir")

    def end(self):
        self.program.do("close(pages); lister.join()")

    @contextlib.contextmanager
    def holding(self):
        self.begin()
        yield
        self.end()


def drain(node):
    """A transaction returns once all invalidations are done."""
    commit(node.mount, "put drained x")


@pytest.mark.long
@pytest.mark.parametrize("lock", [*LOCKS, "flock"])
@pytest.mark.repeats("excl", "mkdir", "link", "flock")
def test_the_holder_of_a_lock_sees_a_replaced_file(cluster, program, lock):
    there, here = start(cluster, "cached")
    prepare(cluster, "mkdir v/busy", "put v/busy/file x", "put v/value old", "put v/holder x")
    p, holder = program(here.path("v"), "fd = open('holder', O_RDONLY)"), Holder(program, here.path("v/busy"))
    take = f"({LOCKS[lock]})[0]('lock')" if lock in LOCKS else "fcntl.flock(fd, fcntl.LOCK_EX)"
    os.stat(here.path("v/busy/file"))
    time.sleep(EXPIRED_S)  # since the start
    warm(here, p, "value", "busy/file")
    with holder.holding():
        commit(there.mount, "delete v/busy/file", "put v/next newer", "rename v/next v/value")
        assert p(f"{take} or stat('value').st_size") == 5


@pytest.mark.long
@pytest.mark.parametrize("mode", ["cached", "plain"])
@pytest.mark.repeats
def test_a_busy_directory_holds_up_no_lock_of_a_mapped_file(cluster, program, mode):
    there, here = start(cluster, mode)
    prepare(cluster, "mkdir v/busy", "put v/busy/file x", "put mapped old")
    p = program(here.mount, "fd = open('mapped', O_RDWR); mapping = mmap.mmap(fd, 3); mapping[0]")
    holder = Holder(program, here.path("v/busy"))
    p.do("open('v/busy/file', O_RDONLY)")  # so that the kernel keeps its name
    with holder.holding():
        os.unlink(there.path("v/busy/file"))
        waits_in(costs.threads(here, "names")[0].name, "rwsem", "fuse_reverse_inval_entry")
        commit(there.mount, "put mapped new")
        assert p("fcntl.flock(fd, fcntl.LOCK_EX) or mapping[:]") == b"new"
        p.do("mapping[:] = b'own'; fcntl.flock(fd, fcntl.LOCK_UN)")
        assert there.read("mapped") == "own"


@pytest.mark.long
@pytest.mark.parametrize("mode", ["local", "cached"])
@pytest.mark.repeats
def test_a_rename_fails_if_its_source_has_reached_the_target_in_two_steps(cluster, program, mode):
    there, here = start(cluster, mode)
    prepare(cluster, "mkdir v/busy", "put v/busy/file x", "mkdir v/new", "mkdir v/cur", "put v/new/job x")
    p, holder = program(here.path("v")), Holder(program, here.path("v/busy"))
    warm(here, p, "new/job", "busy/file")
    with holder.holding():
        commit(there.mount, "delete v/busy/file", "rename v/new/job v/cur/a", "rename v/cur/a v/cur/b")
        wait_applied(here, there)
        assert p("stat('cur/b') and rename('new/job', 'cur/b')") == "ENOENT"


@pytest.mark.long
@pytest.mark.parametrize("mode", ["cached", "local"])
@pytest.mark.repeats
def test_unseen_callers_in_line_fail_to_rename_a_cached_name(cluster, program, mode):
    """The second one's lookup is like the first one's repetition. The invalidation is behind both."""
    with unseeing_pair(cluster, mode) as (there, here):
        prepare(cluster, "put v/file x", "mkdir v/dir")
        programs = [program(here.path("v")) for _ in range(2)]
        for source in "file", "dir":
            holder = Holder(program, here.path("v"))
            warm(here, programs[0], source)
            with holder.holding():
                for p in programs:
                    p.start(f"rename('{source}', '{source}.taken')")
                    waits_in(p.process.pid, "rwsem", "renam")
                os.rename(there.path(f"v/{source}"), there.path(f"v/{source}.taken"))
                wait_applied(here, there)
            assert [p.result() for p in programs] == ["ENOENT"] * 2, source


@pytest.mark.long
@pytest.mark.parametrize("moves", [["rename v/job v/done"], ["delete v/job", "rename v/other v/done"]],
                         ids=["same", "other"])
def test_an_unseen_caller_finds_the_target_of_a_rename_that_it_has_lost(cluster, program, moves):
    """The kernel drops the target's entry without a word, so the lookup is no revalidation."""
    with unseeing_pair(cluster, "plain") as (there, here):
        prepare(cluster, "mkdir v/job", "mkdir v/other", "mkdir v/done")
        p = program(here.path("v"), "open('job', O_PATH); open('other', O_PATH)")
        with Holder(program, here.path("v/done")).holding():
            p.start("rename('job', 'done')")
            waits_in(p.process.pid, "rwsem", "vfs_rename", "lock_two")
            prepare(cluster, *moves)
        assert p.result() == "ENOENT"
        assert p("stat('done').st_ino") == os.stat(there.path("v/done")).st_ino


@pytest.mark.long
def test_an_expired_name_is_not_invalidated(cluster, program):
    there, here = start(cluster, "cached")
    prepare(cluster, "mkdir v/busy", "mkdir v/busy/gone")
    holder = Holder(program, here.path("v/busy"))
    with holder.holding():
        time.sleep(EXPIRED_S)
        os.rmdir(there.path("v/busy/gone"))
        program(here.mount, "from transactions import commit").do("commit('.', 'put drained x')")


@pytest.mark.long
@pytest.mark.parametrize("mode", ["local", "cached"])
def test_a_directory_that_is_made_again_outlives_a_queued_invalidation(cluster, program, mode):
    """Without a mkdir here, which in a cached volume would wait for the invalidation."""
    there, here = start(cluster, mode)
    prepare(cluster, "mkdir v/busy", "put v/busy/file x", "mkdir v/build", "put v/build/old x")
    p, holder = program(here.path("v")), Holder(program, here.path("v/busy"))
    warm(here, p, "build", "busy/file")
    with holder.holding():
        commit(there.mount, "delete v/busy/file", "rename v/build v/old", "mkdir v/build")
        wait_applied(here, there)
        assert p("mkdir('build')" if mode == "local" else "listdir('build') or 'EEXIST'") == "EEXIST"
        p.do("chdir('build')")
    drain(here)
    assert p("getcwd()") == here.path("v/build")


@pytest.mark.release
def test_a_directory_that_was_replaced_is_listed_before_its_invalidation(cluster, program):
    there, here = start(cluster, "local")
    prepare(cluster, "mkdir v/busy", "put v/busy/file x", "mkdir v/name", "mkdir v/next", "put v/next/new x")
    p, holder = program(here.path("v")), Holder(program, here.path("v/busy"))
    warm(here, p, "name", "next", "busy/file")
    with holder.holding():
        commit(there.mount, "delete v/busy/file", "rename v/next v/name")
        wait_applied(here, there)
        assert p("listdir('name')") == ["new"]


# Each meets an outdated name, and the kernel repeats its walk. Their results follow.
REPEATED_CALLS = {"missing": ("open('gone', O_WRONLY)", "ENOENT"),
                  "polled": ("open('gone', O_WRONLY)", "ENOENT"),
                  "polled directory": ("open('gone', O_WRONLY)", "ENOENT"),
                  "refused by the kernel": ("open('kind', O_WRONLY)", "EISDIR"),
                  "created": ("close(open('gone', O_WRONLY | O_CREAT))", None),
                  "setxattr": ("setxattr('other', 'user.a', b'1')", None),
                  "truncate": ("truncate('other', 0)", None),
                  "chmod": ("chmod('other', 0o600)", None)}


@pytest.mark.long
@pytest.mark.parametrize("call", REPEATED_CALLS)
@pytest.mark.repeats("polled", "created")
def test_an_append_after_a_repeated_walk_reaches_the_current_file(cluster, program, call):
    """An open for writing gets a removed file only if that open itself has walked again."""
    there, here = start(cluster, "local")
    prepare(cluster, "mkdir v/busy", "put v/busy/file x", "put v/gone x", "put v/other x", "put v/kind x",
            "put v/log old")
    p, holder = program(here.path("v")), Holder(program, here.path("v/busy"))
    warm(here, p, "gone", "other", "kind", "log", "busy/file")
    with holder.holding():
        commit(there.mount, "delete v/busy/file", "delete v/gone", "put v/next new", "rename v/next v/other",
               "delete v/kind", "mkdir v/kind", "put v/next new", "rename v/next v/log")
        wait_applied(here, there)
        line, result = REPEATED_CALLS[call]
        assert p(line) == result
        if call.startswith("polled"):  # this lookup could be the walk's second one
            commit(there.mount, "put v/gone back" if call == "polled" else "mkdir v/gone")
            wait_applied(here, there)
            assert p("stat('gone').st_ino") == os.stat(there.path("v/gone")).st_ino
        p.do("fd = open('log', O_WRONLY | O_APPEND); write(fd, b'er'); close(fd)")
    cluster.wait_equal()
    assert there.read("v/log") == "newer"


@pytest.mark.release
@pytest.mark.parametrize("prefix", ["", "v/"], ids=["in the root", "below it"])
def test_a_creating_open_walks_twice_at_most_if_its_name_returns(cluster, program, prefix):
    """Between its last two lookups, the kernel asks for the attributes of the directory."""
    if KERNEL < (6, 12):
        pytest.skip("before Linux 6.12 a creating open takes the directory's lock before its first lookup")
    there, here = start(cluster, "local")
    prepare(cluster, "mkdir w", "mkdir w/busy", "put w/busy/file x", "mkdir w/d", f"put {prefix}gone x")
    p, observer = program(here.path(prefix)), program(here.path("w"))
    busy, parent = Holder(program, here.path("w/busy")), Holder(program, here.path(prefix))
    warm(here, p, "gone", here.path("w/d"), here.path("w/busy/file"))
    with busy.holding():
        commit(there.mount, "delete w/busy/file", f"delete {prefix}gone")
        wait_applied(here, there)
        with parent.holding():
            p.start("close(open('gone', O_WRONLY | O_CREAT))")
            waits_in(p.process.pid, "rwsem", "path_openat", "open_last_lookups", "lookup_open")
            commit(there.mount, f"put {prefix}gone back", "rename w/d w/e")
            # A path through the root would renew its attributes.
            eventually("the rename", lambda: "e" in observer("listdir('.')"))
        assert p.result() is None


ENTRIES = pytest.mark.parametrize("enter", ["chdir('build')", "fchdir(open('build', O_RDONLY))"],
                                  ids=["chdir", "open"])


def expose_build(there, here, program):
    """In line for the lock are a holder, the mkdir, another holder and the invalidation."""
    p, first, second = program(here.path("v")), *(Holder(program, here.path("v")) for _ in range(2))
    (names,) = costs.threads(here, "names")
    drain(here)
    warm(here, p, "build")
    with first.holding():
        p.start("mkdir('build')")
        waits_in(p.process.pid, "rwsem", "filename_create", "start_dirop")
        second.begin()
        os.rmdir(there.path("v/build"))
        waits_in(names.name, "rwsem", "fuse_reverse_inval_entry")
    assert p.result() is None
    return p, second


@pytest.mark.long
@ENTRIES
def test_a_directory_that_is_made_again_outlives_a_waiting_invalidation(cluster, program, enter):
    there, here = start(cluster, "local")
    prepare(cluster, "mkdir v/build")
    p, second = expose_build(there, here, program)
    p.start(enter)
    eventually("its end or its wait", lambda: readable(p.process.stdout, 0) or is_parked(here))
    second.end()
    assert p.result() is None
    drain(here)
    assert p("getcwd()") == here.path("v/build")


@pytest.mark.release
@ENTRIES
def test_a_directory_that_is_replaced_during_that_wait_is_entered(cluster, program, enter):
    there, here = start(cluster, "local")
    prepare(cluster, "mkdir v/build", "mkdir v/next", "put v/next/new x")
    p, second = expose_build(there, here, program)
    p.start(enter)
    eventually("its end or its wait", lambda: readable(p.process.stdout, 0) or is_parked(here))
    os.rename(there.path("v/next"), there.path("v/build"))
    wait_applied(here, there)
    second.end()
    assert p.result() is None


def is_parked(node):
    return os.getxattr(node.path(".status"), "trusted.raftfs.state").split()[1] != b"0"


@pytest.mark.long
def test_a_nodes_own_changes_need_no_invalidation(cluster, program):
    """It could come after the next mkdir. Here it would wait behind the second holder."""
    (node,) = start(cluster, "local", 1)
    prepare(cluster, "mkdir v/build")
    p, first, second = program(node.path("v")), *(Holder(program, node.path("v")) for _ in range(2))
    drain(node)
    with first.holding():
        p.start("rmdir('build')")
        waits_in(p.process.pid, "rwsem", "rmdir", "start_dirop")
        second.begin()
    assert p.result() is None
    program(node.mount, "from transactions import commit").do("commit('.', 'put drained x')")
    second.end()


def holds_back_locks(node, p):
    """A restart does. Otherwise this unlock is answered before .status, which is read after it."""
    p.start("fcntl.flock(fd, fcntl.LOCK_UN)")
    eventually("its end or its wait", lambda: readable(p.process.stdout, 0) or p.waits())
    node.status()
    return p.waits() or p.result()


@pytest.mark.long
def test_a_restart_hands_over_the_names_of_removed_files(cluster, program):
    """Dropping them only frees space, and busy directories may never let that end."""
    there, here = start(cluster, "plain")
    prepare(cluster, "mkdir v/a", "mkdir v/b", "put v/a/file x", "put v/b/file x", "put v/lock x")
    p = program(here.path("v"), "open('a/file', O_PATH); open('b/file', O_PATH); fd = open('lock', O_RDONLY)")
    first, second = (Holder(program, here.path(f"v/{name}")) for name in "ab")
    with second.holding():
        with first.holding():
            os.unlink(there.path("v/a/file"))
            waits_in(costs.threads(here, "names")[0].name, "rwsem", "fuse_reverse_inval_entry")
            os.unlink(there.path("v/b/file"))
            wait_applied(here, there)
            time.sleep(EXPIRED_S)  # its name is dropped after a second
            here.process.send_signal(signal.SIGUSR2)
            eventually("the restart's beginning", lambda: holds_back_locks(here, p))
        assert here.hear_either("restarted in place", "not restarted")
        assert p.result() is None
        waits_in(costs.threads(here, "names")[0].name, "rwsem", "fuse_reverse_inval_entry")
        program(here.mount, "from transactions import commit").do("commit('.', 'put drained x')")


# ---- All at once ------------------------------------------------------------------------------


@pytest.mark.long
@pytest.mark.parametrize("lock", ["excl", "mkdir"])
@pytest.mark.repeats
def test_a_counter_under_a_lock_file_loses_nothing_in_a_cached_volume(cluster, program, lock):
    nodes = start(cluster, "cached", 3)
    with temporary_files(program, [node.path("v") for node in nodes]):
        check_counter(program, nodes, "v", lock, 8)


# A listing makes the kernel know other nodes' files, which they then remove.
WRITER = """
def write_files(lists):
    number = 0
    while not select.select([0], [], [], 0)[0]:
        number += 1
        close(open(name := f'{getpid()}-{number}', O_RDWR | O_CREAT))
        unlink(name)
        if lists:
            listdir()
"""


@pytest.mark.release
@pytest.mark.parametrize("mode", ["plain", "cached"])
def test_nodes_restart_in_place_beside_twelve_writers_each(cluster, program, mode):
    nodes = start(cluster, mode, 3)
    prepare(cluster, *(f"mkdir v/{name}" for name in "abc"))
    writers = [program(node.path(f"v/{name}"), f"exec({WRITER!r})") for node in nodes for name in "abc" * 4]
    for number, writer in enumerate(writers):
        writer.start(f"write_files({number % 4 == 0})")
    time.sleep(3 * EXPIRED_S)  # for invalidations to pile up
    for node in nodes:
        restart(node)
    assert [writer("pass") for writer in writers] == [None] * len(writers)
    assert not any(os.listdir(nodes[0].path(f"v/{name}")) for name in "abc")
