# SPDX-License-Identifier: MIT
"""csi_driver.py - a raftfs-csi process, and the calls that Kubernetes makes to it.

Messages are dictionaries by the field numbers of CSI's specification. They are not encoded
with the driver's .proto, so that a wrong number there fails a test.
"""
import contextlib
import errno
import os
import signal
import subprocess

import grpc

from cluster import PATIENCE_S, RAFTFS, Node
from protobuf_wire import decode, encode
from waiting import eventually

CSI = os.path.abspath(f"{os.path.dirname(RAFTFS)}/csi/raftfs-csi")
MIB = 1 << 20
ONE_HOST_WRITER, ONE_HOST_READER, MANY_READERS, ONE_WRITER, MANY_WRITERS, ONE_POD, ONE_HOST = range(1, 8)


def capability(mode=MANY_WRITERS, flags=(), fs_type=None, group=None):
    return {2: {1: fs_type, 2: list(flags), 3: group}, 3: {1: mode}}


def creation(name, size=MIB, limit=0):
    return {1: name, 2: {1: size, 2: limit}, 3: capability()}


@contextlib.contextmanager
def refused(code, text=""):
    try:
        yield
    except grpc.RpcError as error:
        assert error.code().name == code and text in error.details(), error
    else:
        raise AssertionError(f"the call succeeded, instead of {code}")


def volumes(node):
    """The words of each line of .raft/volumes, by path."""
    with open(node.path(".raft/volumes")) as f:
        return {path: dict(word.split("=") for word in words) for path, *words in map(str.split, f)}


def mounts_below(folder):
    """The options of each mount, with its path; the oldest first."""
    with open("/proc/self/mountinfo") as f:
        return [(line[4], set(line[5].split(","))) for line in map(str.split, f)
                if line[4].startswith(f"{folder}/")]


class Driver(Node):
    """Its own directory, `pods`, has the socket and the targets."""

    def __init__(self, node, name="csi", program=CSI):
        super().__init__(os.path.dirname(node.mount), f"{node.name}-{name}", None)
        self.node, self.pods, self.socket = node, self.mount, f"{self.mount}/socket"
        self.wrapper, self.channel, self.driver_program = [], None, program

    def argv(self, join=None, options=()):
        return [*self.wrapper, self.driver_program, "-m", self.node.mount, "-listen", self.socket,
                "-node", self.node.name, *options]

    def start(self, join=None, options=()):
        super().start(options=options)
        if self.channel:
            self.channel.close()
        self.channel = grpc.insecure_channel(f"unix:{self.socket}", [("grpc.use_local_subchannel_pool", 1)])

    def kill(self):
        """A wrapper ends with its child."""
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            with open(f"/proc/{self.process.pid}/task/{self.process.pid}/children") as f:
                os.kill(int(f.read() or self.process.pid), signal.SIGKILL)
        self.reap()

    def close(self):
        if self.channel:
            self.channel.close()
        for path, _ in reversed(mounts_below(self.pods)):
            subprocess.run(["umount", "--lazy", "--no-canonicalize", path], check=True)
        if self.process:
            self.kill()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.close()

    def begin(self, method, request=None):
        """A future. `method` is SERVICE/METHOD."""
        package = "pluginregistration" if method.startswith("Registration/") else "csi.v1"
        stub = self.channel.unary_unary(f"/{package}.{method}", encode, decode)
        return stub.future(request or {}, PATIENCE_S)

    def call(self, method, request=None):
        return self.begin(method, request).result()

    def is_ready(self):
        return decode(self.call("Identity/Probe")[1][0])[1] == [1]

    def create(self, name, size=MIB, limit=0):
        """The volume's ID and size."""
        volume = decode(self.call("Controller/CreateVolume", creation(name, size, limit))[1][0])
        return volume[2][0].decode(), volume[1][0]

    def delete(self, volume):
        self.call("Controller/DeleteVolume", {1: volume})

    def expand(self, volume, size, limit=0):
        response = self.call("Controller/ControllerExpandVolume", {1: volume, 2: {1: size, 2: limit}})
        assert not response[2], "the node has nothing to expand"
        return response[1][0]

    def publish(self, volume, pod="pod", readonly=False, **options):
        """The target's path."""
        target = os.path.join(self.pods, pod)
        self.call("Node/NodePublishVolume", {1: volume, 4: target, 5: capability(**options), 6: readonly})
        return target

    def unpublish(self, volume, pod="pod"):
        self.call("Node/NodeUnpublishVolume", {1: volume, 2: os.path.join(self.pods, pod)})

    def await_records(self, **pods):
        """Until the tree says that it has mounted these claims for these pods, and no others."""
        folder = f"kubernetes/.mounts/{self.node.name}@{self.node.name}"

        def records():
            try:
                names = os.listdir(self.node.path(folder))
                return {name: self.node.read(f"{folder}/{name}") for name in names}
            except OSError as error:  # also while it is being changed
                return error.errno, error.filename

        missing = errno.ENOENT, self.node.path(folder)
        wanted = {name: f"{self.pods}/{pod}" for name, pod in pods.items()} or missing
        eventually("the mount records", records, lambda found: found == wanted)

    def usage(self, volume, pod="pod"):
        """Available, total and used; of bytes and of names."""
        response = self.call("Node/NodeGetVolumeStats", {1: volume, 2: os.path.join(self.pods, pod)})
        rows = map(decode, response[1])
        by_unit = {row[4][0]: tuple(sum(row[field]) for field in (1, 2, 3)) for row in rows}
        return by_unit[1], by_unit[2]
