# SPDX-License-Identifier: MIT
"""disks.py - small disks for nodes, to be filled."""
import contextlib
import os
import pathlib
import shutil

import pytest

from cluster import run

MIB = 1024 * 1024
CHUNK_BYTES = 64 * 1024
DISK_MIB = 112
LEFT_MIB = 12  # less than the log's next segment takes, more than the store needs
IMAGE_MIB = 300  # the least that mkfs.xfs accepts
MKFS_OPTIONS = {"ext4": ["-b", "4096"], "xfs": [], "btrfs": []}  # blocks as on a large disk
KINDS = ["tmpfs", *MKFS_OPTIONS]


def on_each_kind(*in_ci):
    """Gives a long test the parameter `kind`. CI runs those that are named, or else tmpfs."""
    return lambda test: pytest.mark.repeats(*in_ci)(pytest.mark.parametrize("kind", KINDS)(test))


def with_free(mib, kind):
    """small_disks()'s last arguments, for a disk of 300 to 600 MiB on which about so much is free."""
    return mib + (0 if kind == "tmpfs" else 90), kind


def mount_image(path, kind, mib, image=None, options=()):
    """The image has no name once it is mounted, so it goes with the mount, as its loop device does."""
    image = image or f"{path}.image"
    if not shutil.which(f"mkfs.{kind}"):
        pytest.skip(f"mkfs.{kind} is not installed")
    with open(image, "wb") as f:
        f.truncate(mib * MIB)
    run(f"mkfs.{kind}", "-q", *MKFS_OPTIONS[kind], *options, image)
    mount = run("mount", "-t", kind, "-o", "loop", image, path, check=False)
    os.unlink(image)
    if mount.returncode != 0:
        pytest.skip(f"no {kind} on a loop device here: {mount.stderr.strip()}")


def scatter(path, size):
    """Writes the last byte of each chunk of the file. Its records are tiny, yet it is stored in full."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT, 0o644)
    try:
        for end in range(CHUNK_BYTES, size + 1, CHUNK_BYTES):
            os.pwrite(fd, b"x", end - 1)
    finally:
        os.close(fd)


def first_segment(node):
    """The oldest file of its Raft log."""
    return min(pathlib.Path(node.data, "log").glob("0*"))


class SmallDisk:
    """A file system of a node's own, in memory or in an image file, for its data directory."""

    def __init__(self, node, mib, kind):
        self.path = node.data
        os.makedirs(self.path, exist_ok=True)
        if kind == "tmpfs":
            run("mount", "-t", "tmpfs", "-o", f"size={mib}m", "tmpfs", self.path)
        else:
            mount_image(self.path, kind, mib)

    def fill(self, left_mib=LEFT_MIB):
        self.sync()
        s = os.statvfs(self.path)
        with open(f"{self.path}/filler", "wb") as f:
            os.posix_fallocate(f.fileno(), 0, s.f_bavail * s.f_frsize - left_mib * MIB)
        self.sync()

    def fill_whole(self):
        """To the last byte, as another program's file does that grows until it cannot."""
        with open(f"{self.path}/filler", "ab", buffering=0) as f:
            for size in MIB, 4096:
                with pytest.raises(OSError, match="No space left"):
                    while f.write(b"x" * size):
                        pass
                os.fsync(f.fileno())  # frees what delayed allocation has reserved beyond its need

    def make_room(self):
        if os.path.exists(f"{self.path}/filler"):
            os.unlink(f"{self.path}/filler")
            self.sync()

    def sync(self):
        """btrfs shows what was allocated or freed only when it commits."""
        run("sync", "-f", self.path)

    def close(self):
        run("umount", "-l", self.path, check=False)


@contextlib.contextmanager
def small_disks(cluster, nodes, mib=DISK_MIB, kind="tmpfs"):
    """These nodes, which have not been started yet, get small disks."""
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(contextlib.closing(SmallDisk(node, mib, kind)))
                 for node in nodes]
        stack.callback(cluster.close)
        yield disks


@contextlib.contextmanager
def frozen(mount):
    run("fsfreeze", "--freeze", mount)
    try:
        yield
    finally:
        run("fsfreeze", "--unfreeze", mount)


@contextlib.contextmanager
def stoppable_disk(cluster, node):
    """Gives the node ext4 on a loop device, and yields the file system that holds its image.

    While that is frozen, the device completes no write.
    """
    below = f"{node.data}.below"
    for path in below, node.data:
        os.makedirs(path, exist_ok=True)
    with contextlib.ExitStack() as stack:
        mount_image(below, "ext4", IMAGE_MIB + 100)
        stack.callback(run, "umount", "-l", below, check=False)
        mount_image(node.data, "ext4", IMAGE_MIB, f"{below}/image")
        stack.callback(run, "umount", "-l", node.data, check=False)
        stack.callback(cluster.close)
        yield below
