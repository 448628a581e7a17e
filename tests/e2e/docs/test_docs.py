# SPDX-License-Identifier: MIT
"""Every command of README.md and docs/ is run, as it stands there.

SCRIPTS has a script for each section that has commands, with what a reader would have done before:
BLOCK 0 is the section's first block, and so on. A section that is in no table fails the test.
"""
import contextlib
import glob
import os
import re
import shutil
import subprocess
import textwrap

import pytest

from commands import CTL, SOURCE
from machine import run_on_machine
from prometheus import promtool

# Three nodes on one machine.
LOCAL = """
mkdir -p mnt/node1 mnt/node2 mnt/node3
raftfs -id node1 -addr 127.0.0.1:8001 mnt/node1
raftfs -id node2 -addr 127.0.0.1:8002 -join 127.0.0.1:8001 mnt/node2
raftfs -id node3 -addr 127.0.0.1:8003 -join 127.0.0.1:8001 mnt/node3
raftfsctl -m mnt/node3 wait
"""

# Machines of one network. Each node but the first has its own mounts.
NETWORK = """
for k in 1 2 3 4; do ip address add 10.0.0.$k/24 dev lo; done
mkdir -p /mnt/raft
raftfs() {
    case " $* " in
    *" -id node1 "* | *" --"*) command raftfs "$@" ;;
    *) unshare --mount sh -c 'umount --lazy /mnt/raft; exec raftfs "$@"' sh "$@" ;;
    esac
}
systemctl() {
    case "$*" in
    *@node1) command systemctl "$@" ;;
    *) unshare --mount sh -c 'umount --lazy /mnt/raft; exec systemctl "$@"' sh "$@" ;;
    esac
}
await() { until grep -q "$1" "${2:-/mnt/raft}/.status"; do sleep 0.1; done; }
stop_node1() { umount /mnt/raft && flock /var/lib/raftfs/node1/lock true; }
"""
ONE = NETWORK + """
raftfs --new-key >/etc/raftfs/key
raftfs -key /etc/raftfs/key -id node1 -addr 10.0.0.1:8001 /mnt/raft
raftfsctl wait
"""
THREE = ONE + """
for k in 2 3; do
    /run/bin/raftfs -f -key /etc/raftfs/key -id node$k -addr 10.0.0.$k:8001 -join 10.0.0.1:8001 \\
        -nomount &
    pid[k]=$!
done
await "quorum: yes 3/3"
await "health: ok"
"""
UNITS = NETWORK + """
raftfs --new-key >/etc/raftfs/key
for k in 1 2; do
    options="-key /etc/raftfs/key -addr 10.0.0.$k:8001 -o linger=15min"
    [ $k = 1 ] || options+=" -join 10.0.0.1:8001"
    printf 'MOUNTPOINT=/mnt/raft\\nOPTIONS=%s\\n' "$options" >/etc/raftfs/node$k.conf
    systemctl start raftfs@node$k
done
await "quorum: yes 2/2"
"""
CLIENT = ONE.replace("-id node1 -addr", "-id node1 -client-addr 10.0.0.1:8100 -addr") + """
await "feature_level: [^0]"
raftfsctl() { command raftfsctl -m /mnt/raft "$@"; }
raftfsctl volume create apps/web
raftfsctl client add web1 apps/web ro >/etc/raftfs/web1.key
mkdir /etc/web
echo MOUNTPOINT=/etc/web >/etc/raftfs/web.conf
echo OPTIONS=-key /etc/raftfs/web1.key -connect 10.0.0.1:8100 >>/etc/raftfs/web.conf
command systemctl start raftfs@web
"""
# Three nodes under the unit. Only node1 has a mount, so the others' units do not wait for a quorum.
# If the script has set `keyless`, they run without -key, and the default key file lists only `none`.
THREE_UNITS = NETWORK + """
pid_of() { cat "/run/raftfs-test/${1#raftfs@}.pid"; }
systemctl() {
    case $1 in
    disable) command systemctl stop "$3" ;;
    reload) kill -HUP "$(pid_of "$2")" ;;
    kill) kill -s "$4" "$(pid_of "$5")" ;;
    *) command systemctl "$@" ;;
    esac
}
await_all() { until raftfsctl status | grep "quorum: yes 3/3"; do sleep 0.1; done; }
raftfs --new-key >/etc/raftfs/key
options="-o linger=15min"
if [ "${keyless-}" ]; then echo none >/etc/raftfs/key; else options="-key /etc/raftfs/key $options"; fi
printf 'MOUNTPOINT=/mnt/raft\\nOPTIONS=%s\\n' "$options -addr 10.0.0.1:8001" >/etc/raftfs/node1.conf
for k in 2 3; do
    echo "OPTIONS=$options -addr 10.0.0.$k:8001 -join 10.0.0.1:8001 -nomount" >/etc/raftfs/node$k.conf
done
for k in 1 2 3; do systemctl start raftfs@node$k; done
if [ "${keyless-}" ]; then await "quorum: yes 3/3"; else await_all; fi # health: reports `none`
echo value >/mnt/raft/key
"""
# The nodes share one key file here. A step is complete when all three report the same new key IDs.
RELOADS = """
key_ids() { raftfsctl members -o json | grep -o '"key_ids":[^]]*]' | sort -u; }
reload_others() {
    for k in 2 3; do systemctl reload raftfs@node$k; done
    until ids=$(key_ids) && [[ $ids != "$old_ids" && $(wc -l <<<"$ids") = 1 ]]; do sleep 0.1; done
    old_ids=$ids
}
old_ids=$(key_ids || true)
"""
ALL_WELL = """
await_all
grep -x value /mnt/raft/key
"""
IN_MOUNT = ONE + "cd /mnt/raft\n"
SERVER = ONE + """
await "feature_level: [^0]"
await "health: ok"
mkdir /mnt/raft/app
echo 5432 >/mnt/raft/app/port
token=0123456789abcdef
(umask 077; echo "$token rw" >tokens)
raftfs-http -m /mnt/raft -tokens tokens &
curl -f --retry 30 --retry-connrefused http://127.0.0.1:8500/health
"""

