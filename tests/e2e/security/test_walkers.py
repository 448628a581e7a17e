# SPDX-License-Identifier: MIT
"""After a revocation the kernel repeats each open once. Concurrent ones must not be mixed up."""
import pytest

from machine import run_on_machine

# Each round begins with a revocation that concerns none of the openers.
OPENERS = """
import multiprocessing, os, sys
COUNT, ROUNDS = 4, 10
barrier = multiprocessing.Barrier(COUNT + 1)

def open_files(number):
    try:
        for _ in range(ROUNDS):
            barrier.wait()
            for i in range(50):
                with open(f"dir/{i % 2 * number}") as f:
                    assert f.read() == "value"
                os.listdir("dir")
            barrier.wait()
    except OSError:
        barrier.abort()
        raise

os.mkdir("dir")
os.mkdir("unrelated")
for number in range(COUNT):
    with open(f"dir/{number}", "w") as f:
        f.write("value")
openers = [multiprocessing.Process(target=open_files, args=(number,)) for number in range(COUNT)]
for number, opener in enumerate(openers):
    with open("/proc/sys/kernel/ns_last_pid", "w") as f:
        f.write(str(1024 * (number + 2)))
    opener.start()
for _ in range(ROUNDS):
    for mode in 0o755, 0o700:
        os.system(f"chmod {mode:o} /mnt/other/unrelated")
        while os.stat("unrelated").st_mode & 0o777 != mode:
            pass
    barrier.wait()
    barrier.wait()
"""


@pytest.mark.each_parameter
@pytest.mark.parametrize("prefix", ["unshare --pid --fork --kill-child", ""],
                         ids=["without thread IDs", "with IDs that differ by 1024"])
def test_an_unrelated_chmod_fails_no_open(prefix):
    run_on_machine(f"""
        mkdir /mnt/raft /mnt/other
        {prefix} raftfs -f -id node1 -addr 127.0.0.1:8001 -o consistency=local /mnt/raft &
        until [ -e /mnt/raft/.status ]; do sleep 0.1; done
        raftfs -id node2 -addr 127.0.0.1:8002 -join 127.0.0.1:8001 /mnt/other
        raftfsctl -m /mnt/other wait
        cd /mnt/raft
        /usr/bin/python3 - <<'END'\n{OPENERS}END
    """)
