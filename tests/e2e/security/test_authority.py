# SPDX-License-Identifier: MIT
"""A request has the rights that its caller had when it made the call, and no more.

The kernel checks nothing in a transaction or in the event files, so these show any difference.
src/fuse/caller/credentials.h lists the ways in which a request can arrive without its caller.
"""
import contextlib
import ctypes
import errno
import mmap
import os
import pickle
import shutil
import signal
import struct
import subprocess
import threading

import pytest

from async_io import Aio, Burst
from cluster import PATIENCE_S, RAFTFS
from released import LEVELS, PREVIOUS, released
from restarts import children, install, proc_text, restart, restart_twice
from surroundings import KERNEL
from transactions import attempt, commit, read_text, write_text
from waiting import eventually

USER, OTHER, GROUP = 65534, 1234, 4242
CHOWN, DAC_OVERRIDE, DAC_READ_SEARCH, FOWNER, FSETID, SETGID, SETUID = 1, 2, 4, 8, 16, 64, 128
CONTAINER = CHOWN | DAC_OVERRIDE | FOWNER | FSETID | SETGID | SETUID
# To be asynchronous on a file that the daemon opens for direct I/O. It may have ended a little earlier.
AIO_NEEDS_O_DIRECT = KERNEL < (7, 3)
LIBC = ctypes.CDLL(None, use_errno=True)
PR_SET_KEEPCAPS, PR_SET_NAME, CAPABILITY_VERSION_3, CLONE_NEWUSER = 8, 15, 0x20080522, 0x10000000
CLONE3 = 435  # the same on all architectures


def populate(node):
    made = node.shell(f"""set -e; mkdir -m 777 public; mkdir -m 700 closed
        mkdir -m 770 group; mkdir -m 707 not-group; echo secret > secret; chmod 600 secret
        chown {OTHER}:{GROUP} secret closed group not-group""")
    assert made.returncode == 0, made
    return node


@pytest.fixture
def node(cluster):
    cluster.start(1, ["-o", "timeout=30"])
    cluster.nodes[0].wait_level()
    return populate(cluster.nodes[0])


@pytest.fixture
def released_node(cluster):
    node = cluster.add()
    node.program = f"{cluster.top}/raftfs"
    install(node.program, released(PREVIOUS))
    cluster.start_all(["-o", "timeout=30"])
    node.wait_level(LEVELS[PREVIOUS])
    return populate(node)


def upgrade(node):
    install(node.program, RAFTFS)
    restart(node)


# ---- Callers ----

def set_capabilities(bits, permitted=0):
    header = ctypes.create_string_buffer(struct.pack("Ii", CAPABILITY_VERSION_3, 0))
    assert LIBC.capset(header, struct.pack("6I", bits, bits | permitted, 0, 0, 0, 0)) == 0


def become(uid, groups=(), capabilities=0):
    assert LIBC.prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0) == 0
    os.setgroups(groups)
    os.setresgid(uid, uid, uid)
    os.setresuid(uid, uid, uid)
    set_capabilities(capabilities)


def enter_user_namespace():
    """As `unshare -r`: all capabilities, but only over root's files."""
    assert LIBC.unshare(CLONE_NEWUSER) == 0, os.strerror(ctypes.get_errno())
    for name, text in ("setgroups", "deny"), ("uid_map", "0 0 1"), ("gid_map", "0 0 1"):
        with open(f"/proc/self/{name}", "w") as f:
            f.write(text)


LIMITED_ROOTS = {"no capabilities": lambda: become(0), "user namespace": enter_user_namespace}


def in_child(node, *steps):
    """Calls the functions in a process of its own, in the mount point. Returns the last result."""
    source, sink = os.pipe()
    pid = os.fork()
    if pid == 0:
        try:
            os.chdir(node.mount)
            os.write(sink, pickle.dumps([step() for step in steps][-1]))
        except BaseException as e:
            os.write(sink, pickle.dumps(e))
        finally:
            os._exit(0)
    os.close(sink)
    with open(source, "rb") as f:
        result = pickle.load(f)
    os.waitpid(pid, 0)
    if isinstance(result, BaseException):
        raise result
    return result


