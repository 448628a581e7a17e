# SPDX-License-Identifier: MIT
"""Requests that wait for another caller do not delay a restart in place, so no user can prevent one."""
import os
import sys

import pytest

from cluster import PATIENCE_S
from restarts import proc_text, restart, restart_twice
from waiting import eventually

USER = 65534

# Runs STEP in each of COUNT processes until standard input ends. Any error fails the program.
LOOP = """
import contextlib, fcntl, mmap, os, select, sys, time
count, step = int(sys.argv[1]), compile(sys.argv[2], "step", "exec")
for i in range(count):
    if os.fork() == 0:
        n = 0
        while not select.select([0], [], [], 0)[0]:
            exec(step)
            n += 1
            if n == 1:
                os.write(1, b"running\\n")
        sys.exit()
sys.exit(any([os.wait()[1] for _ in range(count)]))
"""

REWRITE = """
with open("key", "wb", buffering=0) as f:
    for _ in range(20):
        f.write(b"x")
        time.sleep(0.01)
"""

TRANSACTION = """
with open("../.raft/txn", "r+b", buffering=0) as f:
    text = f"get public/key\\nmkdir public/{i}.{n}\\ncommit\\n".encode()
    assert f.write(text) == len(text)
    assert f.read(4096).startswith(b"index ") and os.path.isdir(f"{i}.{n}")
"""

# As on a read-only mount.
IOCTL = """
with open("../.raft/txn", "rb", buffering=0) as f:
    text = b"get public/key\\ncommit"
    fcntl.ioctl(f, 0x5000F574, bytearray(len(text).to_bytes(4, sys.byteorder) + text.ljust(4092, b"\\0")))
    assert f.read(4096).split()[2:4] == [b"value", b"public/key"]
"""

COPY = """
if n == 0:
    source, target = os.open("key", os.O_RDONLY), os.open(f"copy{i}", os.O_WRONLY | os.O_CREAT)
with contextlib.suppress(OSError):  # EINVAL asks for read(2) instead
    os.copy_file_range(source, target, 100, 0, 0)
"""

# A lookup waits for the first write of a new file, or for the deadline of its creation.
CREATE = """
with open(f"{i}/new", "wb", buffering=0):
    os.stat(f"{i}/new")
os.unlink(f"{i}/new")
"""

# An unlock waits for the writeback of mapped pages.
UNLOCK = """
if n == 0:
    fd = os.open(f"{i}/mapped", os.O_RDWR | os.O_CREAT)
    os.ftruncate(fd, 4096)
    pages = mmap.mmap(fd, 4096)
fcntl.lockf(fd, fcntl.LOCK_EX)
pages[0] = n % 256
fcntl.lockf(fd, fcntl.LOCK_UN)
assert os.pread(fd, 1, 0)[0] == n % 256
"""

LOADS = {"transactions": [(2, REWRITE), (4, TRANSACTION), (3, IOCTL)],
         "copies": [(2, REWRITE), (4, COPY)], "lookups": [(8, CREATE)], "unlocks": [(48, UNLOCK)]}


def start_script(held, directory, script, *args, **options):
    """As USER."""
    return held.start(sys.executable, "-S", "-c", script, *args, cwd=directory, user=USER, group=USER,
                      extra_groups=[], **options)


@pytest.mark.long
@pytest.mark.parametrize("load", LOADS)
def test_a_user_cannot_prevent_it(lone, held, top, load):
    os.chmod(top, 0o755)
    made = lone.shell(f"mkdir -p public/{{0..47}}; : > public/key; chown -R {USER} public")
    assert made.returncode == 0, made
    loops = [start_script(held, lone.path("public"), LOOP, str(count), step) for count, step in LOADS[load]]
    for loop, (count, _) in zip(loops, LOADS[load]):
        assert [loop.stdout.readline() for _ in range(count)] == ["running\n"] * count
    restart_twice(lone)
    for loop in loops:
        loop.communicate(timeout=PATIENCE_S)
        assert loop.returncode == 0


# Opens the file, and changes it when it is sent a line.
CHANGE = """
import os, sys
fd = os.open("key", {flags})
print("ready", flush=True)
sys.stdin.readline()
{change}
os.close(fd)
"""

# Keeps its turn for as long as a rewrite may.
SLOW_REWRITE = """
import os, time
fd = os.open("key", os.O_WRONLY | os.O_TRUNC)
os.write(fd, b"x")
print("ready", flush=True)
while True:
    os.pwrite(fd, b"x", 0)
    time.sleep(0.01)
"""


@pytest.mark.parametrize("flags, change, value", [
    ("os.O_WRONLY | os.O_TRUNC", "assert os.write(fd, b'xyz' * 100000) == 300000", "xyz" * 100000),
    ("os.O_WRONLY", "os.ftruncate(fd, 0); os.write(fd, b'xyz')", "xyz")], ids=["write", "ftruncate"])
def test_a_change_that_waits_for_another_node_is_handed_over(pair, held, top, flags, change, value):
    """With its data, and with the kernel's order to clear the set-user-ID bit."""
    other, node = pair
    os.chmod(top, 0o755)
    node.write("key", "old")
    os.chmod(node.path("key"), 0o4777)
    writer = start_script(held, node.mount, CHANGE.format(flags=flags, change=change))
    assert writer.stdout.readline() == "ready\n"
    rewriter = held.start(sys.executable, "-S", "-c", SLOW_REWRITE, cwd=other.mount)
    assert rewriter.stdout.readline() == "ready\n"
    writer.stdin.write("\n")
    writer.stdin.flush()
    eventually("the request", lambda: writer.poll() is not None
               or proc_text(f"/proc/{writer.pid}/wchan") == "request_wait_answer")
    restart(node)
    node.write("later", "")
    assert os.stat(node.path("key")).st_mode & 0o7777 == 0o4777, "it no longer waits for its turn"
    held.kill(rewriter)
    writer.communicate(timeout=PATIENCE_S)
    assert writer.returncode == 0 and other.read("key") == value
    assert os.stat(other.path("key")).st_mode & 0o7777 == 0o777