SCRIPTS = {
    "README.md": {
        "raftfs": LOCAL + """
            watch() { "${@:3}"; }
            BLOCK 0
            """,
        "Try it": """
            mkdir "my clone" && cd "my clone"
            umask 077
            cp -r /run/examples .
            install -D /run/compiler.sh packaging/compiler.sh
            mkdir -p src build/use/src/{ctl,http}
            # Its packages are installed, and it is built: tests/package.sh does both for real.
            touch src/main.c build/use/build.ninja
            cp /run/bin/raftfs build/use/src
            cp /run/bin/raftfsctl build/use/src/ctl
            cp /run/bin/raftfs-http build/use/src/http
            printf '#!/bin/sh\\necho "100%% $*" | grep src/ctl/raftfsctl\\n' >/run/bin/ninja
            printf '#!/bin/sh\\necho installed\\n' >/run/bin/dpkg-query
            chmod +x /run/bin/{ninja,dpkg-query}
            git init -q .
            cp /run/.gitignore .
            before=$(git status --porcelain)
            BLOCK 0
            grep serves quickstart/node3.log
            # Its last words lead to the page, and the token in them works.
            examples/quickstart.sh >said
            link=$(grep -o 'http://127.0.0.1:8502/#token=.*' said)
            curl -f -H "Authorization: Bearer ${link#*=}" "${link%#*}api/keys/other-key" | grep 'from node3'
            grep "connected from" said
            grep -x '100% ' said
            grep 'seen by: node1' said
            test "$(grep -c '^id: ' said)" = 1
            grep -x port=443 quickstart/client/config
            test "$(git status --porcelain | grep -v said)" = "$before"
            # The next example's ports are free.
            for port in 8001 8002 8003; do if : </dev/tcp/127.0.0.1/$port; then false; fi; done
            (eval "$(grep '^    cd ' said)" && test -e node1/.status)
            (cd quickstart && eval "$(grep 'quickstart.sh down' ../said)")
            if curl "${link%#*}"; then false; fi
            test -z "$(findmnt -t fuse.raftfs)"
            """,
        "Start a cluster": """
            BLOCK 0
            echo value >mnt/node1/key
            until grep "quorum: yes 3/3" mnt/node1/.status; do sleep 0.1; done
            grep value mnt/node3/key
            grep "access: nodes with a key" mnt/node1/.status
            for k in 2 3; do raftfsctl -m mnt/node$k wait; done
            until raftfsctl -m mnt/node1 status; do sleep 0.1; done
            BLOCK 1
            test -s backup.db
            """,
    },
    "docs/setup.md": {
        "Starting nodes": NETWORK + """
            BLOCK 0
            BLOCK 1
            BLOCK 2
            await "quorum: yes 2/2"
            await "health: ok"
            await "access: nodes with a key"
            # An open file outlives a crash.
            await "keeper: standalone"
            echo value >/mnt/raft/key
            mkfifo opened continue
            (: 3>opened; : 3<continue; grep -x value) </mnt/raft/key &
            : <opened
            daemon=$(cat /run/raftfs-test/node1.pid)
            kill -9 "$daemon"
            while kill -0 "$daemon"; do sleep 0.1; done
            systemctl start raftfs@node1
            : >continue
            wait $!
            """,
        "The same options on every node": NETWORK + """
            raftfs --new-key >/etc/raftfs/key
            # The three machines share one host name and one network here.
            eval "on_machine() $(declare -f raftfs | tail -n +2)"
            raftfs() { for k in 1 2 3; do on_machine "$@" -id node$k -addr 10.0.0.$k:8001; done; }
            BLOCK 0
            await "quorum: yes 3/3"
            await "voter_limit: 3"
            """,
        "One name for all nodes": NETWORK + """
            raftfs --new-key >/etc/raftfs/key
            echo multi on >/etc/host.conf
            printf '10.0.0.%s raft.example.org\\n' 1 2 3 >/etc/hosts
            eval "on_machine() $(declare -f raftfs | tail -n +2)"
            raftfs() { for k in 1 2 3; do on_machine "$@" -id node$k -addr 10.0.0.$k:8001; done; }
            BLOCK 0
            await "quorum: yes 3/3"
            """,
        "Without systemd": NETWORK + """
            raftfs --new-key >/etc/raftfs/key
            BLOCK 0
            await "quorum: yes 3/3"
            """,
        "A tie-breaker node": ONE + """
            raftfsctl() { until command raftfsctl "$@"; do sleep 0.1; done; } # until all is well
            BLOCK 0
            await "quorum: yes 2/2"
            """,
    },
    "docs/services.md": {
        # The service writes its file once before a crash and a restart of its node, and once after.
        "Keeping the mount": NETWORK + """
            printf 'MOUNTPOINT=/mnt/raft\\nOPTIONS=-addr 10.0.0.1:8001 -o linger=15min\\n' \\
                >/etc/raftfs/node1.conf
            systemctl start raftfs@node1
            BLOCK 0
            await "keeper: standalone"
            mkfifo wrote continue
            touch /mnt/raft/log
            (echo before; : 3>wrote; : 3<continue; echo after) >>/mnt/raft/log &
            : <wrote
            daemon=$(cat /run/raftfs-test/node1.pid)
            kill -9 "$daemon"
            while kill -0 "$daemon"; do sleep 0.1; done
            systemctl start raftfs@node1
            systemctl restart raftfs@node1
            : >continue
            wait $!
            test "$(xargs </mnt/raft/log)" = "before after"
            # Uninstalling says that the mount point needs this.
            systemctl stop raftfs@node1
            if ls /mnt/raft; then false; fi
            umount /mnt/raft
            ls /mnt/raft
            """,
        "Moving a directory in": ONE + """
            systemctl() { :; }
            move() {
            BLOCK 0
            }
            facts() { (cd "$1" && find . -printf '%p %M %U:%G %T@ %l\\n' | sort); }
            install -d -m 750 -g 7 /etc/app /etc/app/conf.d
            echo 5432 | install -m 640 -o 7 -g 7 /dev/stdin /etc/app/conf.d/port
            ln -s conf.d/port /etc/app/link
            ln -s nowhere /etc/app/dangling
            move
            test "$(readlink /etc/app)" = /mnt/raft/app
            test "$(facts /etc/app)" = "$(facts /etc/app.old)"
            grep -x 5432 /etc/app/link
            # A second run changes nothing.
            move
            test "$(facts /etc/app)" = "$(facts /etc/app.old)"
            # The next machine has another value, and overwrites none.
            rm /etc/app
            mv /etc/app.old /etc/app
            echo 5433 >/etc/app/conf.d/port
            move
            test ! -L /etc/app
            grep -x 5432 /mnt/raft/app/conf.d/port
            echo 5432 >/etc/app/conf.d/port
            move
            test "$(readlink /etc/app)" = /mnt/raft/app
            """,
        "Running a service on one node": ONE + """
            BLOCK 0
            """,
    },
    "docs/installing.md": {
        "Uninstalling": THREE_UNITS + """
            for k in 2 3; do systemctl stop raftfs@node$k; done
            apt-get() { :; } # tests/package.sh purges the package
            BLOCK 0
            BLOCK 1
            test ! -e /mnt/raft
            """,
    },
    "docs/maintenance.md": {
        "Rebooting the machines one by one": THREE_UNITS + """
            (
            systemctl() { command systemctl stop raftfs@node1 && touch rebooted; }
            BLOCK 0
            )
            test -e rebooted
            systemctl() { command systemctl "$@" && await_all; } # `status` fails until all is well
            BLOCK 1
            """ + ALL_WELL,
        "Shutting the whole cluster down": THREE_UNITS + """
            systemctl stop raftfs@node2
            systemctl stop raftfs@node3
            BLOCK 0
            systemctl start raftfs@node3
            BLOCK 1
            systemctl start raftfs@node2
            """ + ALL_WELL,
        "Changing a node's IP address": THREE_UNITS + """
            ip address del 10.0.0.1/24 dev lo # which takes the secondary addresses with it
            for k in 2 3 4; do ip address replace 10.0.0.$k/24 dev lo; done
            BLOCK 0
            await "member.node1: 10.0.0.4:8001 voter"
            """ + ALL_WELL,
        "Moving the data directory to a larger disk": THREE_UNITS + """
            mount -t tmpfs tmpfs /srv
            mkdir /srv/disk
            BLOCK 0
            test ! -e /var/lib/raftfs/node1
            """ + ALL_WELL,
        "Moving a node to another machine": THREE_UNITS + """
            mkdir -p new/etc new/var/lib
            # The other nodes' directories would be on their own machines.
            rsync() { command rsync --exclude '/node[23]*' "${@/#10.0.0.4:/new}"; }
            BLOCK 0
            rm -r /etc/raftfs/node1.conf /var/lib/raftfs/node1
            mv new/etc/raftfs/* /etc/raftfs
            mv new/var/lib/raftfs/node1 /var/lib/raftfs
            BLOCK 1
            await "member.node1: 10.0.0.4:8001 voter"
            """ + ALL_WELL,
    },
    "docs/membership.md": {
        "Adding a node": THREE + """
            BLOCK 0
            await "quorum: yes 4/4"
            """,
        "Replacing a dead machine": THREE + """
            echo value >/mnt/raft/key
            kill -9 "${pid[3]}"
            wait "${pid[3]}" || rm -r /var/lib/raftfs/node3
            await "node3 at .* cannot be reached"
            BLOCK 0
            await "member.node3: 10.0.0.4:8001 voter"
            await "health: ok"
            await "quorum: yes 3/3"
            nsenter --mount --target "$(cat /run/raftfs-test/node3.pid)" grep value /mnt/raft/key
            """,
        "Removing a node for good": THREE + """
            touch /etc/raftfs/node3.conf
            BLOCK 0
            wait "${pid[3]}" || true
            await "quorum: yes 2/2"
            await "health: ok"
            BLOCK 1
            test "$(ls /mnt/raft/.raft/members | xargs)" = "node1 node2"
            """,
        "Changing members": THREE + """
            raftfs -key /etc/raftfs/key -id node4 -addr 10.0.0.4:8001 -join 10.0.0.4:1 -nomount
            BLOCK 0
            test "$(ls /mnt/raft/.raft/members | xargs)" = "node1 node2 node3"
            """,
        "Leadership": THREE + """
            BLOCK 0
            """,
        "Changing the cluster key": THREE_UNITS + RELOADS + """
            BLOCK 0
            new=$(cat /etc/raftfs/key.new)
            truncate -s -1 /etc/raftfs/key /etc/raftfs/key.new # no last newline
            BLOCK 1
            reload_others
            BLOCK 2
            reload_others
            BLOCK 3
            reload_others
            test "$(cat /etc/raftfs/key)" = "$new"
            """ + ALL_WELL,
    },
    "docs/monitoring.md": {
        "Status": THREE + """
            BLOCK 0
            """,
        "Health checks": ONE + """
            await "health: ok"
            raftfs-http -m /mnt/raft &
            curl -f --retry 30 --retry-connrefused http://127.0.0.1:8500/metrics >/dev/null
            BLOCK 0
            """,
        "Metrics": ONE + """
            mkdir -p /var/lib/prometheus/node-exporter
            BLOCK 0
            grep raftfs_info /var/lib/prometheus/node-exporter/raftfs.prom
            """,
        "Logs": THREE_UNITS + """
            BLOCK 0
            until grep "debug logging is on" /run/raftfs-test/node1.log; do sleep 0.1; done
            """,
    },
    "docs/disks.md": {
        "Full disks": THREE_UNITS + """
            snapshots_kib() { du -sk /var/lib/raftfs/node1/snapshots | cut -f 1; }
            head -c 4M /dev/urandom >/mnt/raft/large
            raftfsctl snapshot
            test "$(snapshots_kib)" -gt 4096
            rm /mnt/raft/large
            until test "$(df -k --output=used /mnt/raft | tail -n 1)" -lt 1024; do sleep 0.1; done
            {
            BLOCK 0
            } >said
            for part in store.db snapshots log history.db store.db-wal ballast; do
                grep "node1/$part$" said
            done
            BLOCK 1
            until test "$(snapshots_kib)" -lt 4096; do sleep 0.1; done
            """ + ALL_WELL,
    },
    "docs/backup.md": {
        "Taking a backup": ONE + """
            BLOCK 0
            test -s backup.db
            """,
        "A nightly backup": ONE + """
            mount -t tmpfs tmpfs /var/backups
            mkdir -p /var/lib/prometheus/node-exporter /var/backups/raftfs
            systemctl() {
                case $1 in
                enable) grep OnCalendar= "/run/$3" ;;
                start)
                    mkdir -p "/var/lib/$(sed -n s/^StateDirectory=//p "/run/$2")"
                    env $(sed -n s/^Environment=//p "/run/$2") sh -c "$(sed -n s/^ExecStart=//p "/run/$2")" ;;
                esac
            }
            id=$(sed -n "s/^cluster: //p" /mnt/raft/.status)
            touch /var/backups/raftfs/{notes,raftfs-200001{10..23}T033000Z-$id.db}
            BLOCK 0
            BLOCK 1
            BLOCK 2
            metrics=/var/lib/prometheus/node-exporter/raftfs-backup.prom
            setpriv --reuid 65534 grep ^raftfs_backup_timestamp_seconds $metrics
            written=$(stat -Lc %y $metrics)
            cd /var/backups/raftfs
            kept=$(ls -A)
            test "$(wc -l <<<"$kept")" = 15
            test -e notes -a ! -e raftfs-20000110T033000Z-$id.db -a -s "$(tail -n 1 <<<"$kept")"
            # A backup that fails its check is not kept, and displaces none.
            export PATH=/tmp:$PATH
            printf '#!/bin/sh\\n%s\\n' 'truncate -s 5000 "$2"; exec /run/bin/raftfs "$@"' >/tmp/raftfs
            chmod +x /tmp/raftfs
            if systemctl start raftfs-backup.service 2>/tmp/said; then false; fi
            grep "cut short" /tmp/said
            test "$(ls -A)" = "$kept"
            test "$(stat -Lc %y $metrics)" = "$written"
            """,
        "Encrypting backups": ONE + """
            for own in /var/backups /etc/systemd/system; do mkdir -p $own; mount -t tmpfs tmpfs $own; done
            systemctl() {
                [ "$1" = start ] || return 0
                mkdir -p "/var/lib/$(sed -n s/^StateDirectory=//p "/run/$2")"
                env $(sed -n s/^Environment=//p "/run/$2" "/etc/systemd/system/$2.d"/*.conf) \\
                    sh -c "$(sed -n s/^ExecStart=//p "/run/$2")"
            }
            echo hunter2 >/mnt/raft/password
            id=$(sed -n "s/^cluster: //p" /mnt/raft/.status)
            mkdir /var/backups/raftfs
            touch /var/backups/raftfs/raftfs-20000101T033000Z-$id.db
            touch /var/backups/raftfs/raftfs-200001{10..22}T033000Z-$id.db.age
            BLOCK 0
            kept=$(ls -A /var/backups/raftfs)
            test "$(grep -c 'age$' <<<"$kept")/$(wc -l <<<"$kept")" = 14/14
            if grep -r hunter2 /var/backups /var/lib/raftfs-backup; then false; fi
            rm /mnt/raft/password
            BLOCK 1
            raftfsctl restore backup.db /mnt/raft/password
            grep hunter2 /mnt/raft/password
            # Without a usable key there is no backup, least of all a plain one.
            cp backup.key /etc/raftfs/backup.pub
            if systemctl start raftfs-backup.service 2>/tmp/said; then false; fi
            grep "cannot encrypt" /tmp/said
            test "$(ls -A /var/backups/raftfs)" = "$kept"
            """,
        "Checking a backup": ONE + """
            raftfsctl backup backup.db
            {
            BLOCK 0
            } 2>said
            grep "backup.db is sound" said
            """,
        "After rm -rf": ONE + """
            await "feature_level: [^0]"
            mkdir -p /mnt/raft/app/conf
            echo old >/mnt/raft/app/conf/key
            rm -rf /mnt/raft/app
            undo() {
            BLOCK 0
            }
            undo
            grep -x old /mnt/raft/app/conf/key
            head -c 2M /dev/urandom | tee large >/mnt/raft/app/large
            test -z "$(ls /mnt/raft/.raft/snapshots)" # a quiet node has none
            raftfsctl backup backup.db
            echo new >/mnt/raft/app/conf/key
            rm -rf /mnt/raft/app
            if undo 2>said; then false; fi
            grep "/app/large: its content was not kept" said
            test ! -e /mnt/raft/app
            BLOCK 1
            grep -x new /mnt/raft/app/conf/key
            cmp large /mnt/raft/app/large
            """,
        "Restoring one directory": ONE + """
            await "feature_level: [^0]"
            mkdir /mnt/raft/app
            echo value >/mnt/raft/app/key
            chown 7:7 /mnt/raft/app/key
            then=$(date +@%s.%N)
            raftfsctl backup backup.db
            touch -d 2026-12-18T09:00:00Z /var/lib/raftfs/node1/snapshots/*.db
            touch /mnt/raft/app/new
            raftfsctl snapshot
            raftfsctl() { command raftfsctl --yes "${@/#1h/$then}"; }
            has() {
                grep -x value /mnt/raft/$1/key
                test "$(stat -c %u /mnt/raft/$1/key)" = 7 -a "$(ls -m /mnt/raft/$1)" = "$2"
            }
            rm /mnt/raft/app/key
            BLOCK 0
            has app "key, new"
            echo later >/mnt/raft/app/key
            BLOCK 1
            has app key
            mv /mnt/raft/app/{key,new}
            BLOCK 2
            has app key
            touch /mnt/raft/app/new
            BLOCK 3
            has app.old key
            has app.copy "key, new"
            await "health: ok"
            """,
        "Restoring": UNITS + """
            echo value >/mnt/raft/key
            raftfsctl backup backup.db
            echo later >/mnt/raft/key
            systemctl stop raftfs@node2
            mv /var/lib/raftfs/node2 /var/lib/raftfs/node2.old
            BLOCK 0
            BLOCK 1
            BLOCK 2
            await "quorum: yes 2/2"
            await "health: ok"
            grep value /mnt/raft/key
            """,
    },
    "docs/upgrading.md": {
        "Procedure": THREE + """
            exec 3>/mnt/raft/key
            BLOCK 0
            echo value >&3
            grep -x "restarts: 1" /mnt/raft/.status
            """,
        "Going back": THREE + """
            apt-get() { :; } # tests/faults/services.py goes back to the last release itself
            exec 3>/mnt/raft/key
            BLOCK 0
            echo value >&3
            grep -x "restarts: 1" /mnt/raft/.status
            """,
    },
    "docs/http.md": {
        "Start it": ONE + """
            await "health: ok"
            BLOCK 0
            """,
        "Tokens": ONE + """
            {
            BLOCK 0
            } >reply
            grep '"access":"rw","prefix":"app"' reply
            """,
    },
    "docs/locks.md": {
        "Locks": ONE + """
            BLOCK 0
            """,
        "Finding and releasing a lock": ONE + """
            await "feature_level: [^0]"
            flock /mnt/raft/job.lock sh -c 'touch held; exec sleep infinity' &
            until test -e held; do sleep 0.1; done
            {
            BLOCK 0
            } | grep " held  *flock exclusive 0-EOF  */job.lock"
            """,
    },
    "docs/consul.md": {
        "Requests": SERVER + """
            {
            BLOCK 0
            } >reply
            grep true5432 reply
            grep '"Value": "NTQzMg=="' reply
            """,
    },
    "docs/troubleshooting.md": {
        "The cluster is slow": ONE + """
            {
            BLOCK 0
            } | grep -c . | grep -x 2
            """,
        "Resynchronizing a node": THREE_UNITS + """
            BLOCK 0
            """ + ALL_WELL,
        # Both survivors have a -join with a member that is lost.
        "Recovering from a lost majority": THREE_UNITS + """
            sed -i 's/-join [^ ]*//; s/^OPTIONS=/&-join 10.0.0.3:8001 /' /etc/raftfs/node[12].conf
            systemctl stop raftfs@node2
            kill -9 "$(pid_of node3)"
            await "quorum: no"
            BLOCK 0
            BLOCK 1
            BLOCK 2
            await "quorum: yes 1/1"
            await "health: -join .* is ignored"
            grep value /mnt/raft/key
            BLOCK 3
            await "quorum: yes 2/2"
            await "health: ok"
            """,
        "Reporting a bug": ONE + """
            journalctl() { :; }
            BLOCK 0
            """,
    },
    "docs/fleets.md": {
        "Set up a client": NETWORK + """
            unset -f raftfs systemctl
            raftfs --new-key >/etc/raftfs/key
            printf 'MOUNTPOINT=/mnt/raft\\nOPTIONS=%s\\n' "-key /etc/raftfs/key -addr 10.0.0.1:8001" \\
                >/etc/raftfs/node1.conf
            systemctl start raftfs@node1
            raftfsctl() { await "feature_level: [^0]"; command raftfsctl "$@"; }
            BLOCK 0
            BLOCK 1
            echo value >/mnt/raft/apps/web/key
            mv web1.key /etc/raftfs
            BLOCK 2
            grep value /etc/web/key
            umount /etc/web
            BLOCK 3
            grep value /etc/web/key
            await "health: ok" /etc/web
            raftfsctl -m /etc/web restart
            """,
        "Removing a client": CLIENT + """
            systemctl() { test "$*" = "disable --now raftfs@web" && command systemctl stop raftfs@web; }
            BLOCK 0
            await "health: .*revoked" /etc/web
            BLOCK 1
            rmdir /etc/web
            """,
        "Volumes": IN_MOUNT + """
            await "feature_level: [^0]"
            {
            BLOCK 0
            } | grep "64M .* apps/db"
            """,
        "Credentials": IN_MOUNT + """
            await "feature_level: [^0]"
            raftfsctl volume create apps/web
            {
            BLOCK 0
            } | grep "deploy .* apps/web"
            """,
    },
    "docs/history.md": {
        "History: who changed it, what changed, and undo": IN_MOUNT + """
            await "feature_level: [^0]"
            mkdir app && echo port=5432 >app/config && sed -i s/2/3/ app/config
            BLOCK 0
            grep -x port=5432 app/config
            """,
        "Undo": IN_MOUNT + """
            await "feature_level: [^0]"
            mkdir app && echo port=5432 >app/config
            BLOCK 0
            grep -x port=5432 app/config
            """,
        "Forgetting a secret": IN_MOUNT + """
            await "feature_level: [^0]"
            mkdir app && echo secret >app/password
            BLOCK 0
            raftfsctl log app/password | grep forget
            """,
    },
    "docs/recipes.md": {
        "Reading and writing keys": IN_MOUNT + """
            await "feature_level: [^0]"
            BLOCK 0
            rmdir app/db
            """,
        "Running a cron job on one node": IN_MOUNT + """
            for dir in /usr/share/doc /usr/local/{bin,sbin}; do mount -t tmpfs tmpfs $dir; done
            mkdir -p /usr/share/doc/raftfs /etc/cron.d
            cp -r /run/examples /usr/share/doc/raftfs
            printf '#!/bin/sh\\ntouch /tmp/made\\n' >/usr/local/bin/make-report
            chmod +x /usr/local/bin/make-report
            BLOCK 0
            $(cut -d ' ' -f 7- /etc/cron.d/report)
            test -e /tmp/made
            """,
        "Reloading a service when a file changes": IN_MOUNT + """
            mkdir -p /etc/systemd/system proxy
            printf '#!/bin/sh\\necho "$*" $(ls /mnt/raft/proxy) >>/tmp/said\\n' >/run/bin/systemctl
            systemctl() { eval "$(sed -n s/^ExecStart=//p "/etc/systemd/system/$3.service")" & }
            BLOCK 0
            until grep -x "reload nginx" /tmp/said; do sleep 0.1; done
            touch proxy/site.conf
            until grep -x "reload nginx site.conf" /tmp/said; do sleep 0.1; done
            """,
        "Permissions": IN_MOUNT + """
            mkdir web app
            echo value | tee web/old app/key >key
            chmod 600 web/old
            BLOCK 0
            (umask 077; echo value >web/new)
            runuser -u www-data -- cat web/old web/new
            for command in "ls ." "cat key" "cat app/key" "cat .raft/local/key" "touch web/old"; do
                if runuser -u www-data -- $command; then false; fi
            done
            """,
        "Compare-and-set": IN_MOUNT + """
            await "feature_level: [^0]"
            mkdir app
            cd app
            echo port=5432 >config
            BLOCK 0
            grep -x port=5433 config
            BLOCK 1
            grep -x 5433 port
            BLOCK 2
            grep "$(hostname)" owner
            """,
        "Changing several files at once": IN_MOUNT + """
            await "feature_level: [^0]"
            HOME=$(mktemp -d)
            mkdir proxy
            echo old | tee proxy/cert.pem >proxy/key.pem
            echo new | tee ~/cert.pem >~/key.pem
            BLOCK 0
            test "$(raftfsctl get proxy/cert.pem proxy/key.pem | xargs)" = "new new"
            test "$(stat -c %a proxy/* | xargs)" = "644 600"
            """,
        "Deploying a directory": IN_MOUNT + """
            await "feature_level: [^0]"
            HOME=$(mktemp -d)
            mkdir ~/conf
            echo 5432 >~/conf/port
            BLOCK 0
            grep -x 5432 app/conf/port
            """,
        "Making a tree of small files fast": IN_MOUNT + """
            HOME=$(mktemp -d)
            mkdir ~/conf
            echo 5432 >~/conf/port
            BLOCK 0
            grep -x 5432 site/port
            grep "^site .* cached=yes" .raft/volumes
            """,
        "Files that expire": IN_MOUNT + """
            BLOCK 0
            """,
        "Service discovery": IN_MOUNT + """
            BLOCK 0
            getfattr -n user.raftfs.lease "services/web/$(hostname)"
            """,
    },
    "docs/reference/members.md": {
        "Renaming a node": THREE_UNITS + """
            BLOCK 0
            await "member.db3: 10.0.0.3:8001 voter"
            """ + ALL_WELL,
        "Changing members through files": THREE + """
            BLOCK 0
            test "$(ls /mnt/raft/.raft/members | xargs)" = "node1 node2"
            """,
        "Adding a cluster key": "keyless=yes" + THREE_UNITS + RELOADS + """
            raftfs --new-key >/etc/raftfs/key.new
            BLOCK 0
            for k in 2 3; do
                await "quorum: yes 3/3"
                sed -i 's|^OPTIONS=|&-key /etc/raftfs/key |' /etc/raftfs/node$k.conf
                raftfsctl -m /var/lib/raftfs/node$k restart --reread
            done
            await "quorum: yes 3/3"
            reload_others
            cat /etc/raftfs/key.new /etc/raftfs/key.old >/etc/raftfs/key
            systemctl reload raftfs@node1
            reload_others
            mv /etc/raftfs/key.new /etc/raftfs/key
            systemctl reload raftfs@node1
            reload_others
            await "access: nodes with a key"
            """ + ALL_WELL,
    },
    "docs/reference/clients.md": {
        "Other ways to start a client": CLIENT + """
            echo value >/mnt/raft/apps/web/key
            until test -e /etc/web/key; do sleep 0.1; done
            command systemctl stop raftfs@web
            BLOCK 0
            grep value /etc/web/key
            """,
        "Replacing a client key": CLIENT + """
            systemctl() { test "$*" = "reload raftfs@web" && kill -HUP "$(cat /run/raftfs-test/web.pid)"; }
            BLOCK 0
            BLOCK 1
            await "id: web1b" /etc/web
            BLOCK 2
            touch /mnt/raft/apps/web/later
            until test -e /etc/web/later; do sleep 0.1; done
            """,
    },
    "docs/reference/locks.md": {
        "Finding the holder": ONE + """
            fuser() { find /proc/[0-9]*/fd -lname "$1" | cut -d / -f 3; } # psmisc may be missing
            flock /mnt/raft/job.lock sh -c 'touch held; exec sleep infinity' &
            until test -e held; do sleep 0.1; done
            {
            BLOCK 0
            } | grep "flock /mnt/raft/job.lock"
            """,
    },
    "docs/reference/snapshots.md": {
        "Snapshots": ONE + """
            echo value >/mnt/raft/key
            raftfsctl backup backup.db
            BLOCK 0
            {
            BLOCK 1
            } | grep "key|value"
            """,
    },
    "docs/reference/http.md": {
        "A password for the page": SERVER + r"""
            mkdir -p /etc/nginx
            mount -t tmpfs tmpfs /etc/nginx
            mkdir /etc/nginx/conf.d /var/lib/nginx
            cd /etc/nginx
            openssl req -x509 -newkey ed25519 -nodes -subj /CN=localhost -keyout key.pem -out cert.pem
            echo 'user www-data; pid /tmp/nginx.pid; error_log stderr; events {}' >nginx.conf
            echo 'http { access_log off; include conf.d/*.conf; }' >>nginx.conf
            openssl() { command openssl "$@" secret; }
            systemctl() { /run/nginx -e stderr -c /etc/nginx/nginx.conf; }
            BLOCK 0
            answers() {
                test "$(curl -k -o /dev/null -w '%{http_code}' "${@:3}" "https://127.0.0.1:8443$2")" = "$1"
            }
            for path in / /api/status /metrics /health /v1/status/peers; do
                answers 401 $path
                answers 401 $path -u admin:wrong
                answers 200 $path -u admin:secret
            done
            for path in /api/keys/ /api/changes /api/token /v1/kv/app/port /v1/session/list; do
                answers 403 $path
                answers 200 $path -H "Authorization: Bearer $token"
            done
            """,
    },
    "docs/reference/consistency.md": {
        "Files that expire": IN_MOUNT + """
            touch key
            setfattr -n user.raftfs.ttl -v 1h key
            BLOCK 0
            """,
        "Reading through an outage": UNITS + """
            BLOCK 0
            await "consistency: fallback"
            """,
    },
    "docs/reference/consul.md": {
        "Listing and destroying sessions": SERVER + """
            ask() { curl -f -H "X-Consul-Token: $token" -X "$1" "http://127.0.0.1:8500/v1/session/$2"; }
            ask PUT create
            ask PUT create
            BLOCK 0
            test "$(grep -c '"ID"' sessions)" = 2
            test "$(ask GET list)" = "[]"
            """,
    },
    "docs/reference/repair.md": {
        "Finding out who writes": ONE + """
            await "feature_level: [^0]"
            while echo value >>/mnt/raft/busy; do sleep 0.1; done &
            timeout() { "${@:2}" | head -n 5 || true; } # five events in place of ten seconds
            {
            BLOCK 0
            } | grep "[45] node1 /busy"
            raftfsctl log /mnt/raft/busy -n 5 | grep root
            """,
        "Saving and comparing a node's files": ONE + """
            mount -t tmpfs tmpfs /var/tmp
            mkdir /mnt/raft/app
            echo value | tee /mnt/raft/app/key >/mnt/raft/same
            ln -s nowhere /mnt/raft/link
            BLOCK 0
            echo later >/mnt/raft/app/key
            {
            BLOCK 1
            } >said || test $? = 1
            test "$(cat said)" = "Files /var/tmp/saved/app/key and /mnt/raft/app/key differ"
            cp -a /var/tmp/saved/app/key /mnt/raft/app
            BLOCK 1
            """,
    },
    "docs/reference/buffered.md": {
        "Buffered volumes": IN_MOUNT + """
            BLOCK 0
            grep "^builds " .raft/volumes | grep -v buffered=yes
            """,
    },
    "docs/reference/history.md": {
        "Reading the past": IN_MOUNT + """
            await "feature_level: [^0]"
            mkdir app && echo old >app/config && echo 5432 >app/port
            then=$(raftfsctl log app -n 1 | cut -d' ' -f1)
            raftfsctl backup - >../backup.db
            echo new >app/config
            raftfsctl() { set -- "${@/10m/$then}"; command raftfsctl "${@/backup.db/../backup.db}"; }
            {
            BLOCK 0
            } >../shown
            test "$(grep -cx -- '-\\?old' ../shown)" = 3
            """,
        "The files": IN_MOUNT + """
            mkdir app && echo 1 >app/config && echo 2 >app/config
            BLOCK 0
            grep -x 1 app/config.old
            """,
    },
    "docs/reference/transactions.md": {
        "Writing one": IN_MOUNT + """
            await "feature_level: [^0]"
            mkdir app staging
            touch app/config app/old staging/cert.pem
            BLOCK 0
            test "$(ls app | xargs)" = "cert.pem config"
            grep -x port=5432 app/config
            """,
        "Results": IN_MOUNT + """
            await "feature_level: [^0]"
            {
            BLOCK 0
            } | grep -x "absent app/frozen"
            """,
        "Many transactions at once": IN_MOUNT + """
            await "feature_level: [^0]"
            {
            BLOCK 0\nBLOCK 1\nBLOCK 2\nBLOCK 3
            } | grep -x "value counter [0-9]* 100"
            """,
        "Revisions": IN_MOUNT + """
            await "feature_level: [^0]"
            mkdir app
            cd app
            count() {
            BLOCK 0
            }
            for k in 1 2 3 4 5 6 7 8; do count & pid[k]=$!; done
            wait "${pid[@]}"
            grep -x 8 counter
            """,
        "Listings": IN_MOUNT + """
            await "feature_level: [^0]"
            mkdir app
            printf 5432 >app/port
            {
            BLOCK 0
            } | grep -x "value app/port [0-9]* 5432"
            """,
    },
}

