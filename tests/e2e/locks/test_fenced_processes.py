# SPDX-License-Identifier: MIT
"""The fence judges processes, whichever thread has opened a file, and wherever its descriptor has gone."""
import fcntl
import os
import signal

import pytest

from cluster import PATIENCE_S, until_done
from commands import ctl_json
from lingering import Programs
from locking import opened, wait_free
from preload import preload
from restarts import children, try_restart
from waiting import eventually

pytestmark = pytest.mark.long

HOLD = "fd = open('lock', O_RDWR | O_CREAT); fcntl.flock(fd, fcntl.LOCK_SH)"
MAP = "m = mmap.mmap(data, 0); m[0]"
STORE = "m.write(b'new') and m.flush()"
DAEMONIZE = "fork() and _exit(0); setsid()"  # the child ends with its input
SYS_CLONE3 = 435

PRELUDE = """
import concurrent.futures, ctypes, socket, threading, time
libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_void_p
def in_thread(*call):
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        return pool.submit(*call).result()
def map_and_close(fd, protection):
    page = libc.mmap(None, 3, protection, mmap.MAP_SHARED, fd, ctypes.c_long(0))
    close(fd)
    return page
polls = 0
def poll_lock():
    global polls
    while True:
        try:
            own = open('lock', O_RDWR)
            try:
                fcntl.flock(own, fcntl.LOCK_EX | fcntl.LOCK_NB)
            finally:
                close(own)
        except OSError:
            polls += 1
def count_writes():
    landed, end = 0, polls + 200
    while polls < end:
        try:
            landed += pwrite(data, b'new', 0) > 0
        except OSError:
            pass
    return landed
def count_failures():
    failed, end = 0, polls + 200
    while polls < end:
        try:
            pwrite(data, b'own', 0)
        except OSError:
            failed += 1
    return failed
def serve_without_first_thread():
    def serve():
        sys.stdin.readline()
        try:
            print(repr(pwrite(data, b'new', 0)), flush=True)
        except OSError as e:
            print(repr(errno.errorcode[e.errno]), flush=True)
        sys.stdin.readline()
        _exit(0)
    threading.Thread(target=serve).start()
    print(None, flush=True)
    libc.pthread_exit(None)
"""


class Scene:
    """Programs on a client. Each has a file of its own, and all holders share one lock."""

    def __init__(self, fleet, stuck_opens, wrapper):
        self.stuck_opens = stuck_opens
        fleet.start(1, ["-o", "lock_lease=3"])
        (self.member,) = fleet.nodes
        self.member.wait_level()
        self.node = fleet.new_client(fleet.volume("v", "rw"))
        if stuck_opens:
            preload(self.node, "stuck_open", STUCK_OPENS=str(stuck_opens))
        self.node.start_argv = [*wrapper, *self.node.argv(options=["-o", f"timeout={10 * PATIENCE_S}"])]
        self.node.restart()
        self.node.wait("its health", lambda s: s["health"] == "ok" or "inspection is off" in s["health"])
        self.node.write("lock", "old")
        self.programs = Programs()

    def start(self, name, *steps):
        self.node.write(name, "old")
        program = self.programs(self.node.mount, f"exec({PRELUDE!r}); name = {name!r}")
        for step in steps:
            program.do(step)
            if step == DAEMONIZE:
                program.process.wait(PATIENCE_S)
        return program

    def lose(self):
        self.node.pause()
        with opened(self.member.path("v/lock")) as fd:
            wait_free(fd)
        self.node.resume()
        self.node.hear("lock lease ended")
        until_done(lambda: self.node.write("unrelated", "this process has lost nothing"))

    def block_proc(self, program, name):
        """The node can no longer open that file of the process."""
        marker = self.stuck_opens / f"proc/{program.process.pid}/{name}"
        marker.parent.mkdir(parents=True)
        marker.touch()

    def read(self, name):
        return self.member.read(f"v/{name}")

    def wait_named(self, *ids):
        def names_them(status):
            named = status["health"].partition("Restart process ")[2]
            return {word.split()[0] for word in named.split(", ") if word} == set(map(str, ids))
        self.node.wait(f"the names {ids}", names_them)


