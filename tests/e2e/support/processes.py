# SPDX-License-Identifier: MIT
"""processes.py - several programs at once on a cluster's mounts, under a watchdog.

A *looping* program prints "done" when it has made its share of iterations, and goes on until the
file $STOP exists. So each must make progress while all others still run: one that starves is a hang.
"""
import contextlib
import inspect
import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from typing import Any

from cluster import PATIENCE_S, Cluster, Node
from watchdog import watchdog


def iterations(share: int) -> Iterator[int]:
    """The loop of a looping program in Python."""
    count = 0
    while count < share or not os.path.exists(os.environ["STOP"]):
        yield count
        count += 1
        if count == share:
            print("done", flush=True)


class Processes:
    def __init__(self, cluster: Cluster) -> None:
        self.stop_file = f"{cluster.top}/stop"
        self.running: list[subprocess.Popen[str]] = []

    def start(self, node: Node, *argv: str) -> "subprocess.Popen[str]":
        """In the node's mount point."""
        process = subprocess.Popen(argv, cwd=node.mount, stdout=subprocess.PIPE, text=True,
                                   env={**os.environ, "STOP": self.stop_file})
        self.running.append(process)
        return process

    def bash(self, node: Node, share: int, command: str, *args: str) -> None:
        """Loops over a command."""
        self.start(node, "bash", "-ec", f"""for ((n = 1; ; n++)); do
            {command}
            if ((n == {share})); then echo done; fi
            if ((n >= {share})) && [ -e "$STOP" ]; then break; fi
        done; echo null""", "bash", *args)

    def python(self, node: Node, function: Callable[..., Any], *args: Any) -> "subprocess.Popen[str]":
        """The function sees iterations() and the modules imported below, but no other global."""
        source = "\n".join(["import errno, fcntl, json, mmap, os, time",
                            "from collections.abc import Iterator",
                            inspect.getsource(iterations), inspect.getsource(function),
                            f"print(json.dumps({function.__name__}(*{args!r})))"])
        return self.start(node, sys.executable, "-S", "-c", source)

    def wait_done(self) -> None:
        for process in self.running:
            assert process.stdout and process.stdout.readline() == "done\n", "a program failed"

    def stop(self) -> list[Any]:
        """What each program returned. All must succeed."""
        open(self.stop_file, "x").close()
        outputs = [process.communicate()[0] for process in self.running]
        ended, self.running = self.running, []
        assert not any(process.returncode for process in ended), "a program failed"
        os.unlink(self.stop_file)
        return [json.loads(output) for output in outputs]

    def finish(self) -> list[Any]:
        self.wait_done()
        return self.stop()


@contextlib.contextmanager
def processes(cluster: Cluster) -> Iterator[Processes]:
    """Programs that still run at the end are killed."""
    group = Processes(cluster)
    with watchdog(cluster, 8 * PATIENCE_S, "a program"):  # for all their work, on a loaded machine
        try:
            yield group
        finally:
            for process in group.running:
                process.kill()
            for process in group.running:
                process.communicate()