# What tests/package.sh does, and what takes long, or is this.
ELSEWHERE = {
    "README.md": ["Test", "Install"],
    "docs/installing.md": ["Debian packages"],
    "docs/reference/performance.md": ["How to repeat it"],
}

# No commands, or such as are only looked at.
SHOWN = {"docs/design/architecture.md": ["The parts", "One write", "One read", "One lock"],
         "docs/installing.md": ["The tarball", "Downloads"],  # tests/run.sh deep runs these and the next
         "docs/reference/building.md": ["Building from source"],
         "docs/containers.md": ["The image", "A cluster with compose", "Running a node in a container"],
         "docs/reference/nodes.md": ["Named volumes",  # tests/tarball/containers.sh runs it and that page
                                     "A service that stops with its node"],  # tests/package/cases.sh uses it
         "docs/kubernetes.md": ["The image and the chart",  # tests/tarball/image.sh runs it
                                "Installing", "A claim", "Backup", "Replacing hosts", "Upgrading",
                                "Without disks", "Uninstalling"],  # tests/kubernetes runs these two pages
         "docs/reference/kubernetes.md": ["The cluster key", "The keepers", "An existing volume",
                                          "Claims for one host",
                                          "Moving to disks", "Backups", "Restoring"],
         "docs/reference/nomad.md": ["Nomad's plugin", "A volume in Nomad",  # tests/nomad runs these two
                                     "Swarm"],
         "docs/consul.md": ["Moving keys from Consul"],  # tests/consul/programs.py exports and imports
         "docs/http.md": ["As a service"],  # tests/package/cases.sh runs it
         "docs/setup.md": ["Starting at boot"],  # tests/package/cases.sh uses that drop-in too
         "docs/services.md": ["Starting after the node"]}


