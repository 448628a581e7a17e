# SPDX-License-Identifier: MIT
"""What the packages add to the programs: maintainer scripts, the service's user, and the mount helper."""
import re

import pytest

from cluster import run
from commands import SOURCE
from machine import run_on_machine


@pytest.mark.needs_no_mount
def test_daylight_saving_time_skips_no_backup():
    """date(1) refuses a time that does not exist. The rules are Berlin's, Helsinki's and Chatham's."""
    with open(f"{SOURCE}/src/system/raftfs-backup.timer") as f:
        (time,) = re.findall("^OnCalendar=(.*)", f.read(), re.M)
    for zone, day in [("CET-1CEST,M3.5.0,M10.5.0/3", "2027-03-28"),
                      ("EET-2EEST,M3.5.0/3,M10.5.0/4", "2027-03-28"),
                      ("STD-12:45DST,M9.5.0/2:45,M4.1.0/3:45", "2027-09-26")]:
        assert run("env", f"TZ={zone}", "date", "-d", f"{day} {time}", "+%R").stdout == f"{time}\n"


def test_remount():
    run_on_machine("""
        refused() { if mount "${@:2}" 2>said; then false; fi; grep "$1.*mount it again" said; }
        mkdir /mnt/raft
        echo 'raftfs /mnt/raft raftfs _netdev,nofail,id=node1,timeout=20 0 0' >/etc/fstab
        mount /mnt/raft
        exec 3>/mnt/raft/key
        mount -o remount /mnt/raft
        mount raftfs /mnt/raft -t raftfs -o remount,_netdev,nofail,id=node1,timeout=20  # as systemd does
        refused "option ro cannot be set" -o remount,ro /mnt/raft
        sed -i s/timeout=20/timeout=30/ /etc/fstab
        refused "option timeout=30 cannot be set" -o remount /mnt/raft
        sed -i s/,timeout=30// /etc/fstab
        refused "option timeout=20 cannot be removed" -o remount /mnt/raft
        : >/etc/fstab
        mount.raftfs raftfs /mnt/raft -o "remount,$(findmnt -n -o OPTIONS /mnt/raft)"
        echo value >&3
        exec 3>&-
        grep -x value /mnt/raft/key
        umount /mnt/raft
        flock /var/lib/raftfs/node1/lock true

        mount -t raftfs -o ro,noexec,id=node1 raftfs /mnt/raft
        mount -o remount /mnt/raft
        for flag in relatime noatime; do
            mount.raftfs raftfs /mnt/raft -o remount,ro,noexec,id=node1,$flag
        done
        refused "option noexec cannot be removed" -o remount,exec /mnt/raft
        refused "option nosuid cannot be removed" -o remount,suid /mnt/raft
        refused "option rw cannot be set" raftfs /mnt/raft -t raftfs -o remount,rw,id=node1
    """)


def test_the_maintainer_scripts_reload_systemd_and_restart_no_node():
    run_on_machine("""
        rm /run/bin/systemctl
        for mock in systemctl deb-systemd-invoke; do
            printf '#!/bin/sh\\necho "$*" >>/tmp/calls\\n' >/run/bin/$mock
            chmod +x /run/bin/$mock
        done
        calls() { : >/tmp/calls; sh "/run/debian/$1" "${@:2}"; paste -sd ';' /tmp/calls; }
        test "$(calls raftfs.postinst configure)" = ""  # no systemd runs
        mkdir -p /run/systemd/system
        reload="--system daemon-reload"
        nodes="list-units --state=active --plain --no-legend raftfs@*.service"
        test "$(calls raftfs.postinst configure 0.9.0)" = "$reload;$nodes"
        test "$(calls raftfs-http.postinst configure '')" = "$reload"
        listing="list-units --state=active --plain --no-legend raftfs@* raftfs-backup.timer"
        test "$(calls raftfs.postrm remove)" = "$reload;$listing"
        test "$(calls raftfs-http.prerm remove)" = "stop raftfs-http@*.service"
        test -z "$(calls raftfs-http.prerm upgrade)"
        test "$(calls raftfs-http.postrm remove)" = "$reload"
        echo '[ "$1" != list-units ] || echo raftfs@node1.service loaded active running' >>/run/bin/systemctl
        calls raftfs.postrm remove 2>&1 | grep 'still active.* systemctl stop raftfs@node1.service$'
        asked="$reload;$nodes;is-active --quiet raftfs-keeper@node1.service"
        test "$(calls raftfs.postinst configure 0.9.0)" = "$asked"
        echo '[ "$1" != is-active ]' >>/run/bin/systemctl  # no keeper runs
        test "$(calls raftfs.postinst configure 0.9.0)" = "$asked;restart raftfs-keeper@node1.socket"
    """, copied=[f"{SOURCE}/debian"])


def test_an_upgrade_restarts_only_the_servers_whose_settings_are_accepted():
    run_on_machine("""
        rm /run/bin/systemctl
        mock() { printf '#!/bin/sh\\n%s\\n' "$2" >/run/bin/$1; chmod +x /run/bin/$1; }
        mock systemctl '[ $1 != list-units ] || printf "raftfs-http@%s.service loaded\\n" bad good'
        mock deb-systemd-invoke 'echo "$*" >>/tmp/calls; [ "$*" != "reload raftfs-http@bad.service" ]'
        mock journalctl 'echo the reason'
        mkdir -p /run/systemd/system
        sh /run/debian/raftfs-http.postinst configure 0.9.0 2>/tmp/said
        test "$(grep restart /tmp/calls)" = "try-restart raftfs-http@good.service"
        paste -s /tmp/said | grep 'bad.service still runs.*the reason.*systemctl restart raftfs-http@bad'
    """, copied=[f"{SOURCE}/debian"])


@pytest.mark.needs_no_mount
def test_needrestart_spares_nodes_only():
    """It evaluates the file as Perl, and matches the names of units against the keys."""
    script = """
        my %nrconf = (override_rc => {});
        eval do { local (@ARGV, $/) = shift; <> };
        die $@ if $@;
        for my $unit (@ARGV) {
            print "$unit=$nrconf{override_rc}{$_}\\n" for grep { $unit =~ /$_/ } keys %{$nrconf{override_rc}};
        }"""
    r = run("perl", "-e", script, f"{SOURCE}/src/system/needrestart/raftfs.conf",
            "raftfs@node1.service", "raftfs-http@node1.service", "ssh.service")
    assert r.stdout == "raftfs@node1.service=0\n"


@pytest.mark.needs_no_mount
def test_the_user_has_the_id_that_the_manual_names():
    with open(f"{SOURCE}/src/system/raftfs-http.sysusers") as f:
        (uid,) = (line.split()[2] for line in f if line.startswith("u raftfs-http "))
    assert 60706 <= int(uid) <= 61183  # neither Debian nor systemd allocates from this range
    for page in "http.md", "man/raftfs-http.8":
        with open(f"{SOURCE}/docs/{page}") as f:
            assert f"the ID {uid} on every machine" in f.read()