@pytest.fixture
def scene(fleet, request, tmp_path):
    kind = getattr(request, "param", None)
    made = Scene(fleet, tmp_path if kind == "stuck_open" else None,
                 ["setpriv", "--bounding-set", "-sys_ptrace"] if kind == "no_ptrace" else [])
    yield made
    made.programs.close([*fleet.nodes, *fleet.clients])


blocks_proc = pytest.mark.parametrize("scene", ["stuck_open"], indirect=True)
cannot_inspect = pytest.mark.parametrize("scene", ["no_ptrace"], indirect=True)
OPEN = "data = open(name, O_RDWR)"


def test_a_thread_that_polls_the_lock_excuses_no_write(scene):
    holders = {"opener": scene.start("opener", OPEN, HOLD),
               "daemon": scene.start("daemon", OPEN, HOLD, DAEMONIZE)}
    for holder in holders.values():
        holder.do("threading.Thread(target=poll_lock, daemon=True).start()")
    scene.lose()
    for name, holder in holders.items():
        assert (holder("count_writes()"), scene.read(name)) == (0, "old")


def test_a_standby_that_polls_the_lock_has_lost_nothing(scene):
    """Its many descriptors make each search slow enough for the other thread to open the file again."""
    scene.start("holder", HOLD)
    scene.lose()
    with opened(scene.member.path("v/lock")) as fd:
        fcntl.flock(fd, fcntl.LOCK_EX)
        standby = scene.start("standby", "idle = [dup(0) for _ in range(200)]", OPEN, MAP,
                              "threading.Thread(target=poll_lock, daemon=True).start()")
        assert standby("count_failures()") == 0
        assert (standby(STORE), scene.read("standby")) == (None, "new")


def test_a_job_in_the_session_of_a_holder_is_fenced_if_the_holder_leads_that(scene):
    """Each job has lost its parent, as after system("job &"). The second holder is its sibling."""
    orphan = "fork() and (wait(), time.sleep(1000)); fork() and _exit(0)"
    sibling = (f"ends = pipe(); fork() or (exec({HOLD!r}), write(ends[1], b'.'), time.sleep(1000));"
               "read(ends[0], 1)")
    jobs = {"service": scene.start("service", HOLD, orphan, "close(fd)", OPEN, MAP),
            "shell": scene.start("shell", sibling, orphan, OPEN, MAP)}
    try:
        scene.lose()
        got = {name: (job(STORE), job("pwrite(data, b'r', 3)"), scene.read(name))
               for name, job in jobs.items()}
        assert got == {"service": ("EIO", "EIO", "old"), "shell": (None, 1, "newr")}
    finally:
        for job in jobs.values():
            os.killpg(job.process.pid, signal.SIGKILL)


def start_as(scene, user, name, *steps):
    scene.node.write(name, "old")
    for path in name, "lock":
        os.chmod(scene.node.path(path), 0o666)
    return scene.start(name, f"setgroups([]); setgid({user}); setuid({user})", *steps)


@cannot_inspect
@pytest.mark.parametrize("steps", [[HOLD], [HOLD, DAEMONIZE]], ids=["opener", "daemon"])
def test_a_hidden_holder_leaves_the_mappings_of_other_users_alone(scene, steps):
    holder = start_as(scene, 5001, "holder", *steps, OPEN, MAP)
    strangers = {"service": start_as(scene, 5002, "service", OPEN, MAP),
                 "daemon": start_as(scene, 5002, "daemon", OPEN, MAP, DAEMONIZE)}
    scene.lose()
    assert (holder(STORE), scene.read("holder")) == ("EIO", "old")
    for name, stranger in strangers.items():
        assert (name, stranger(STORE), scene.read(name)) == (name, None, "new")


@cannot_inspect
def test_a_lost_lock_without_a_visible_holder_is_named(scene):
    holder = start_as(scene, 5001, "holder", HOLD, DAEMONIZE)
    words = f"inode {os.stat(scene.node.path('lock')).st_ino} (opened by user 5001)"
    scene.lose()
    for restarts in False, True:
        if restarts:
            assert try_restart(scene.node.mount).returncode == 0
        scene.node.wait("its name", lambda s: words in s["health"])
        (row,) = ctl_json(scene.node.mount, "locks")
        assert (row["path"], row["state"], row["pid"], row["uid"]) == ("/lock", "lost", None, 5001)
    holder.do("close(fd)")
    scene.node.wait("its end", lambda s: "fenced" not in s["health"])


