# SPDX-License-Identifier: MIT
"""A member without -key uses the default key file, and creates it only if all peers would read it."""
import os
import shlex

import pytest

from commands import SOURCE
from key_files import new_key, put_keys, set_keys
from machine import run_on_machine
from released import PREVIOUS, released
from rereads import CALM, Unit, undisturbed
from restarts import install, try_restart

# The machine has its own /etc, and a network with only a loopback interface.
HELPERS = r"""
    key=/etc/raftfs/key
    mkdir /mnt/node{1,2,3}
    start() { raftfs -id node$1 -addr 127.0.0.1:800$1 "${@:2}" /mnt/node$1; }
    stop() { umount /mnt/node$1; flock /var/lib/raftfs/node$1/lock true; }
    await() { until grep -qs "$2" "$1"; do sleep 0.05; done; }
    refused() { if "${@:2}" 2>said; then false; fi; grep -- "$1" said; }
    user() { setpriv --reuid nobody --regid nogroup --clear-groups env "$@"; }
"""


def test_nodes_that_start_together_share_a_key_that_other_users_lack():
    run_on_machine(HELPERS + r"""
        start 3 -join localhost:8001 -client-addr 127.0.0.1:8100 2>said3 &
        start 2 -join 127.0.0.1:8001 2>said2 &
        start 1 2>said1
        wait
        await /mnt/node1/.status '^quorum: yes 3/3'
        grep '^access: nodes with a key' /mnt/node1/.status
        [ "$(cat said? | grep -c "created the cluster key $key")" = 1 ]
        [ "$(cat said? | grep -c 'Adding a cluster key')" = 0 ]
        [ "$(stat -c '%n %a' /etc/raftfs/*)" = "$key 600" ]

        install -d -o nobody home
        user HOME=/tmp/home raftfs -id guest -addr 127.0.0.1:8004 -join 127.0.0.1:8001 -nomount
        await home/.local/state/raftfs/guest/.status '^health: .*another key'
        [ "$(stat -c %a home/.config/raftfs{,/key} | xargs)" = "700 600" ]
        [ "$(grep -c guest /mnt/node1/.status)" = 0 ]

        cp $key before
        raftfsctl -m /mnt/node2 restart
        stop 3
        start 3
        raftfsctl -m /mnt/node3 wait
        cmp $key before
    """)


def test_no_key_is_created_that_a_peer_would_lack():
    run_on_machine(HELPERS + r"""
        for list in 192.0.2.1:8001 127.0.0.1:8002,192.0.2.1:8001 '[2001:db8::1]:8001' mixed:8001; do
            printf '127.0.0.1 mixed\n192.0.2.1 mixed\n' >/etc/hosts
            echo 'multi on' >/etc/host.conf
            refused "$key is missing.*copy the cluster's key file" start 1 -join $list
        done
        refused "$key is missing.*--new-key" start 1 -join 127.0.0.1:8001,192.0.2.1:8001 -bootstrap
        [ -z "$(ls /etc/raftfs)" ]
        [ ! -e /var/lib/raftfs/node1 ]

        ip address add 192.0.2.1/32 dev lo
        printf '192.0.2.1 all\n127.0.0.1 here\n' >/etc/hosts
        refused "$key is missing, and all:8001.*--new-key" \
            raftfs -id node1 -addr 192.0.2.1:8001 -join all:8001 -bootstrap-expect 3 /mnt/node1
        echo OPTIONS=-nomount -addr 127.0.0.1:8001 -join here:8001 -bootstrap-expect 3 >here.conf
        raftfs --check-conf here.conf
        raftfs -id node1 -addr 192.0.2.1:8001 /mnt/node1
        raftfs -id node2 -addr 192.0.2.1:8002 -join 192.0.2.1:8001 /mnt/node2
        await /var/lib/raftfs/node2/identity '^peers 192.0.2.1:8001'
        stop 2
        stop 1
        rm $key
        ip address del 192.0.2.1/32 dev lo
        refused "$key is missing, and 192.0.2.1:8001 is not" start 2
        [ ! -e $key ]
    """)


def test_a_dropped_key_option_changes_no_key():
    run_on_machine(HELPERS + r"""
        raftfs --new-key >own.key
        start 1 -key own.key
        stop 1
        echo OPTIONS=-nomount >node1.conf
        refused "put -key /tmp/own.key back" start 1
        [ ! -e $key ]
        raftfs --new-key >$key
        refused "put -key /tmp/own.key back.*give -key $key" start 1
        refused "put -key /tmp/own.key back.*give -key $key" raftfs --check-conf node1.conf
        grep -x /tmp/own.key /var/lib/raftfs/node1/keyed
        start 1 -key $key
        stop 1
        raftfs --check-conf node1.conf
        echo none >$key
        start 1
        await /mnt/node1/.status "^health: anyone who reaches.*$key"
    """)


