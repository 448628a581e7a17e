# SPDX-License-Identifier: MIT
"""The mount point, the data disk and restarts, as the systemd unit and fstab use them.

What needs a real systemd is in tests/package/cases.sh.
"""
import contextlib
import subprocess

import pytest

from cluster import run
from commands import SOURCE
from faults import FaultyDisk
from machine import run_on_machine

UNIT = """
fails() { if "$@"; then return 1; fi; }
health() { until grep "^health: $1" /mnt/raft/.status; do sleep 0.1; done; }
mkdir /mnt/raft
echo MOUNTPOINT=/mnt/raft >/etc/raftfs/node1.conf
"""


def test_the_unit_protects_its_mount_point_while_it_is_down():
    run_on_machine(UNIT + """
        systemctl start raftfs@node1
        echo value >/mnt/raft/key
        systemctl stop raftfs@node1
        fails touch /mnt/raft/lost
        systemctl start raftfs@node1
        grep value /mnt/raft/key
        health ok
        systemctl stop raftfs@node1
        chattr -i /mnt/raft
        echo 'OPTIONS=-o protect=off' >>/etc/raftfs/node1.conf
        systemctl start raftfs@node1
        systemctl stop raftfs@node1
        rmdir /mnt/raft
    """)


@pytest.mark.parametrize("before, words", [
    ("touch /mnt/raft/hidden", "Directory not empty.*empty that directory"),
    ("mount -t ramfs ramfs /mnt/raft", "where chattr +i works"),
])
def test_a_mount_point_that_cannot_be_protected_is_reported(before, words):
    run_on_machine(UNIT + f"""
        {before}
        systemctl start raftfs@node1
        health 'degraded: mount point protection is off: .*{words}'
        systemctl stop raftfs@node1
        touch /mnt/raft/writable
    """)


def test_no_data_directory_is_created_beneath_a_missing_disk():
    run_on_machine(UNIT + r"""
        printf '%s\n' '# disks' 'root / ext4 defaults' 'swap none swap sw' 'other /mnt/data tmpfs nofail' \
            'disk /mnt/data\040disk/ tmpfs nofail' >/etc/fstab
        ln -s '/mnt/data disk/raftfs' /var/lib/raftfs
        refused() {
            fails raftfs -id node1 "$@" 2>/tmp/said
            grep 'is on /mnt/data disk/, which is in /etc/fstab but not mounted' /tmp/said
        }
        refused /mnt/raft
        mkdir '/mnt/data disk'
        refused /mnt/raft
        refused -nomount -data '/mnt/data disk'
        refused --restore backup.db -data '/mnt/data disk/new'
        [ -z "$(ls -A '/mnt/data disk')" ]
        mount '/mnt/data disk'
        raftfs -id node1 /mnt/raft
        health ok

        # A directory that is in use stays usable, whatever fstab says.
        umount /mnt/raft
        echo 'later /mnt/data\040disk/raftfs tmpfs noauto' >>/etc/fstab
        raftfs -id node1 /mnt/raft
    """)


def test_mount_right_after_umount():
    run_on_machine("""
        mkdir /mnt/raft
        echo 'raftfs /mnt/raft raftfs id=node1' >/etc/fstab
        mount /mnt/raft
        for value in 1 2 3 4 5; do
            echo $value >/mnt/raft/key
            umount /mnt/raft
            mount /mnt/raft
            grep $value /mnt/raft/key
        done
    """)


@pytest.mark.long
def test_a_start_waits_for_a_slow_shutdown(cluster):
    old = cluster.add()
    # The thread that takes signals also saves the store, so only the checkpoint's sync may stall.
    disk = FaultyDisk(old, "store.db$")
    old.start()
    old.wait_quorum(1)
    old.write("key", "value")
    old.read(".raft/volumes")  # saves the store, as that thread would
    new = cluster.add(old.name, old.address)
    with disk.stall():
        run("umount", old.mount)
        old.hear("stopping")
        disk.wait_stalled()
        new.spawn()
        new.hear("waiting for the previous daemon")
        with contextlib.suppress(subprocess.TimeoutExpired):
            new.process.wait(4)  # longer than it waits for a daemon that is not shutting down
    assert old.reap() == 0
    new.hear("serves")
    new.wait_quorum(1)
    assert new.read("key") == "value"


@pytest.mark.needs_no_mount
def test_the_unit_keeps_the_settings_that_a_real_systemd_needs():
    with open(f"{SOURCE}/src/system/raftfs@.service.in") as f:
        lines = f.read().splitlines()
    assert "AssertPathExists=/etc/raftfs/%i.conf" in lines, "a mistyped name must fail"
    assert "KillMode=process" in lines, "a child in a call on a lingering mount would delay the restart"
    assert "RequiresMountsFor=/var/lib/raftfs/%i" in lines
    for setting, why in [("Before=", "logins would wait"), ("RestrictSUIDSGID=", "it blocks openat2")]:
        assert not any(line.startswith(setting) for line in lines), why