def test_pages_are_refused_for_the_processes_that_have_lost_a_lock(scene):
    by_thread = "data = in_thread(open, name, O_RDWR)"
    lock_by_thread = "fd = in_thread(open, 'lock', O_RDONLY); in_thread(fcntl.flock, fd, fcntl.LOCK_SH)"
    only_mapped = "map_and_close(fd, mmap.PROT_READ)"
    pass_data = ("ends = socket.socketpair()", "fork() and (socket.send_fds(ends[0], [b'.'],"
                 "[open(name, O_RDWR)]), wait())", "data = socket.recv_fds(ends[1], 1, 1)[1][0]")
    pass_lock = ("ends = socket.socketpair()", f"fork() or (exec({HOLD!r}),"
                 "socket.send_fds(ends[0], [b'.'], [fd]), _exit(0))",
                 "socket.recv_fds(ends[1], 1, 1); wait()")
    losers = {
        "inherited": (OPEN, "fork() and wait()", HOLD),
        "threads": (by_thread, lock_by_thread),
        "daemon": (OPEN, HOLD, DAEMONIZE),
        "daemon-with-mapped-lock": (OPEN, HOLD, only_mapped, DAEMONIZE),
        "child-without-lock": (HOLD, "fork() and wait()", "close(fd)", OPEN),
        "parent-of-zombie": (HOLD, OPEN, "waitid(P_PID, fork() or _exit(0), WEXITED | WNOWAIT)"),
        "passed-data": (*pass_data, HOLD),
        "passed-lock": (*pass_lock, OPEN),
    }
    strangers = {"stranger": (by_thread, MAP), "other-daemon": (OPEN, MAP, DAEMONIZE),
                 "daemon-without-descriptor": (OPEN, "page = map_and_close(data, 3)",
                                               "ctypes.string_at(page, 1)", DAEMONIZE)}
    started = {name: scene.start(name, *steps) for name, steps in (losers | strangers).items()}
    scene.lose()
    bare = "ctypes.memmove(page, b'new', 3) and libc.msync(ctypes.c_void_p(page), 3, 4) or None"
    got = {name: (program(bare if name == "daemon-without-descriptor" else f"exec({MAP!r}) or {STORE}"),
                  scene.read(name)) for name, program in started.items()}
    assert got == dict.fromkeys(losers, ("EIO", "old")) | dict.fromkeys(strangers, (None, "new"))


def test_an_opener_that_has_left_its_lock_to_a_child_is_no_holder(scene):
    """Unless it still has the file mapped. The descendant that answers has another lock and a mapping."""
    leave = "ends = pipe(); fork() or (close(ends[1]), read(ends[0], 1), _exit(0))"
    work = ("fork() and wait()", OPEN, MAP, "fcntl.flock(data, fcntl.LOCK_EX)")
    workers = {"closed": scene.start("closed", HOLD, leave, "close(fd)", *work),
               "mapped": scene.start("mapped", HOLD, leave, "page = map_and_close(fd, mmap.PROT_READ)",
                                     "libc.madvise(ctypes.c_void_p(page), 3, mmap.MADV_DONTFORK)", *work)}
    scene.lose()
    got = {name: (worker(STORE), worker("pwrite(data, b'r', 3)"), scene.read(name))
           for name, worker in workers.items()}
    assert got == {"closed": (None, 1, "newr"), "mapped": ("EIO", "EIO", "old")}


# A child in another session sends its lock at once. It keeps its own descriptor until the socket is closed.
SENDER = ("ends = socket.socketpair()",
          f"fork() or (setsid(), ends[1].close(), exec({HOLD!r}), socket.send_fds(ends[0], [b'.'], [fd]),"
          "ends[0].recv(1), _exit(0))", "select.select([ends[1]], [], [])")
RECEIVE = "fd = socket.recv_fds(ends[1], 1, 1)[1][0]"


def test_a_process_that_receives_a_lost_descriptor_is_fenced(scene):
    """It has been searched before."""
    steps = {"small": RECEIVE, "large": f"close(idle[100]); {RECEIVE}",
             "mapper": f"{RECEIVE}; map_and_close(fd, mmap.PROT_READ)"}
    receivers = {name: scene.start(name, OPEN, *SENDER) for name in steps}
    receivers["large"].do("idle = [dup(0) for _ in range(200)]")
    scene.lose()
    for name, receiver in receivers.items():
        assert receiver("pwrite(data, b'own', 0)") == 3
        receiver.do(steps[name])
        assert (name, receiver("pwrite(data, b'new', 0)"), scene.read(name)) == (name, "EIO", "own")


