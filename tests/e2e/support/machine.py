# SPDX-License-Identifier: MIT
"""machine.py - runs a script in its own namespaces, with what the package would install."""
import subprocess
import tempfile

from cluster import PATIENCE_S, RAFTFS
from commands import SOURCE

MACHINE = r"""
set -e
umount --all --lazy --types fuse.raftfs || true  # here alone, what other tests have mounted
ip link set lo up
script=$1 raftfs=$2 source=$3
# The future /run is filled first, since any of the mounts below may hide the clone or the build.
mount -t tmpfs tmpfs "$4"
cd "$4"
mkdir -p bin etc/raftfs home work
setfattr -n trusted.overlay.opaque -v y etc/raftfs  # hides the host's cluster key and conf files
cp "$raftfs" "$(dirname "$raftfs")/ctl/raftfsctl" "$source/src/system/mount.raftfs" bin/
ln -s mount.raftfs bin/mount.fuse.raftfs
cp "$(dirname "$raftfs")/http/raftfs-http" bin/
cp "$source/tests/e2e/support/systemctl.py" bin/systemctl
cp -r "$source/examples" "${@:5}" .
cp examples/backup.sh bin/raftfs-backup
for unit in raftfs{@,-keeper@,-backup}.service; do
    sed s,@bindir@,/run/bin, "$source/src/system/$unit.in" >$unit
done
cp "$source"/src/system/raftfs-{keeper@.socket,backup.timer} .
chmod -R a+rX bin examples
chmod 755 bin/*
mount --no-mtab --bind . /run
unset TMPDIR
export PATH=/run/bin:$PATH HOME=/run/home RAFTFS_UNIT=/run/raftfs@.service
mount -t overlay overlay -o "lowerdir=/run/bin:$(readlink -f /sbin)" "$(readlink -f /sbin)"
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work /etc
for dir in /mnt /var/lib /tmp; do mount -t tmpfs tmpfs $dir; done
cd /tmp
bash -euxo pipefail -c "$script"
"""


def run_on_machine(script, copied=()):
    """The files and directories `copied` are in /run there. The clone may be out of reach."""
    with tempfile.TemporaryDirectory(prefix="raftfs-machine-") as run:
        r = subprocess.run(["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc",
                            "bash", "-c", MACHINE, "machine", script, RAFTFS, SOURCE, run, *copied],
                           capture_output=True, text=True, timeout=3 * PATIENCE_S)
    assert r.returncode == 0, f"{r.stdout}\n{r.stderr}"
