# SPDX-License-Identifier: MIT
"""preload.py - loads the libraries of tests/faults/ into a node, with or without sanitizers.

They come before ASan's runtime, so they get each call first, and pass it on to ASan's checks.
"""
import os

from cluster import RAFTFS, Node

ASAN_OPTIONS = "verify_asan_link_order=0:abort_on_error=1"
# The daemon does not pass on the output of a restart's preflight, so ASan's report would be lost.
ABORTED_PREFLIGHT = r"killed by signal 6 \("


def built_with(daemon: str, name: str) -> str:
    """A file of tests/faults/ in that daemon's build directory."""
    return os.path.abspath(f"{os.path.dirname(daemon)}/../tests/faults/{name}")


def preload(node: Node, library: str, **variables: str) -> None:
    """From the node's next start on, beside the libraries that it has. `variables` are the library's."""
    path = built_with(RAFTFS, f"{library}.so")
    assert os.path.exists(path), f"{path} is not built"
    given = {**os.environ, **node.environment}
    node.environment = {**node.environment, **variables,
                        "LD_PRELOAD": f"{given.get('LD_PRELOAD', '')} {path}".lstrip(),
                        "ASAN_OPTIONS": f"{given.get('ASAN_OPTIONS', '')}:{ASAN_OPTIONS}"}
    node.never_said.append(ABORTED_PREFLIGHT)