def sections(page):
    """{title: its blocks}, of those that have any."""
    found, title = {}, ""
    with open(f"{SOURCE}/{page}") as f:
        text = f.read()
    for part in re.split(r"^#+ ", text, flags=re.M)[1:]:
        title, body = part.split("\n", 1)
        blocks = re.findall(r"(?:^    .*\n)+", body, flags=re.M)
        if blocks:
            found[title] = blocks
    return found


def pages():
    return ["README.md", *(page for folder in ("docs", "docs/reference", "docs/design", "examples")
                           for page in glob.glob(f"{folder}/*.md", root_dir=SOURCE))]


@pytest.mark.needs_no_mount
def test_no_section_is_left_out():
    for page in pages():
        known = [*SCRIPTS.get(page, ()), *ELSEWHERE.get(page, ()), *SHOWN.get(page, ())]
        assert sorted(sections(page)) == sorted(known), page


@pytest.mark.each_parameter
@pytest.mark.parametrize("page, title", [(page, title) for page, all in SCRIPTS.items() for title in all])
def test_every_command(page, title):
    script = SCRIPTS[page][title]
    for k, block in enumerate(sections(page)[title]):
        assert f"BLOCK {k}\n" in f"{script}\n"
        script = script.replace(f"BLOCK {k}", textwrap.dedent(block).strip())
    script = re.sub(r"\$\{EDITOR:-vi\} (\S+) +# add (.*) to OPTIONS=", r"sed -i 's|^OPTIONS=|&\2 |' \1",
                    script)
    copied = [f"{SOURCE}/.gitignore", f"{SOURCE}/packaging/compiler.sh"]
    if "/run/nginx" in script:
        copied.append(shutil.which("nginx") or pytest.skip("no nginx: tests/run.sh fetches it"))
    run_on_machine(script, copied=copied)


