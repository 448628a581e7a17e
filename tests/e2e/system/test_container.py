# SPDX-License-Identifier: MIT
"""A node in a container, which has processes, mounts and capabilities of its own."""
import re

import pytest

from commands import SOURCE
from machine import run_on_machine


def test_the_host_sees_its_mount():
    """With the capabilities that Docker gives, and SYS_ADMIN; without that it serves the others."""
    run_on_machine("""
        mkdir -p /mnt/srv
        mount --bind /mnt/srv /mnt/srv
        mount --make-shared /mnt/srv
        mkdir /mnt/srv/raft
        contain() {
            caps=-all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,$1
            caps=$caps,+net_bind_service,+net_raw,+sys_chroot,+mknod,+audit_write,+setfcap
            shift
            unshare --mount --propagation unchanged --pid --fork --kill-child --mount-proc \\
                setpriv --bounding-set "$caps" --inh-caps "$caps" raftfs -f "$@" &
        }
        contain +sys_admin -id node1 -addr 127.0.0.1:8001 /mnt/srv/raft
        until [ -e /mnt/srv/raft/.status ]; do sleep 0.1; done
        raftfsctl wait
        echo value >/mnt/srv/raft/key
        grep value /mnt/srv/raft/key

        contain -sys_admin -id node2 -addr 127.0.0.1:8002 -join 127.0.0.1:8001 -nomount
        until raftfsctl members | grep node2; do sleep 0.1; done
    """)


@pytest.mark.real_deadlines
def test_callers_outside_its_pid_namespace():
    """They have no thread id there, and must be told apart all the same."""
    run_on_machine("""
        mkdir /mnt/raft
        unshare --pid --fork --kill-child raftfs -f -id node1 -addr 127.0.0.1:8001 /mnt/raft &
        until grep -qs 'feature_level: [^0]' /mnt/raft/.status; do sleep 0.1; done
        cd /mnt/raft
        seq 3 >v
        { read -r a; (seq 11 15 >v); flock other true; read -r b; read -r c; } <v
        [ "$a $b $c" = "1 2 3" ] || exit 1
        sh -c 'echo out; echo error-long-long >&2; echo out2' >two 2>two
        [ "$(cat two)" = "$(printf 'erroout2\\ng-long')" ] || exit 2
        echo value >key
        : >key
        [ ! -s key ] || exit 3
    """)


def test_a_stopped_node_of_the_compose_file_refuses_writes():
    """With the file's -o options, and only those of its capabilities that a container lacks."""
    with open(f"{SOURCE}/examples/compose.yaml") as f:
        node = re.search(r"^x-node:.*?^$", f.read(), re.M | re.S)[0]
    options = " ".join(re.findall(r"-o \S+", node))
    added = "".join(f",+{name.lower()}" for name in re.search(r"cap_add: \[(.*)\]", node)[1].split(", "))
    run_on_machine(f"""
        mkdir /mnt/raft
        setpriv --bounding-set -all,+chown,+dac_override,+fowner,+setgid,+setuid,+setpcap{added} \\
            raftfs -f -id node1 -addr 127.0.0.1:8001 {options} /mnt/raft &
        until [ -e /mnt/raft/.status ]; do sleep 0.1; done
        kill $!
        wait $!
        if touch /mnt/raft/lost; then false; fi
    """)
