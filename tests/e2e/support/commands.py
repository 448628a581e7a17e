# SPDX-License-Identifier: MIT
"""commands.py - the project's programs and files, and a check of a command that must fail."""
import os
import subprocess

from cluster import PATIENCE_S, RAFTFS

SOURCE = os.path.abspath(f"{os.path.dirname(__file__)}/../../..")
CTL = os.path.abspath(f"{os.path.dirname(RAFTFS)}/ctl/raftfsctl")


def fails(argv, status, *words, lines=1):
    r = subprocess.run(argv, capture_output=True, text=True, timeout=PATIENCE_S)
    assert r.returncode == status, (argv, r)
    for word in words:
        assert word in r.stderr, r.stderr
    # With -f the log goes there, too: a lone node may have been elected meanwhile.
    said = [line for line in r.stderr.splitlines() if " is the leader in term " not in line]
    assert len(said) == lines, r.stderr
    return r.stderr