# What must hold after two nodes have followed a recipe. Each has files and values of its own: 0 or 1.
# $FIRST is the node on which the first block has succeeded, and $LAST likewise.
ON_TWO_NODES = {
    "Reading and writing keys": "rmdir app/db",
    "Permissions": "getfacl web | grep -x user:www-data:r-x",
    "Compare-and-set": 'grep -x "600$FIRST" app/config; grep -x "600[01]" port; grep -x "$LAST" owner',
    "Changing several files at once": 'cmp proxy/*.pem; test "$FIRST $(ls -A proxy | wc -l)" = "01 2"',
    "Deploying a directory": "cmp app/conf/cert.pem app/conf/key.pem",
    "Making a tree of small files fast": "cmp site/cert.pem site/key.pem",
    "Files that expire": "grep -x value key; getfattr -n user.raftfs.ttl key",
    "Service discovery": "getfattr -n user.raftfs.lease services/web/0 services/web/1",
}
# These write only outside the mount.
OF_ONE_MACHINE = ["Running a cron job on one node", "Reloading a service when a file changes"]


def run_in_step(shells, nodes, block):
    """Each command runs in all shells at once. Returns the numbers of those in which the last succeeded."""
    for command in re.findall(r".*<<EOF\n(?:.*\n)*?EOF\n|(?:.*\|\n)*.*\n", textwrap.dedent(block)):
        for k, (shell, node) in enumerate(zip(shells, nodes)):
            own = command.replace("5433", f"600{k}").replace("/mnt/raft", node.mount)
            print(f"{{ {own} }} >&2 </dev/null; echo $?", file=shell.stdin, flush=True)
        statuses = [int(shell.stdout.readline()) for shell in shells]
        assert 0 in statuses, command
    return "".join(str(k) for k, status in enumerate(statuses) if status == 0)