HIDE = ("idle = [dup(0) for _ in range(600)]", "close(idle[400])")  # the next one is in the middle
END_SENDER = "ends[1].send(b'.')"


def test_a_receiver_with_many_descriptors_is_fenced_once_the_sender_has_closed(scene):
    receiver = scene.start("data", OPEN, *SENDER, *HIDE)
    scene.lose()
    assert receiver("pwrite(data, b'own', 0)") == 3
    receiver.do(f"{RECEIVE}; {END_SENDER}; wait()")
    assert (receiver("pwrite(data, b'new', 0)"), scene.read("data")) == ("EIO", "own")


@pytest.mark.real_deadlines
def test_a_receiver_with_many_descriptors_is_fenced_while_the_sender_stays(scene):
    receiver = scene.start("data", OPEN, *SENDER, *HIDE)
    scene.lose()
    assert receiver("pwrite(data, b'own', 0)") == 3
    receiver.do(RECEIVE)
    eventually("the fence", lambda: receiver("pwrite(data, b'own', 0)") == "EIO", pause_s=0.1)


def test_a_receiver_loses_an_inherited_mapping_once_the_sender_has_closed(scene):
    worker = scene.start("data", *SENDER, OPEN, MAP)
    scene.lose()
    worker.do("(child := fork()) and waitpid(child, 0)")
    worker.do(f"{RECEIVE}; {END_SENDER}")
    scene.wait_named(worker("getpid()"))
    assert (worker(STORE), scene.read("data")) == ("EIO", "old")


@blocks_proc
def test_processes_that_block_the_scan_cost_strangers_nothing(scene):
    """Only the mappings of all processes reveal this holder."""
    for name in "fdinfo", "maps":
        scene.block_proc(scene.start(name), name)
    holder = scene.start("holder", OPEN, MAP, HOLD, "map_and_close(fd, mmap.PROT_READ)", DAEMONIZE)
    stranger = scene.start("stranger", OPEN, MAP, "fcntl.flock(data, fcntl.LOCK_EX)", DAEMONIZE)
    scene.lose()
    assert (holder(STORE), scene.read("holder")) == ("EIO", "old")
    assert (stranger(STORE), stranger("pwrite(data, b'r', 3)"), scene.read("stranger")) == (None, 1, "newr")


@blocks_proc
def test_a_receiver_that_is_found_during_a_scan_causes_another(scene):
    """
    The first receiver's scan has read all descriptors, and waits for the holder's mappings.
    The pause only makes that order likely.
    """
    holder = scene.start("holder", HOLD)
    first, second = (scene.start(name, *SENDER, OPEN, MAP) for name in ("first", "second"))
    scene.lose()
    scene.block_proc(holder, "maps")
    assert first(f"exec({RECEIVE!r}) or mkdir('dir')") == "EIO"
    second.do("time.sleep(0.5); fork() and wait()")
    assert second(f"exec({RECEIVE!r}) or mkdir('dir')") == "EIO"
    assert (second(STORE), scene.read("second")) == ("EIO", "old")


def test_a_receiver_loses_the_mappings_that_it_had(scene):
    store = "m[:] = b'new'"
    steps = {"opener": store, "daemon": store, "closer": f"{store}; close(fd)",
             "worker": f"{store}; libc.mkdir(b'dir', 0)"}
    receivers = {name: scene.start(name, *SENDER, OPEN, MAP) for name in steps}
    receivers["daemon"].do(DAEMONIZE)
    stranger = scene.start("stranger", OPEN, MAP)
    scene.lose()
    receivers["worker"].do("fork() and wait()")
    for name, receiver in receivers.items():
        receiver.do("m[:] = b'own'; m.flush()")
        receiver.do(f"{RECEIVE}; {steps[name]}")
        assert (name, receiver("m.flush()"), scene.read(name)) == (name, "EIO", "own")
    assert (stranger(STORE), scene.read("stranger")) == (None, "new")


