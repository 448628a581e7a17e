# SPDX-License-Identifier: MIT
"""-o linger under the unit, with systemctl.py. tests/package/cases.sh has a real systemd."""
from machine import run_on_machine

NODE = """
    mkdir /mnt/raft
    printf 'MOUNTPOINT=/mnt/raft\\nOPTIONS=-addr 127.0.0.1:8001\\n' >/etc/raftfs/node1.conf
    systemctl start raftfs@node1
    await() { until "$@"; do sleep 0.05; done; }
    has() { grep -q "^$1" /mnt/raft/.status; }
    has_no_keeper() { ! grep -qsxz raftfs-keeper /proc/[0-9]*/cmdline; }
    set_options() {
        sed -i "s/8001.*/8001 $1/" /etc/raftfs/node1.conf
        raftfsctl -m /mnt/raft restart --reread
    }
"""


def test_the_units_keeper_comes_and_goes_with_the_option():
    run_on_machine(NODE + """
        has_no_keeper
        set_options '-o linger=1h'
        await has 'keeper: standalone'
        set_options ''
        await has_no_keeper
        set_options '-o linger=1h,stop=linger'
        await has 'keeper: standalone'
        mkdir /mnt/raft/dir /mnt/bound
        mount --bind /mnt/raft/dir /mnt/bound
        systemctl restart raftfs@node1
        echo value >/mnt/bound/key
        systemctl stop raftfs@node1
        await has_no_keeper
        [[ $(cat /mnt/bound/key 2>&1 || true) == *"not connected" ]]
    """)


def test_health_says_if_the_units_keeper_does_not_come():
    run_on_machine(NODE + """
        mv /run/raftfs-keeper/{node1,away}
        set_options '-o linger=1h'
        await has 'health: degraded: linger is off: raftfs-keeper@node1.service has not taken the mount'
        mv /run/raftfs-keeper/{away,node1}
        await has 'health: ok'
        has 'keeper: standalone'
    """)


def test_no_other_keeper_outlives_the_daemon():
    """It would not learn of a stop."""
    run_on_machine(NODE + """
        mv /run/raftfs-keeper/{node1,away}
        set_options '-o linger=1h,stop=linger'
        has 'keeper: own'
        kill -KILL "$(cat /run/raftfs-test/node1.pid)"
        await has_no_keeper
    """)
