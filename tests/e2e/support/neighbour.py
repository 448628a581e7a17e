# SPDX-License-Identifier: MIT
"""neighbour.py KIND COUNT - a program that has many of one thing in a mount, its working directory.

It prints a line once it has them, and keeps them until its input ends. The files many/0, many/1 and so on
must exist, and a copy of `cat`, and `shared` and `own`, which another program uses too.
"""
import fcntl
import mmap
import os
import resource
import subprocess
import sys
import threading


class Neighbour:
    """A method that is named after a kind adds one such thing."""

    def __init__(self) -> None:
        self.kept: list[object] = []
        self.children: list[subprocess.Popen[bytes]] = []
        self.childrens_input = os.pipe()

    def end_children(self) -> None:
        os.close(self.childrens_input[1])
        for child in self.children:
            child.wait()

    def descriptors(self, path: str) -> None:
        os.open(path, os.O_RDWR)
        os.open("shared", os.O_RDONLY)

    def partly_read_files(self, path: str) -> None:
        for name in path, "shared":
            os.read(os.open(name, os.O_RDONLY), 1)

    def mappings(self, path: str) -> None:
        mapping = mmap.mmap(os.open(path, os.O_RDWR), 0)
        self.kept.append((mapping, mapping[0]))

    def locks(self, path: str) -> None:
        fcntl.lockf(os.open(path, os.O_RDWR), fcntl.LOCK_EX)

    def waiters(self, _: str) -> None:
        if not self.kept:
            self.kept.append(held := os.open("many/0", os.O_RDONLY))
            fcntl.flock(held, fcntl.LOCK_EX)
        fd = os.open("many/0", os.O_RDONLY)
        threading.Thread(target=fcntl.flock, args=(fd, fcntl.LOCK_EX), daemon=True).start()

    def watches(self, _: str) -> None:
        """The daemon's inotify support needs openat2, which valgrind lacks."""
        os.open(".raft/events", os.O_RDONLY)

    def deferred_opens(self, path: str) -> None:
        os.open(path, os.O_WRONLY | os.O_TRUNC)

    def removed_open_files(self, path: str) -> None:
        os.open(path, os.O_RDWR)
        os.unlink(path)

    def processes(self, path: str) -> None:
        with open(path, "a") as output:
            self.children.append(subprocess.Popen(["./cat"], stdin=self.childrens_input[0], stdout=output))

    def links(self, path: str) -> None:
        """It starts beyond the 64 names for which the history records a write."""
        for _ in range(1 if self.kept else 64):
            self.kept.append(name := f"{path}.{len(self.kept)}")
            os.link("own", name)

    def volumes(self, path: str) -> None:
        os.mkdir(name := f"volume{os.path.basename(path)}")
        with open(".raft/volumes", "r+b", buffering=0) as volumes:
            volumes.write(f"create {os.stat(name).st_ino}".encode())


def main() -> None:
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    threading.stack_size(1 << 18)
    neighbour = Neighbour()
    for number in range(int(sys.argv[2])):
        getattr(neighbour, sys.argv[1])(f"many/{number}")
    print("ready", flush=True)
    sys.stdin.read()
    neighbour.end_children()


if __name__ == "__main__":
    main()