def test_a_fenced_process_leaves_no_error_to_the_next_one(scene):
    holder = scene.start("data", HOLD, OPEN, "page = map_and_close(data, mmap.PROT_READ | mmap.PROT_WRITE)")
    scene.lose()
    store = "ctypes.memmove(page, b'bad', 3)"
    assert holder(f"{store} and libc.msync(ctypes.c_void_p(page), 3, 4)") == -1
    holder.start(f"{store} and _exit(0)")
    holder.process.wait(PATIENCE_S)
    assert scene.read("data") == "old"
    scene.programs(scene.node.mount, f"{HOLD}; data = open('data', O_RDWR);"
                   "write(data, b'new'); fsync(data); close(data)")
    assert scene.read("data") == "new"


def test_idle_holders_are_named_until_they_close_the_lock(scene):
    daemon, later = scene.start("daemon", HOLD, DAEMONIZE), scene.start("later", HOLD)
    headless = scene.start("headless", OPEN, HOLD, DAEMONIZE)
    scene.start("waiter", "fd = open('lock', O_RDWR)")
    daemon_id, headless_id = daemon("getpid()"), headless("getpid()")
    assert headless("serve_without_first_thread()") is None
    scene.lose()
    scene.wait_named(daemon_id, later.process.pid, headless_id)
    assert headless("") == "EIO"
    headless.start("")
    later.do(DAEMONIZE)
    daemon.do("close(fd)")
    scene.wait_named(later("getpid()"))
    later.do("close(fd)")
    scene.node.wait_healthy()


def test_holders_in_another_pid_namespace_count_as_one(cluster):
    other, node = cluster.add(), cluster.add()
    other.start(options=["-o", "lock_lease=3,voters=1"])
    node.start_argv = ["unshare", "--pid", "--fork", "--kill-child", *node.argv(other.address),
                       "-o", f"lock_lease=3,voters=1,timeout={10 * PATIENCE_S}"]
    node.restart()
    (daemon,) = children(node.process.pid)
    programs = Programs()
    try:
        node.wait_level()
        holders = [programs(node.mount, HOLD.replace("'lock'", repr(name))) for name in ("lock", "second")]
        node.write("data", "old")
        holders[0].do("import mmap; data = open('data', O_RDWR)")
        stranger = programs(node.mount, "data = open('data', O_WRONLY)")
        os.kill(daemon, signal.SIGSTOP)
        with opened(other.path("lock")) as fd:
            wait_free(fd)
        os.kill(daemon, signal.SIGCONT)
        node.hear("process 0 is fenced")
        assert [holder("write(fd, b'x')") for holder in holders] == ["EIO"] * 2
        assert [program("pwrite(data, b'new', 0)") for program in (holders[0], stranger)] == ["EIO"] * 2
        assert holders[0](f"exec({MAP!r}) or {STORE}") == "EIO"
        assert (holders[0]("unlink('data')"), other.read("data")) == ("EIO", "old")
        node.wait("the reason", lambda s: "outside the daemon's PID namespace" in s["health"])
        assert node.metric("fenced_processes") == 1
        for holder in holders:
            holder.do("close(fd)")
        node.hear("process 0 is no longer fenced")
        assert stranger("mkdir('directory')") is None
    finally:
        os.kill(daemon, signal.SIGCONT)
        programs.close([])
        os.kill(daemon, signal.SIGTERM)
        assert node.reap() == 0


def test_a_process_with_the_id_of_a_dead_opener_has_lost_nothing(scene):
    daemon = scene.start("daemon", HOLD, DAEMONIZE)
    reused = daemon.process.pid
    stranger = scene.start("stranger", f"ids = (ctypes.c_int * 1)({reused})",
                           f"clone_args = (ctypes.c_uint64 * 10)(0, 0, 0, 0, {signal.SIGCHLD:d}, 0, 0, 0,"
                           "ctypes.addressof(ids), 1)",
                           f"libc.syscall({SYS_CLONE3}, clone_args, ctypes.c_size_t(80)) and wait()",
                           OPEN, MAP, "fcntl.flock(data, fcntl.LOCK_EX)")
    assert stranger("getpid()") == reused
    scene.lose()
    assert (stranger(STORE), stranger("pwrite(data, b'r', 3)"), scene.read("stranger")) == (None, 1, "newr")
    assert daemon("mkdir('conclusion')") == "EIO"
