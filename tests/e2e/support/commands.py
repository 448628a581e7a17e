# SPDX-License-Identifier: MIT
"""commands.py - the project's programs and files, and a check of a command that must fail."""
import json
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


def ctl_json(directory, *args, statuses=(0,), **options):
    """What `raftfsctl -m DIRECTORY -o json ARGS` prints, which must be one line."""
    r = subprocess.run([CTL, "-m", directory, "-o", "json", *args], capture_output=True, text=True,
                       timeout=2 * PATIENCE_S, **options)
    assert r.returncode in statuses and r.stdout.count("\n") == 1, r
    return json.loads(r.stdout)