@pytest.mark.long
def test_the_recipes_on_two_nodes_at_once(cluster, top):
    recipes = sections("docs/recipes.md")
    assert sorted(recipes) == sorted([*ON_TWO_NODES, *OF_ONE_MACHINE])
    cluster.start(2, ["-o", "allow_other"])
    nodes = cluster.nodes
    assert nodes[0].shell("mkdir app proxy web && echo 5432 >app/config").returncode == 0
    with contextlib.ExitStack() as stack:
        shells = []
        for k, node in enumerate(nodes):
            node.wait_level()
            shells.append(stack.enter_context(subprocess.Popen(
                ["bash"], cwd=node.mount, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                env={**os.environ, "HOME": f"{top}/home{k}", "K": str(k),
                     "PATH": f"{os.path.dirname(CTL)}:{os.environ['PATH']}:/usr/sbin"})))
        run_in_step(shells, nodes, "hostname() { echo $K; }\n"
                                   "mkdir -p ~/conf; echo $K | tee ~/{,conf/}{cert,key}.pem\n")
        for title, check in ON_TWO_NODES.items():
            winners = [run_in_step(shells, nodes, block) for block in recipes[title]]
            r = nodes[0].shell(f"set -ex; FIRST={winners[0]} LAST={winners[-1]}; {check}")
            assert r.returncode == 0, (title, r)