@contextlib.contextmanager
def opened_by(node, name, flags, uid, groups=()):
    """A descriptor of this process that was opened with those credentials, and no capabilities."""
    root, own_groups = os.open(node.mount, os.O_PATH), os.getgroups()
    try:
        os.setgroups(groups)
        os.setegid(uid)
        os.seteuid(uid)
        fd = os.open(name, flags, dir_fd=root)
    finally:
        os.seteuid(0)
        os.setegid(0)
        os.setgroups(own_groups)
        os.close(root)
    try:
        yield fd
    finally:
        os.close(fd)


def make_events(node):
    for name in "closed/a", "group/b", "public/end":
        os.mkdir(node.path(name))


def read_events(fd):
    """The paths up to the last of make_events()."""
    text = ""
    while "/public/end/" not in text:
        text += os.read(fd, 65536).decode()
    return [line.split()[-1] for line in text.splitlines() if " /" in line]


# ---- AIO ----

@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    """aio_then_exec, and copies of sleep(1) that gain privileges. Reachable by descriptor only."""
    top = tmp_path_factory.mktemp("programs")
    subprocess.run([*os.environ.get("CC", "cc").split(), "-std=gnu23", "-D_GNU_SOURCE",
                    "-o", top / "aio_then_exec",
                    f"{os.path.dirname(__file__)}/aio_then_exec.c"], check=True)
    for name in "setuid", "capable":
        shutil.copy(shutil.which("sleep"), top / name)
    os.chmod(top / "setuid", 0o4755)
    os.setxattr(top / "capable", "security.capability", struct.pack("<5I", 0x02000001, DAC_OVERRIDE, 0, 0, 0))
    os.chmod(top, 0o755)
    fd = os.open(top, os.O_PATH)
    yield fd
    os.close(fd)
    shutil.rmtree(top)


@contextlib.contextmanager
def late_request(node, programs, program, fd, *text):
    """The daemon reads the request once the caller has executed the program."""
    def has_submitted():
        return any(proc_text(f"/proc/{pid}/comm") == f"{program}\n"
                   and "CapEff:\t0000000000000000" not in proc_text(f"/proc/{pid}/status")
                   or proc_text(f"/proc/{pid}/wchan") == "request_wait_answer"
                   for pid in children(process.pid))

    # A copy that is closed on exec would send a FLUSH to the paused daemon.
    process = subprocess.Popen(["sh", "-c", 'echo; kill -STOP $$; exec "$@"', "sh",
                                f"/proc/self/fd/{programs}/aio_then_exec",
                                f"/proc/self/fd/{programs}/{program}", *text],
                               stdin=fd, stdout=subprocess.PIPE, text=True, pass_fds=[programs],
                               user=USER, group=USER, extra_groups=[])
    try:
        assert process.stdout.readline() == "\n"
        os.waitpid(process.pid, os.WUNTRACED)
        node.pause()
        try:
            process.send_signal(signal.SIGCONT)
            eventually("the request", has_submitted)
        finally:
            node.resume()
        yield process
    finally:
        process.kill()
        process.wait()


def check_late_transactions(node, programs, descriptors):
    for fd, program, line in descriptors:
        with late_request(node, programs, program, fd, f"{line}\ncommit\n") as process:
            result, output = process.communicate(timeout=PATIENCE_S)[0].split("\n", 1)
        assert -int(result) in (errno.EACCES, errno.EPERM) and output.startswith("error "), (program, output)
    assert node.read("secret") == "secret\n"


def open_transactions(stack, node):
    """By the user, and by root for the user."""
    return [(stack.enter_context(opened_by(node, ".raft/txn", os.O_RDWR | os.O_DIRECT, uid)), program, line)
            for uid in (USER, 0) for program in ("setuid", "capable")
            for line in ("get secret", "put secret x")]


def test_aio_gains_nothing_by_exec(node, programs):
    with contextlib.ExitStack() as stack:
        check_late_transactions(node, programs, open_transactions(stack, node))


