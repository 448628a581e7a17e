# SPDX-License-Identifier: MIT
"""The documented `meson install` gives a system on which mount(8) and the unit work, and builds no tests."""
import json
import os
import shutil

from cluster import RAFTFS, run
from commands import SOURCE
from machine import run_on_machine


def test_meson_install(top):
    build, staged = f"{top}/build", f"{top}/staged"
    run("meson", "setup", build, SOURCE)
    targets = json.loads(run("meson", "introspect", "--targets", build).stdout)
    assert not [t["name"] for t in targets if t["defined_in"].startswith(f"{SOURCE}/tests/")]
    for target in targets:  # the programs under test stand in for a second compilation
        if target["installed"] and target["type"] == "executable":
            path = target["filename"][0]
            shutil.copy(f"{os.path.dirname(RAFTFS)}/{os.path.relpath(path, f'{build}/src')}", path)
    run("meson", "install", "-C", build, "--no-rebuild", "--destdir", staged)
    assert os.listdir(f"{staged}/etc/raftfs") == []
    assert os.listdir(f"{staged}/etc/needrestart/conf.d") == ["raftfs.conf"]
    examples = f"{staged}/usr/local/share/doc/raftfs/examples"
    assert os.path.exists(f"{examples}/prometheus-alerts.yml") and os.access(f"{examples}/cron.sh", os.X_OK)
    assert os.access(f"{examples}/quickstart.sh", os.X_OK)
    units = f"{staged}/usr/local/lib/systemd/system"
    assert os.access(f"{staged}/usr/local/bin/raftfs-backup", os.X_OK)
    assert "\nExecStart=/usr/local/bin/raftfs-backup " in run("cat", f"{units}/raftfs-backup.service").stdout
    assert os.path.exists(f"{units}/raftfs-backup.timer")
    assert not run("find", staged, "-name", "*.wants", "-o", "-path", "*/sbin/raftfs-backup").stdout
    run_on_machine("""
        sbin=$(readlink -f /sbin)
        umount "$sbin"
        rm /run/bin/raftfs /run/bin/raftfsctl /run/bin/mount.raftfs
        mount -t overlay overlay -o "lowerdir=/run/staged$sbin:$sbin" "$sbin"
        mount --bind /run/staged/usr/local /usr/local
        mkdir /mnt/raft
        mount -t raftfs -o id=node1 raftfs /mnt/raft
        echo value >/mnt/raft/key
    """, copied=[staged])