@pytest.mark.needs_no_mount
def test_prometheus_accepts_the_scrape_job(tmp_path):
    with open(f"{SOURCE}/docs/monitoring.md") as f:
        (job,) = re.findall(r"^```yaml\n(.*?)^```", f.read(), flags=re.M | re.S)
    (tmp_path / "prometheus.yml").write_text(job)
    promtool("check", "config", str(tmp_path / "prometheus.yml"))


@pytest.mark.needs_no_mount
def test_what_is_run_elsewhere_is_there():
    installing = "".join(sections("README.md")["Install"]).splitlines()  # tests/package.sh runs these
    for page, titles in ELSEWHERE.items():
        for line in "".join("".join(sections(page)[title]) for title in titles).splitlines():
            program = line.split()[0]
            if program.startswith(("tests/", "examples/")):
                assert os.access(f"{SOURCE}/{program}", os.X_OK), line
            elif not program.startswith("build/"):
                assert line in installing, line


@pytest.mark.needs_no_mount
def test_the_drop_in_for_services_is_the_one_that_runs_under_systemd():
    blocks = sections("docs/reference/nodes.md")["A service that stops with its node"]
    tested = [block.replace("Requires=", "Wants=") for block in blocks]
    assert sections("docs/setup.md")["Starting at boot"] == tested
    assert sections("docs/services.md")["Starting after the node"] == tested


@pytest.mark.needs_no_mount
def test_each_library_of_the_build_is_named_with_its_version():
    with open(f"{SOURCE}/meson.build") as f:
        needed = re.findall(r"= dependency\('(?!threads)(\w+)'(?:, version: '>=([\d.]+)')?", f.read())
    with open(f"{SOURCE}/docs/reference/building.md") as f:
        named = re.findall(r"^\| [^|]+ \| `(\w+)` \| ?([\d.]*) \|", f.read(), flags=re.M)
    assert needed and sorted(named) == sorted(needed)


@pytest.mark.needs_no_mount
def test_links_lead_somewhere():
    for page in pages():
        with open(f"{SOURCE}/{page}") as f:
            links = re.findall(r"\]\(([\w./-]*)(?:#([\w-]+))?\)", f.read())
        for target, anchor in links:
            path = os.path.join(SOURCE, os.path.dirname(page), target or os.path.basename(page))
            assert os.path.exists(path), (page, target)
            if anchor:
                with open(path) as f:
                    titles = re.findall(r"^#+ (.*)", f.read().lower(), flags=re.M)
                assert anchor in [re.sub(r"[^\w -]", "", t).replace(" ", "-") for t in titles], (page, anchor)