@pytest.mark.release
def test_aio_gains_nothing_on_a_mount_that_was_taken_over(released_node, programs):
    node = released_node
    with contextlib.ExitStack() as stack:
        earlier = open_transactions(stack, node)
        member = stack.enter_context(opened_by(node, ".raft/txn", os.O_RDWR, USER, [GROUP]))
        upgrade(node)
        later = open_transactions(stack, node)
        restart(node)
        check_late_transactions(node, programs, earlier + later)
        assert in_child(node, lambda: become(USER, [GROUP]),
                        lambda: write_text(member, "put group/k v\ncommit\n")) is None


@pytest.mark.parametrize("taken_over", [False, pytest.param(True, marks=pytest.mark.release)])
def test_aio_sees_no_more_events_by_exec(request, programs, taken_over):
    node = request.getfixturevalue("released_node" if taken_over else "node")
    if taken_over:
        upgrade(node)
    with contextlib.ExitStack() as stack:
        fds = [stack.enter_context(opened_by(node, ".raft/events", os.O_RDONLY | os.O_DIRECT, uid))
               for uid in (USER, USER, 0, 0)]
        make_events(node)
        for fd, program in zip(fds, ["capable", "setuid"] * 2):
            with late_request(node, programs, program, fd) as process:
                output = process.communicate(timeout=PATIENCE_S)[0]
            assert "/closed/" not in output and "/group/" not in output
            assert "/public/end/" in output or (program == "setuid" and output == f"{-errno.EPERM}\n")


def submit(fd, line):
    """The queue of a write by AIO."""
    text = f"{line}\ncommit\n".encode()
    queue = Burst(1, len(text))
    queue.buffer[:] = text
    queue.submit(Aio.WRITE, fd)
    return queue


def fork_with_id(pid):
    wanted = ctypes.c_int(pid)
    arguments = struct.pack("11Q", 0, 0, 0, 0, signal.SIGCHLD, 0, 0, 0, ctypes.addressof(wanted), 1, 0)
    return ctypes.PyDLL(None).syscall(CLONE3, arguments, ctypes.c_size_t(len(arguments)))


@pytest.mark.each_parameter
@pytest.mark.parametrize("line, error",
                         [("get secret", "EACCES"), ("put group/k v", "EACCES"), ("put public/k v", None)])
def test_aio_gains_nothing_from_the_next_owner_of_its_thread_id(node, line, error):
    """That process has the same user and group, but a further group and a capability."""
    def program(fd):
        queues = []

        def as_user():
            LIBC.setfsgid(USER)  # these two change only the calling thread
            LIBC.setfsuid(USER)
            queues.append(submit(fd, line))

        thread = threading.Thread(target=as_user)
        os.kill(node.process.pid, signal.SIGSTOP)
        try:
            eventually("the pause", lambda: set(node.thread_states()) == {"T"})
            thread.start()
            thread.join()
            heirs = []
            eventually("the free id", lambda: heirs.append(fork_with_id(thread.native_id)) or heirs[-1] >= 0)
            if heirs[-1] == 0:
                become(USER, [GROUP], DAC_OVERRIDE)
                os.kill(os.getpid(), signal.SIGSTOP)
            assert os.WIFSTOPPED(os.waitpid(thread.native_id, os.WUNTRACED)[1])
        finally:
            os.kill(node.process.pid, signal.SIGCONT)
        results = queues[0].reap(1, PATIENCE_S)
        os.kill(thread.native_id, signal.SIGKILL)
        os.waitpid(thread.native_id, 0)
        return errno.errorcode.get(-results[0])

    with opened_by(node, ".raft/txn", os.O_RDWR | os.O_DIRECT, USER) as fd:
        assert in_child(node, lambda: program(fd)) == error


def test_aio_is_answered_while_execve_waits_for_it(node):
    """On some kernels the process then holds a lock that parts of /proc need (caller.h)."""
    with opened_by(node, ".raft/txn", os.O_RDWR | os.O_DIRECT, 0) as fd:
        pid = os.fork()
        if pid == 0:
            try:
                os.dup2(fd, 0)
                os.kill(os.getpid(), signal.SIGSTOP)
                queue = submit(0, "put closed/k v")
                os.execv(shutil.which("true"), ["true", str(queue.context.value)])
            finally:
                os._exit(1)
        os.waitpid(pid, os.WUNTRACED)
        node.pause()
        try:
            os.kill(pid, signal.SIGCONT)
            eventually("the execve", lambda: proc_text(f"/proc/{pid}/statm").split()[3] == "0")
        finally:
            node.resume()
        assert os.waitpid(pid, 0)[1] == 0
    assert node.read("closed/k") == "v"


