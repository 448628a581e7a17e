# SPDX-License-Identifier: MIT
"""waiting.py - polls for a state that no event announces. For .status there is Node.wait().

It must not import cluster.py, which resets the environment: the tests of Kubernetes keep theirs.
"""
import os
import time

PATIENCE_S = int(os.environ.get("RAFTFS_PATIENCE_S", "60"))  # more under emulation


class Timeout(AssertionError):
    pass


def happens(condition, *, patience_s=PATIENCE_S, pause_s=0.005):
    """Whether the condition comes to hold. It catches no exception."""
    end = time.monotonic() + patience_s
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(pause_s)
    return True


def eventually(what, probe, condition=bool, **pace):
    """The first result of the probe that meets the condition. `pace` is as for happens()."""
    result = None

    def is_met():
        nonlocal result
        result = probe()
        return condition(result)

    if not happens(is_met, **pace):
        raise Timeout(f"{what} does not happen; the last result is {result}")
    return result
