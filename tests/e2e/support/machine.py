# SPDX-License-Identifier: MIT
"""machine.py - runs a script in its own namespaces, with what the package would install."""
import os
import subprocess

from cluster import PATIENCE_S, RAFTFS
from commands import SOURCE

MACHINE = r"""
set -e
umount --all --lazy --types fuse.raftfs || true  # here alone, what other tests have mounted
ip link set lo up
mount -t tmpfs tmpfs /run
mkdir -p /run/bin /run/etc/raftfs /run/work
cp "$raftfs" "$(dirname "$raftfs")/ctl/raftfsctl" "$source/src/system/mount.raftfs" /run/bin/
cp "$(dirname "$raftfs")/http/raftfs-http" /run/bin/ || true  # earlier releases lack it
cp "$source/tests/e2e/support/systemctl.py" /run/bin/systemctl
cp -r "$source/examples" "${@:2}" /run
sed s,@bindir@,/run/bin, "$source/src/system/raftfs@.service.in" >/run/raftfs@.service
chmod 755 /run/bin/*
export PATH=/run/bin:$PATH RAFTFS_UNIT=/run/raftfs@.service
mount -t overlay overlay -o "lowerdir=/run/bin:$(readlink -f /sbin)" "$(readlink -f /sbin)"
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work /etc
for dir in /mnt /var/lib /tmp; do mount -t tmpfs tmpfs $dir; done
cd /tmp
bash -euxo pipefail -c "$1"
"""


def run_on_machine(script, copied=()):
    """The directories `copied` are in /run there."""
    r = subprocess.run(["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child",
                        "--mount-proc", "bash", "-c", MACHINE, "machine", script, *copied],
                       capture_output=True, text=True, timeout=3 * PATIENCE_S,
                       env={**os.environ, "raftfs": os.path.abspath(RAFTFS), "source": SOURCE})
    assert r.returncode == 0, f"{r.stdout}\n{r.stderr}"
