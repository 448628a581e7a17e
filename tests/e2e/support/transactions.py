# SPDX-License-Identifier: MIT
"""transactions.py - .raft/txn as a Python program uses it."""
import errno
import os
import re
from typing import NamedTuple


class Outcome(NamedTuple):
    error: str | None  # the name of the write's errno
    text: str  # what the descriptor reads afterwards

    def values(self) -> dict[str, bytes | None]:
        lines = (line.split(" ") for line in self.text.split("\n")[1:-1])
        return {words[1]: unescape(words[3]) if words[0] == "value" else None for words in lines}

    def revisions(self) -> list[int]:
        return [int(line.split(" ")[2]) for line in self.text.split("\n") if line.startswith("value ")]


def escape(data: bytes) -> str:
    return data.decode("latin-1").translate({byte: f"\\{byte:03o}" for byte in b"\n\r\\"})


def unescape(text: str) -> bytes:
    return re.sub(r"\\(...)", lambda m: chr(int(m[1], 8)), text).encode("latin-1")


def write_text(fd: int, text: str) -> str | None:
    data = text.encode("latin-1")
    try:
        while data:
            data = data[os.write(fd, data):]
    except OSError as e:
        return errno.errorcode[e.errno or 0]
    return None


def read_text(fd: int) -> str:
    return b"".join(iter(lambda: os.read(fd, 65536), b"")).decode("latin-1")


def attempt(mount: str, *lines: str) -> Outcome:
    """Adds `commit`. Text is Latin-1, so that each character is a byte."""
    fd = os.open(f"{mount}/.raft/txn", os.O_RDWR)
    try:
        return Outcome(write_text(fd, "\n".join([*lines, "commit"])), read_text(fd))
    finally:
        os.close(fd)


def commit(mount: str, *lines: str) -> Outcome:
    """Raises OSError as the write does."""
    outcome = attempt(mount, *lines)
    if outcome.error:
        raise OSError(getattr(errno, outcome.error), outcome.text)
    return outcome


def check_outage(e: OSError) -> None:
    """Raises an error of attempt() or commit() again, unless a kill or a lost quorum explains it."""
    bare_mount_point = e.errno == errno.ENOENT and e.filename  # of the open, while the node starts
    if not bare_mount_point and e.errno not in (errno.EROFS, errno.ETIMEDOUT, errno.ENOTCONN,
                                                errno.ECONNABORTED, errno.ESTALE):
        raise e


def revision(path: str) -> int:
    return int(os.getxattr(path, "user.raftfs.revision"))