def test_a_member_that_ran_without_a_key_is_told_the_procedure():
    run_on_machine(HELPERS + r"""
        start 1
        stop 1
        rm $key /var/lib/raftfs/node1/keyed
        start 1 2>said
        grep 'without a key.*Adding a cluster key' said
    """)


def test_checks_and_repairs_create_no_key():
    run_on_machine(HELPERS + r"""
        echo OPTIONS=-nomount >alone.conf
        echo OPTIONS=-nomount -join 192.0.2.1:8001 >joiner.conf
        raftfs --check-conf alone.conf
        refused "$key is missing" raftfs --check-conf joiner.conf
        [ ! -e $key ]
        start 1
        raftfs --check-conf joiner.conf
        echo value >/mnt/node1/file
        raftfsctl -m /mnt/node1 backup backup.db
        stop 1
        rm $key
        raftfs --check-backup backup.db
        raftfs --recover -data /var/lib/raftfs/node1
        raftfs --restore backup.db -id node2 -addr 127.0.0.1:8002 -data /var/lib/raftfs/node2
        [ ! -e $key ]
        start 2
        [ -s $key ]
        grep value /mnt/node2/file
    """)


def test_where_the_key_file_is():
    run_on_machine(HELPERS + r"""
        install -d -o nobody home
        options=(-id guest -data /tmp/home/data -nomount)
        refused "HOME is not set.*-key" user -u HOME raftfs "${options[@]}"
        refused "/mnt/.config/raftfs/key cannot be created.*-key" \
            sh -c 'chmod 755 /mnt; exec "$@"' sh setpriv --reuid nobody env HOME=/mnt raftfs "${options[@]}"
        user XDG_CONFIG_HOME=/tmp/home/config raftfs "${options[@]}" -addr 127.0.0.1:8004
        [ -s home/config/raftfs/key ]

        refused "$key is inside the mount" raftfs /etc/raftfs
        ln -s /tmp/unmounted/key $key
        refused "$key cannot be used: No such file" start 1
        mount -t tmpfs tmpfs /etc
        XDG_CONFIG_HOME=/tmp/home/config start 1
        [ "$(stat -c %a /etc/raftfs $key | xargs)" = "755 600" ]
    """)


def test_the_package_names_keyless_members():
    run_on_machine(r"""
        configure() { sh /run/raftfs.postinst configure "$1" 2>&1; }
        cd /etc/raftfs
        echo 'OPTIONS=-key /k' >a.conf
        echo 'OPTIONS="-nomount -o ro,key=/k"' >b.conf
        printf 'OPTIONS=-nomount \\\n--key=/k\n' >c.conf
        printf '%s\n' 'x /mnt/a raftfs id=a,key=/k 0 0' '#x /mnt/b raftfs id=b' 'x /mnt/c ext4 ro' >/etc/fstab
        mkdir -p /var/lib/raftfs/{a,keyed,open}
        touch /var/lib/raftfs/{a/identity,keyed/{identity,keyed}}
        [ -z "$(configure 0.9.0)" ]

        printf '# -key /k\nOPTIONS=-o keep=1d\n' >d.conf
        echo 'x /mnt/d raftfs id=d 0 0' >>/etc/fstab
        touch /var/lib/raftfs/open/identity
        [ "$(configure 0.9.0+deb12 | grep '^ ' | xargs)" = \
            "/etc/raftfs/d.conf /mnt/d in /etc/fstab /var/lib/raftfs/open" ]
        [ -z "$(configure '')$(configure 0.10.0+deb12)" ]
    """, copied=[f"{SOURCE}/debian/raftfs.postinst"])


@pytest.mark.long
def test_a_keyless_cluster_gets_a_key_with_its_upgrade(cluster, top):
    key, units = new_key(), []
    for _ in range(3):
        node = cluster.add()
        new, node.program, node.key_file = os.path.abspath(node.program), f"{top}/{node.name}.program", None
        install(node.program, released(PREVIOUS))
        units.append(Unit(node, join=cluster.nodes[0].address if units else None))
        install(node.program, new)
    cluster.wait_whole()
    with undisturbed(*cluster.nodes[:2]):
        for unit in units:
            for how in [], ["--reread"]:
                r = try_restart(unit.node.mount, *how)
                assert r.returncode == 1 and "needs -key" in r.stderr, r
                assert "Adding a cluster key" in r.stderr, r
            unit.reread(f"{CALM} {shlex.join(put_keys(unit.node, 'none', key))}")
            cluster.wait_whole()
        for lines in (key, "none"), (key,):
            for node in cluster.nodes:
                set_keys(node, *lines)
                cluster.wait_whole()
    for node in cluster.nodes:
        assert node.wait("health", lambda s: s["health"] == "ok")["access"].startswith("nodes with a key")
