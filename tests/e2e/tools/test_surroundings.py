# SPDX-License-Identifier: MIT
"""Tests see neither the umask and environment of whoever runs them, nor where the clone is."""
import json
import os
import pathlib
import subprocess
import sys

from cluster import PATIENCE_S
from commands import SOURCE

PROBE = """
import json, os, subprocess, tempfile, time
from cluster import RAFTFS
from commands import CTL
script = f"umask; command -v python3; {RAFTFS}; {CTL}"
said = subprocess.check_output(script, shell=True, user=65534, text=True)
print(json.dumps([said.split(), time.localtime().tm_gmtoff, tempfile.gettempdir(), dict(os.environ)]))
"""


def test_nothing_of_the_caller_reaches_a_test(top):
    private = pathlib.Path(top, "a b")
    for name in "src/raftfs", "src/ctl/raftfsctl", "bin/python3":
        (private / name).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        (private / name).write_text(f"#!/bin/sh\necho {name}\n")
        (private / name).chmod(0o700)
    given = {"RAFTFS": f"{private}/src/raftfs", "PATH": f"{private}/bin:{os.defpath}", "TMPDIR": str(private),
             "HOME": str(private), "LC_ALL": "de_DE.UTF-8", "TZ": "NPT-5:45", "PYTHONUNBUFFERED": "1",
             "PYTHONPATH": f"{SOURCE}/tests/e2e/support", "http_proxy": "unused", "GIT_DIR": "unused",
             "RAFTFS_QUICKSTART": "unused", "RAFTFS_SOAK_S": "7"}
    r = subprocess.run([sys.executable, "-c", PROBE], env=given, umask=0o077, capture_output=True, text=True,
                       timeout=PATIENCE_S)
    assert r.returncode == 0 and f"TMPDIR={private} is ignored" in r.stderr, r
    said, offset_s, tmpdir, environment = json.loads(r.stdout)
    assert said == ["0022", "/usr/bin/python3", "src/raftfs", "src/ctl/raftfsctl"]
    assert (offset_s, tmpdir) == (0, "/tmp")
    assert [name for name in given if environment.get(name) == given[name]] == ["RAFTFS_SOAK_S"]
    assert not os.path.exists(environment["HOME"]) and not os.path.exists(environment["RAFTFS"])
