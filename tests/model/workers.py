# SPDX-License-Identifier: MIT
"""workers.py - processes that run functions for the driver.

Locks, rewrites and pinned versions belong to processes, so threads would not do.
"""
import functools
import multiprocessing
import os
import sys
import traceback
from collections.abc import Callable
from multiprocessing import forkserver
from multiprocessing.connection import Connection
from typing import Any
from unittest import mock

from data import Violation


def _serve(pipe: Connection) -> None:
    os.chdir("/")
    while True:
        try:
            function, args = pipe.recv()
        except EOFError:
            return
        try:
            pipe.send((function(*args), None))
        except Violation as e:
            pipe.send((None, e))
        except Exception:
            pipe.send((None, RuntimeError(traceback.format_exc())))


@functools.cache
def _start_server() -> None:
    """It ignores this process's import path and `__main__`, so each worker would import all again."""
    forkserver.set_forkserver_preload(["run"])
    with mock.patch.dict(os.environ, PYTHONPATH=os.pathsep.join(sys.path)):
        forkserver.ensure_running()


class Worker:
    def __init__(self) -> None:
        _start_server()
        context = multiprocessing.get_context("forkserver")
        self.pipe, theirs = context.Pipe()
        self.process = context.Process(target=_serve, args=(theirs,), daemon=True)
        self.process.start()
        theirs.close()

    def submit(self, function: Callable[..., Any], *args: Any) -> None:
        self.pipe.send((function, args))

    def is_done(self, wait_s: float) -> bool:
        return self.pipe.poll(wait_s)

    def result(self) -> Any:
        value, error = self.pipe.recv()
        if error:
            raise error
        return value

    def call(self, function: Callable[..., Any], *args: Any) -> Any:
        self.submit(function, *args)
        return self.result()

    def close(self) -> None:
        self.process.kill()
        self.process.join()
        self.pipe.close()