# ---- io_uring ----

class Ring:
    """One operation at a time, always by a worker thread that is as old as the ring."""
    SETUP, ENTER, REGISTER = 425, 426, 427  # the same on all architectures
    NOP, READ, WRITE, MKDIRAT, ASYNC, SQES = 0, 22, 23, 37, 16, 0x10000000
    REGISTER_PERSONALITY, REGISTER_IOWQ_MAX_WORKERS = 9, 19

    def __init__(self):
        parameters = ctypes.create_string_buffer(120)
        self.fd = LIBC.syscall(self.SETUP, 1, parameters)
        assert self.fd >= 0, f"io_uring: {os.strerror(ctypes.get_errno())}"
        fields = struct.unpack("30I", parameters)
        self.sq_tail, self.cq_head, self.cqes = fields[11], fields[20], fields[25]
        self.rings = mmap.mmap(self.fd, fields[16] + 4)
        self.entry = mmap.mmap(self.fd, 64, offset=self.SQES)
        self.count = 0
        # There are two pools of workers. Which one reads and writes a regular file depends on the
        # kernel, and a pool grows unless its worker is idle. So each gets its only worker now.
        one_each = (ctypes.c_uint * 2)(1, 1)
        assert LIBC.syscall(self.REGISTER, self.fd, self.REGISTER_IOWQ_MAX_WORKERS, one_each, 2) == 0
        with open(os.devnull, "w") as null:
            assert self.run(self.NOP, -1, b"", 0) is self.run(self.WRITE, null.fileno(), b"x", 1) is None
        assert len(os.listdir("/proc/self/task")) == 3

    def personality(self):
        return LIBC.syscall(self.REGISTER, self.fd, self.REGISTER_PERSONALITY, None, 0)

    def run(self, opcode, fd, data, length, personality=0, meanwhile=lambda: None):
        """The name of the errno, or None."""
        buffer = ctypes.create_string_buffer(data)
        self.entry[:] = struct.pack("BBHiQQIIQHH20x", opcode, self.ASYNC, 0, fd, 0, ctypes.addressof(buffer),
                                    length, 0, 0, 0, personality)
        struct.pack_into("I", self.rings, self.sq_tail, self.count + 1)
        assert LIBC.syscall(self.ENTER, self.fd, 1, 0, 0, None, None) == 1
        meanwhile()
        assert LIBC.syscall(self.ENTER, self.fd, 0, 1, 1, None, None) == 0
        result, = struct.unpack_from("i", self.rings, self.cqes + 16 * (self.count % 2) + 8)
        self.count += 1
        self.data = buffer.raw[:max(result, 0)]
        struct.pack_into("I", self.rings, self.cq_head, self.count)
        return errno.errorcode[-result] if result < 0 else None

    def commit(self, fd, line, personality=0, meanwhile=lambda: None):
        text = f"{line}\ncommit\n".encode()
        return self.run(self.WRITE, fd, text, len(text), personality, meanwhile)

    def mkdir(self, path, personality=0):
        return self.run(self.MKDIRAT, -100, path.encode(), 0o755, personality)


@pytest.mark.parametrize("uid", [USER, 0])
def test_an_io_uring_worker_has_the_rights_of_its_process(node, uid):
    def program():
        ring = Ring()
        fds = [os.open(".raft/txn", os.O_RDWR) for _ in range(3)]
        become(uid, [GROUP])
        lines = "get secret", "put not-group/k v", "put group/k v"
        return [ring.commit(fd, line) for fd, line in zip(fds, lines)] + [ring.mkdir("group/d")]

    assert in_child(node, program) == ["EACCES", "EACCES", None, None]
    assert sorted(os.listdir(node.path("group"))) == ["d", "k"]


