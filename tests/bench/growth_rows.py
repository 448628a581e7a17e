# SPDX-License-Identifier: MIT
"""growth_rows.py - the operations that growth.py measures, and the tree in which they run.

The rows run in order, and leave the tree as they have found it. tests/e2e/tools/test_growth.py demands one
for each form of a raftfsctl command, and for each method of an HTTP route.
"""
import contextlib
import dataclasses
import fcntl
import json
import mmap
import os
import pathlib
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator

import neighbour
from cluster import PATIENCE_S, PLAIN, Cluster, free_port, readable
from transactions import commit
from waiting import eventually
from web import TOKEN, Server, operation

CTL = f"{os.path.dirname(PLAIN)}/ctl/raftfsctl"
BATCH = 500  # operations in a transaction


class Scene:
    """A node of one size. The rows' texts may name its `words` in braces."""

    def __init__(self, cluster: Cluster, server: Server, size: int) -> None:
        self.cluster, self.server, self.size = cluster, server, size
        self.node = cluster.nodes[0]
        self.root = pathlib.Path(self.node.mount)
        self.words: dict[str, object] = {}
        self.commit(["mkdirs tree/files", "mkdir links", "mkdir volumes", "mkdir many", "put key 0",
                     "put linked value", "symlink symlink key"])
        self.commit(f"put tree/files/{i} value" for i in range(size))
        (self.root / "large").write_bytes(bytes(range(256)) * 4 * size)
        for i in range(size):
            os.link(self.root / "linked", self.root / f"links/{i}")
            self.node.write("key", str(i))
        for i in range(size // 10):
            self.ctl(f"volume create volumes/{i}")
            self.ctl(f"client add client{i} volumes/{i} ro")
            server.new_session()
        self.commit(f"put many/{i} value" for i in range(size // 10))
        os.mkdir(f"{cluster.top}/empty")
        source = pathlib.Path(cluster.top, "source")
        source.mkdir()
        for i in range(size):
            (source / str(i)).write_text("value")
        pathlib.Path(cluster.top, "txn").write_text("if key exists\nput tree/files/0 value\ncommit\n")
        # In another process, or each child of this one would flush their descriptors.
        self.locker = subprocess.Popen([sys.executable, neighbour.__file__, "locks", str(size // 10)],
                                       cwd=self.root, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.locker.stdout and self.locker.stdout.readline() == b"ready\n"

    def close(self) -> None:
        self.locker.communicate(timeout=PATIENCE_S)

    def commit(self, lines: Iterable[str]) -> None:
        listed = list(lines)
        for first in range(0, len(listed), BATCH):
            commit(self.node.mount, *listed[first:first + BATCH])

    def argv(self, text: str) -> list[str]:
        return [CTL, "-m", self.node.mount, "--yes", *shlex.split(text.format(**self.words))]

    def ctl(self, text: str) -> None:
        done = subprocess.run(self.argv(text), cwd=self.cluster.top, stdin=subprocess.DEVNULL, text=True,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, timeout=10 * PATIENCE_S)
        assert done.returncode == 0, done

    @contextlib.contextmanager
    def opened(self, key: str, flags: int = os.O_RDWR) -> Iterator[int]:
        fd = os.open(self.root / key, flags)
        try:
            yield fd
        finally:
            os.close(fd)


Step = Callable[[Scene], object]


def nothing(_: Scene) -> None:
    pass


@dataclasses.dataclass
class Row:
    name: str
    run: Step
    grows: str = ""  # the counts that may be linear in the size
    prepare: Step = nothing  # is not counted


# ---- Preparations ----

def mark(s: Scene) -> None:
    s.words["index"] = s.node.status()["applied_index"]


def change_key(s: Scene) -> None:
    """The history is read in whole transactions."""
    for i in range(11):
        s.commit([f"put key {i}"])


def overwrite_copy(s: Scene) -> None:
    mark(s)
    s.commit(f"put copy/{i} other" for i in range(s.size))


def move_copy(s: Scene) -> None:
    s.commit(["mkdirs moves", "rename copy moves/old"])
    mark(s)
    s.commit(["rename moves/old moves/new"])


def start_joiner(s: Scene) -> None:
    joiner = s.cluster.add()
    joiner.program = PLAIN
    joiner.start(join=f"127.0.0.1:{free_port()}", options=["-o", f"timeout={PATIENCE_S}"])
    s.words.update(joiner=joiner.name, address=joiner.address)


def await_joiner(s: Scene) -> None:
    s.cluster.nodes[-1].read("key")


def stop_joiner(s: Scene) -> None:
    if (joiner := s.cluster.nodes[-1]).process.poll() is None:
        joiner.process.terminate()
    joiner.reap()


def make_session(s: Scene) -> None:
    s.words["session"] = s.server.new_session()


# ---- raftfsctl ----

def ctl(text: str, grows: str = "", prepare: Step = nothing) -> Row:
    return Row(f"raftfsctl {text}", lambda s: s.ctl(text), grows, prepare)


def follows_events(pid: int) -> bool:
    with contextlib.suppress(FileNotFoundError):
        return any(os.readlink(fd).endswith("/.raft/events") for fd in os.scandir(f"/proc/{pid}/fd"))
    return False


def watch(text: str, grows: str = "", prepare: Step = nothing, needs_change: bool = False) -> Row:
    """Until its first output."""
    def run(s: Scene) -> None:
        with subprocess.Popen(s.argv(text), stdout=subprocess.PIPE) as watcher:
            try:
                if needs_change:
                    eventually("the watch", lambda: follows_events(watcher.pid))
                    s.commit(["put tree/files/0 value"])
                assert watcher.stdout and readable(watcher.stdout) and watcher.stdout.readline(), text
            finally:
                watcher.terminate()
    return Row(f"raftfsctl {text}", run, grows, prepare)


ALL = "requests commands steps"
COMMANDS = [
    ctl("get tree/files/0 tree/files/1"),
    ctl("get --prefix tree/files/", "steps"),
    ctl("get --prefix tree/files/none"),
    ctl("ls tree"),
    ctl("ls tree -lR", "steps"),
    ctl("put tree/files/new value"),
    ctl("rm tree/files/new"),
    ctl("txn txn"),
    ctl("sync source copy", "commands steps"),
    ctl("sync source copy --delete", "steps"),
    ctl("log -n 10", prepare=change_key),
    ctl("log /key -n 10"),
    ctl("log /copy -n 1000000", "steps"),
    ctl("diff /key"),
    ctl("undo /key"),
    ctl("get key --at {index}", prepare=mark),
    ctl("diff /tree --to {index}"),
    ctl("get --prefix copy/ --at {index}", "steps", overwrite_copy),
    ctl("diff /copy --to {index}", "requests steps"),
    watch("watch copy --since {index}", "steps"),
    ctl("undo /copy --to {index}", "commands steps"),
    ctl("ls moves -lR --at {index}", "steps", move_copy),
    ctl("get --prefix moves/ --at {index}", "steps"),
    ctl("diff /moves --to {index}", "steps"),
    ctl("undo /moves --to {index} --delete", "steps"),
    ctl("sync empty moves --delete", "commands steps"),
    ctl("forget /gone", "steps", lambda s: s.commit(["put gone value", "delete gone"])),
    ctl("status"),
    ctl("wait"),
    ctl("help"),
    watch("watch"),
    watch("watch tree", needs_change=True),
    watch("watch tree --exec 'echo changed'", "steps"),
    ctl("lock key -- true"),
    ctl("locks", "steps"),
    ctl("snapshot", "steps"),
    ctl("backup backup.db", "steps"),
    ctl("get key --backup backup.db"),
    ctl("diff /tree --backup backup.db", "steps"),
    ctl("volume create new", "steps"),
    ctl("restore backup.db new/files --from tree/files", "commands steps"),
    ctl("restore backup.db new/files --from tree/files --dry-run", "requests steps"),
    ctl("volume set new --quota 1G", "steps"),
    ctl("volume move new volume"),
    ctl("volume list", "steps"),
    ctl("client add new volume ro", "steps"),
    ctl("client list", "steps"),
    ctl("client remove new", "steps"),
    ctl("volume remove volume", "steps"),
    ctl("verify"),
    ctl("verify --deep", "steps"),
    ctl("restart", "steps"),
    ctl("members add {joiner} {address} nonvoter", "steps", start_joiner),
    ctl("members promote {joiner}", prepare=await_joiner),
    ctl("members list"),
    ctl("lead {joiner}"),
    ctl("members demote {joiner}", prepare=lambda s: s.ctl("lead node1")),
    ctl("members remove {joiner}", "steps"),
]


# ---- raftfs-http ----

def http(text: str, grows: str = "", prepare: Step = nothing, body: str | None = None,
         status: int = 200) -> Row:
    def run(s: Scene) -> None:
        method, path = text.format(**s.words).split()
        reply = s.server.ask(path, TOKEN, method, body=body)
        assert reply.status == status, (text, reply)
    return Row(text, run, grows, prepare)


ROUTES = [
    http("GET /", prepare=stop_joiner),
    *(http(f"GET /{name}") for name in ("page.css", "page.js", "keys.js", "editor.js", "icon.svg")),
    http("GET /health?quorum"),
    http("GET /metrics", "steps"),
    http("GET /api/status"),
    http("GET /api/token"),
    http("GET /api/token/volumes", "steps"),
    http("GET /api/changes"),
    http("GET /api/keys/key"),
    http("GET /api/keys/tree/files", "steps"),
    http("GET /v1/kv/tree/files/0"),
    http("GET /v1/kv/tree/files/?recurse", "steps"),
    http("GET /v1/kv/tree/?keys&separator=/"),
    http("PUT /v1/kv/tree/files/new", body="value"),
    http("DELETE /v1/kv/tree/files/new"),
    http("DELETE /v1/kv/volume/?recurse", "commands steps"),
    http("PUT /v1/txn", body=json.dumps([operation("get", "key"), operation("set", "key", b"value")])),
    http("PUT /v1/session/create", prepare=lambda s: s.commit(["rmtree volume"])),
    http("PUT /v1/kv/held?acquire={session}", prepare=make_session),
    http("PUT /v1/session/renew/{session}"),
    http("GET /v1/session/info/{session}"),
    http("GET /v1/session/list", "steps"),
    http("GET /v1/session/node/node1", "steps"),
    http("PUT /v1/session/destroy/{session}"),
    http("GET /v1/status/leader"),
    http("GET /v1/status/peers"),
    http("GET /v1/agent/self"),
    http("GET /v1/unknown", status=501),
]


# ---- Files ----

def path(name: str, key: str, call: Callable[[pathlib.Path], object], grows: str = "") -> Row:
    return Row(f"{name} {key}", lambda s: call(s.root / key), grows)


def descriptor(name: str, key: str, call: Callable[[int], object], flags: int = os.O_RDWR) -> Row:
    def run(s: Scene) -> None:
        with s.opened(key, flags) as fd:
            call(fd)
    return Row(f"{name} {key}", run)


def rename_and_back(old: pathlib.Path) -> None:
    old.rename(old.with_name("renamed")).rename(old)


def store_in_mapping(fd: int) -> None:
    with mmap.mmap(fd, 4096) as mapping:
        mapping[0] ^= 1
        mapping.flush()


FILES = [
    path("stat", "tree/files/0", os.stat),
    path("stat", "links/0", os.stat),
    path("statfs", "tree", os.statvfs),
    path("readdir", "tree/files", os.listdir, "requests steps"),
    path("readlink", "symlink", os.readlink),
    path("create", "tree/files/new", lambda p: p.write_text("value")),
    path("overwrite", "tree/files/new", lambda p: p.write_text("other")),
    path("overwrite", "linked", lambda p: p.write_text("value")),
    path("read", "tree/files/new", pathlib.Path.read_bytes),
    path("chmod", "tree/files/new", lambda p: p.chmod(0o600)),
    path("chown", "tree/files/new", lambda p: os.chown(p, 1, 1)),
    path("utimes", "tree/files/new", os.utime),
    path("setxattr", "tree/files/new", lambda p: os.setxattr(p, "user.name", b"value")),
    path("getxattr", "tree/files/new", lambda p: os.getxattr(p, "user.name")),
    path("listxattr", "tree/files/new", os.listxattr),
    path("removexattr", "tree/files/new", lambda p: os.removexattr(p, "user.name")),
    path("rename", "tree/files/new", rename_and_back),
    # The first rename of a directory after a restart visits every volume (store/apply/pinned_dirs.h).
    Row("rename tree/files", lambda s: rename_and_back(s.root / "tree/files"),
        prepare=lambda s: rename_and_back(s.root / "tree/files")),
    path("unlink", "tree/files/new", os.unlink),
    path("link", "links/new", lambda p: os.link(p.with_name("0"), p)),
    path("rename", "links/new", rename_and_back),
    path("unlink", "links/new", os.unlink),
    path("mkdir", "tree/files/new", os.mkdir),
    path("rmdir", "tree/files/new", os.rmdir),
    path("symlink", "tree/files/symlink", lambda p: p.symlink_to("0")),
    path("unlink", "tree/files/symlink", os.unlink),
    path("mknod", "tree/files/fifo", os.mkfifo),
    path("unlink", "tree/files/fifo", os.unlink),
    path("copy", "large", lambda p: shutil.copy(p, p.with_name("second")), ALL),
    descriptor("pread", "second", lambda fd: os.pread(fd, 100, 5000)),
    descriptor("pwrite", "second", lambda fd: os.pwrite(fd, b"value", 5000)),
    descriptor("fsync", "second", os.fsync),
    descriptor("append", "second", lambda fd: os.write(fd, b"value"), os.O_WRONLY | os.O_APPEND),
    descriptor("mmap, msync", "second", store_in_mapping),
    descriptor("lseek", "second", lambda fd: os.lseek(fd, 0, os.SEEK_DATA)),
    descriptor("copy_file_range", "second", lambda fd: os.copy_file_range(fd, fd, 4096, 0, 8192)),
    descriptor("fallocate", "second", lambda fd: os.posix_fallocate(fd, os.fstat(fd).st_size, 4096)),
    descriptor("ftruncate", "second", lambda fd: os.ftruncate(fd, os.fstat(fd).st_size - 4096)),
    descriptor("flock", "second", lambda fd: fcntl.flock(fd, fcntl.LOCK_EX)),
    descriptor("lockf", "second", lambda fd: fcntl.lockf(fd, fcntl.LOCK_EX)),
    path("unlink", "second", os.unlink, "steps"),
]

ROWS = COMMANDS + ROUTES + FILES