def get_secret_late(node, queue, at_start, at_submission, afterwards):
    """
    The errno's name, or the value. The capabilities are the effective ones when the queue is made,
    when the write is submitted, and when the daemon reads it. The opener has them all.
    """
    def change_and_resume():
        set_capabilities(afterwards, CONTAINER)
        os.kill(node.process.pid, signal.SIGCONT)

    def by_aio(aio, fd):
        try:
            aio.write(fd, b"get secret\ncommit\n", 0, change_and_resume)
        except OSError as e:
            return errno.errorcode[e.errno]

    def program():
        fd = os.open(".raft/txn", os.O_RDWR | (os.O_DIRECT if queue is Aio and AIO_NEEDS_O_DIRECT else 0))
        set_capabilities(at_start, CONTAINER)
        made = queue()
        set_capabilities(at_submission, CONTAINER)
        os.kill(node.process.pid, signal.SIGSTOP)
        eventually("the pause", lambda: set(node.thread_states()) == {"T"})
        error = by_aio(made, fd) if queue is Aio else made.commit(fd, "get secret", 0, change_and_resume)
        return error or read_text(fd).split()[-1]

    return in_child(node, program)


@pytest.mark.parametrize("queue", [Ring, Aio])
def test_capabilities_that_are_raised_after_the_submission_give_nothing(node, queue):
    """A request shows that only of CAP_FSETID; src/fuse/caller/credentials.h has the limit."""
    assert get_secret_late(node, queue, 0, 0, CONTAINER) == "EACCES"
    assert get_secret_late(node, queue, CONTAINER, 0, CONTAINER) == "EACCES"
    assert get_secret_late(node, queue, CONTAINER, CONTAINER, CONTAINER) == "secret\\012"
    assert get_secret_late(node, queue, DAC_OVERRIDE, DAC_OVERRIDE, DAC_OVERRIDE) == "secret\\012"


def test_an_io_uring_worker_gains_no_capabilities_that_are_raised_later(node):
    """Here the request does not show the change: only the worker's own capabilities do."""
    assert get_secret_late(node, Ring, 0, 0, DAC_OVERRIDE) == "EACCES"
    assert get_secret_late(node, Ring, FSETID, FSETID, CONTAINER) == "EACCES"


def test_an_io_uring_worker_keeps_the_capabilities_of_its_user_namespace(node):
    """Its writes always say that it lacks CAP_FSETID."""
    node.write("sealed", "value")
    os.chmod(node.path("sealed"), 0)
    assert in_child(node, enter_user_namespace,
                    lambda: Ring().commit(os.open(".raft/txn", os.O_RDWR), "get sealed")) is None


def test_a_waiting_writer_keeps_its_capabilities_whatever_its_write_says(node):
    """In a namespace that maps every id it says that CAP_FSETID is missing, as under a security module."""
    node.write("sealed", "value")
    os.chmod(node.path("sealed"), 0)
    script = "echo ready; read line; printf 'get sealed\\ncommit' | dd oflag=direct of=.raft/txn"
    with subprocess.Popen(["unshare", "--user", "sh", "-c", script],
                          cwd=node.mount, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as job:
        assert job.stdout.readline() == b"ready\n"
        for name in "uid_map", "gid_map":
            with open(f"/proc/{job.pid}/{name}", "w") as f:
                f.write("0 0 4294967295")
        job.communicate(b"\n", timeout=PATIENCE_S)
    assert job.returncode == 0


def test_an_io_uring_personality_has_only_its_own_rights(node):
    def program():
        ring = Ring()
        os.setgroups([GROUP])
        os.setegid(USER)
        os.seteuid(USER)
        member, fds = ring.personality(), [os.open(".raft/txn", os.O_RDWR) for _ in range(3)]
        os.seteuid(0)
        os.setegid(0)
        os.setgroups([])
        results = [ring.commit(fd, line, member)
                   for fd, line in zip(fds, ["get secret", "put not-group/k v", "put public/k v"])]
        lent = ring.commit(os.open(".raft/txn", os.O_RDWR), "put not-group/k v", member)
        return results + [lent, ring.mkdir("group/d", member)]

    assert in_child(node, program) == ["EACCES", "EACCES", None, "EPERM", None]
    assert [os.stat(node.path(name)).st_uid for name in ("public/k", "group/d")] == [USER, USER]


def test_an_io_uring_read_ends_with_the_file(node):
    """It would not if AIO were made synchronous, by declining FUSE_ASYNC_DIO."""
    def program():
        ring = Ring()
        return ring.run(Ring.READ, os.open("secret", os.O_RDONLY), bytes(20), 20), ring.data

    assert in_child(node, program) == (None, b"secret\n")


# ---- Writeback ----

def write_through_mapping(fd, text):
    """The errno of msync(2), or of mmap(2) before Linux 6.6."""
    try:
        with mmap.mmap(fd, mmap.PAGESIZE) as pages:
            pages[:] = text.encode().ljust(mmap.PAGESIZE)
            pages.flush()
    except OSError as e:
        return e.errno
    return 0


def test_writeback_is_no_transaction(node):
    """It arrives as uid 0, whichever process has written."""
    def by_user(fd):
        return in_child(node, lambda: become(USER), lambda: write_through_mapping(fd, "put secret x\ncommit"))

    with opened_by(node, ".raft/txn", os.O_RDWR, 0) as fd:
        assert by_user(fd) in (errno.EINVAL, errno.ENODEV)
    assert node.read("secret") == "secret\n"


def test_refused_writeback_fails_no_later_transaction(node):
    """The kernel keeps the error with the inode, for the next close(2)."""
    def dirty_a_page():
        fd = os.open(".raft/txn", os.O_RDWR)
        LIBC.mmap.restype = ctypes.c_void_p
        page = LIBC.mmap(None, mmap.PAGESIZE, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, fd, 0)
        os.close(fd)
        if ctypes.c_long(page).value != -1:
            ctypes.memset(page, ord("x"), 1)

    in_child(node, lambda: become(USER), dirty_a_page)
    for _ in range(3):
        commit(node.mount, "put k v")


def test_writeback_is_no_admin_request(node):
    with opened_by(node, ".raft/snapshot", os.O_RDWR, 0) as fd:
        assert write_through_mapping(fd, "now") in (errno.EINVAL, errno.ENODEV)
    assert os.listdir(node.path(".raft/snapshots")) == []


# ---- Openers ----

def test_no_more_than_the_opener_had(node):
    """Also after a restart in place."""
    with contextlib.ExitStack() as stack:
        def opened(name, flags, groups):
            return stack.enter_context(opened_by(node, name, flags, USER, groups))

        def writes(fd, line, groups, capabilities=0):
            return in_child(node, lambda: become(USER, groups, capabilities),
                            lambda: write_text(fd, f"{line}\ncommit\n"))

        plain = [opened(".raft/txn", os.O_RDWR, []) for _ in range(2)]
        member = [opened(".raft/txn", os.O_RDWR, [GROUP]) for _ in range(2)]
        events = [opened(".raft/events", os.O_RDONLY, groups) for groups in ([], [GROUP], [GROUP])]
        restart_twice(node)
        assert writes(plain[0], "get secret", [], DAC_OVERRIDE) == "EACCES"
        assert writes(plain[1], "put group/k v", [GROUP]) == "EACCES"
        assert writes(member[0], "put group/k v", []) == "EACCES"
        assert writes(member[1], "put group/k v", [GROUP]) is None
        make_events(node)
        assert read_events(events[0]) == ["/public/end/"]
        assert read_events(events[1])[-2:] == ["/group/b/", "/public/end/"]
        assert in_child(node, lambda: become(USER), lambda: read_events(events[2])) == ["/public/end/"]


def test_rights_that_are_dropped_between_open_and_commit_are_gone(node):
    def program(before, change, line):
        become(*before)
        fds = [os.open(".raft/txn", os.O_RDWR) for _ in range(2)]
        first = write_text(fds[0], f"{line}\ncommit\n")
        assert write_text(fds[1], f"{line}\n") is None
        change()
        return first, write_text(fds[1], "commit\n")

    for case in [((USER, [GROUP], SETGID), lambda: os.setgroups([]), "put group/k v"),
                 ((USER, [], DAC_OVERRIDE), lambda: set_capabilities(0), "get secret"),
                 ((0, [], CONTAINER), lambda: set_capabilities(0), "get secret"),
                 ((0, [], CONTAINER), lambda: LIBC.unshare(CLONE_NEWUSER), "get secret")]:
        assert in_child(node, lambda: program(*case)) == (None, "EACCES"), case


def test_the_umask_is_that_at_commit(node):
    with opened_by(node, ".raft/txn", os.O_RDWR, 0) as fd:
        assert in_child(node, lambda: os.umask(0o077), lambda: write_text(fd, "put k v\ncommit\n")) is None
    assert os.stat(node.path("k")).st_mode & 0o777 == 0o600


def test_a_kept_descriptor_lends_nothing(node):
    """It is passed on with O_PATH; each transaction has the rights of the process that opens it again."""
    def run(line):
        return write_text(os.open(f"/proc/self/fd/{kept}", os.O_RDWR), f"{line}\ncommit\n")

    with opened_by(node, ".raft/txn", os.O_PATH, 0) as kept:
        assert in_child(node, lambda: run("get secret")) is None
        assert in_child(node, lambda: become(USER),
                        lambda: (run("get secret"), run("put public/k v"))) == ("EACCES", None)
    assert os.stat(node.path("public/k")).st_uid == USER


def test_the_name_of_a_thread_gives_it_no_group(node):
    name = f"\nGroups:\t{GROUP}".encode()
    assert in_child(node, lambda: become(USER), lambda: LIBC.prctl(PR_SET_NAME, name, 0, 0, 0),
                    lambda: attempt(".", "put group/k v").error) == "EACCES"


@pytest.mark.parametrize("count", [600, 5000])
def test_capabilities_are_found_behind_a_long_list_of_groups(node, count):
    """They make /proc/TID/status longer than one read."""
    groups = [GROUP, *range(100000, 100000 + count)]
    lines = "get secret", "put group/k v", "put secret x"
    assert in_child(node, lambda: become(USER, groups, DAC_READ_SEARCH),
                    lambda: [attempt(".", line).error for line in lines]) == [None, None, "EACCES"]


def test_root_lends_only_what_it_has(node):
    def program(capabilities):
        become(0, [], capabilities | SETUID | SETGID)
        fd = os.open(".raft/txn", os.O_RDWR)
        become(OTHER)
        return write_text(fd, "get secret\ncommit\n"), read_text(fd).split()[-1]

    assert in_child(node, lambda: program(0))[0] == "EPERM"
    assert in_child(node, lambda: program(CONTAINER)) == (None, "secret\\012")


def test_ambient_capabilities_count_on_a_descriptor_of_root(node):
    setpriv = f"setpriv --reuid={USER} --regid={USER} --clear-groups"
    for options, status in ("", 1), ("--inh-caps=+dac_override --ambient-caps=+dac_override", 0):
        r = node.shell(f"printf 'get secret\\ncommit' | {setpriv} {options} cat > .raft/txn")
        assert r.returncode == status, r


# ---- Root without capabilities ----

@pytest.mark.parametrize("limit", LIMITED_ROOTS)
def test_limited_root_in_transactions(node, limit):
    lines = "get secret", "put secret x", "if secret equals x", "mkdir closed/d", "put own v"
    assert in_child(node, LIMITED_ROOTS[limit],
                    lambda: [attempt(".", line).error for line in lines]) == ["EACCES"] * 4 + [None]
    os.chmod(node.path("own"), 0o4755)
    in_child(node, LIMITED_ROOTS[limit], lambda: commit(".", "put own w"))
    assert os.stat(node.path("own")).st_mode & 0o7777 == 0o755


@pytest.mark.parametrize("limit", LIMITED_ROOTS)
def test_limited_root_sees_only_its_events(node, limit):
    with opened_by(node, ".raft/events", os.O_RDONLY, 0) as fd:
        make_events(node)
        assert in_child(node, LIMITED_ROOTS[limit], lambda: read_events(fd)) == ["/public/end/"]


def test_root_in_a_container_keeps_its_rights(node):
    with opened_by(node, ".raft/events", os.O_RDONLY, 0) as fd:
        os.makedirs(node.path("removed/a"))
        shutil.rmtree(node.path("removed"))
        make_events(node)
        seen = in_child(node, lambda: become(0, [], CONTAINER),
                        lambda: commit(".", "put secret x", "mkdir closed/d"), lambda: read_events(fd))
    assert {"/removed/a/", "/closed/a/"} <= set(seen) and node.read("secret") == "x"


def test_a_daemon_with_the_proc_of_another_pid_namespace(cluster):
    """Root outside its namespace has all capabilities, and inside those that it holds."""
    node = cluster.add()
    program, node.program = os.path.abspath(node.program), f"{cluster.top}/contained"
    install(node.program, script=f'exec unshare --pid --fork {program} "$@"')
    node.start()
    daemon, = children(node.process.pid)

    def gets_secret(*command):
        script = "printf 'get secret\\ncommit' | cat > .raft/txn"
        return subprocess.run([*command, "sh", "-c", script], cwd=node.mount).returncode == 0

    try:
        node.wait_level()
        populate(node)
        inside = "nsenter", f"--target={daemon}", "--pid"
        assert gets_secret() and gets_secret(*inside)
        assert not gets_secret(*inside, "setpriv", "--bounding-set=-all", "--inh-caps=-all")
    finally:
        os.kill(daemon, signal.SIGTERM)
        assert node.reap() == 0


@pytest.mark.parametrize("limit", LIMITED_ROOTS)
def test_limited_root_expires_only_what_it_could_delete(node, limit):
    def set_ttl(name):
        os.setxattr(name, "user.raftfs.ttl", b"1")

    made = node.shell(f"mkdir -m 755 theirs; : > theirs/k; chmod 666 theirs/k; chown -R {OTHER} theirs")
    assert made.returncode == 0, made
    with pytest.raises(PermissionError):
        in_child(node, LIMITED_ROOTS[limit], lambda: set_ttl("theirs/k"))
    in_child(node, LIMITED_ROOTS[limit], lambda: os.mknod("public/k"), lambda: set_ttl("public/k"))
    eventually("the expiry", lambda: not os.path.exists(node.path("public/k")))


def change_content(how):
    flags = {"open": os.O_WRONLY | os.O_TRUNC, "open for reading too": os.O_RDWR | os.O_TRUNC}
    with open(os.open(how, flags.get(how, os.O_WRONLY)), "wb", buffering=0) as f, open("source") as source:
        {"write": lambda: f.write(b"x"), "ftruncate": lambda: f.truncate(1),
         "truncate": lambda: os.truncate(how, 1), "fallocate": lambda: os.posix_fallocate(f.fileno(), 0, 99),
         "copy": lambda: os.copy_file_range(source.fileno(), f.fileno(), 3)}.get(how, f.flush)()


@pytest.mark.parametrize("limit", [*LIMITED_ROOTS, "none"])
@pytest.mark.in_cached_volume
@pytest.mark.in_buffered_volume
def test_limited_root_clears_set_id_bits_and_lists_no_trusted_attributes(node, limit):
    names = "write", "ftruncate", "truncate", "fallocate", "copy", "open", "open for reading too"
    node.write("source", "new")
    os.setxattr(node.path("source"), "trusted.a", b"1")
    for name in names:
        node.write(name, "old")
        os.chmod(node.path(name), 0o6755)
    listed = in_child(node, LIMITED_ROOTS.get(limit, os.getpid), lambda: [change_content(n) for n in names],
                      lambda: os.listxattr("source"))
    mode, attributes = (0o6755, ["trusted.a"]) if limit == "none" else (0o755, [])
    assert {name: os.stat(node.path(name)).st_mode & 0o7777 for name in names} == dict.fromkeys(names, mode)
    assert listed == attributes


@pytest.mark.parametrize("limit", ["user namespace", "no capabilities", "none"])
def test_limited_root_clears_the_set_group_id_bit_with_an_acl(node, limit):
    acl = struct.pack("<I" + "HHi" * 3, 2, 1, 7, -1, 4, 5, -1, 32, 0, -1)  # mode 0750
    node.write("file", "old")
    os.chown(node.path("file"), 0, GROUP)
    os.chmod(node.path("file"), 0o2755)
    in_child(node, LIMITED_ROOTS.get(limit, os.getpid),
             lambda: os.setxattr("file", "system.posix_acl_access", acl))
    assert os.stat(node.path("file")).st_mode & 0o7777 == (0o2750 if limit == "none" else 0o750)
