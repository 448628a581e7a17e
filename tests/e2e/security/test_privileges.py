# SPDX-License-Identifier: MIT
"""The daemon's privileges, and which users may send admin requests."""
import os
import stat
import subprocess

import pytest

from commands import as_user

NOBODY = 65534
KEPT = {"cap_sys_admin": 21, "cap_sys_ptrace": 19, "cap_dac_override": 1,
        "cap_net_bind_service": 10, "cap_sys_resource": 24}


def process_facts(pid):
    with open(f"/proc/{pid}/status") as f:
        return dict(line.rstrip("\n").split(":\t", 1) for line in f)


def test_root_keeps_what_a_mount_needs(cluster):
    cluster.start(1)
    node = cluster.nodes[0]
    facts = process_facts(node.process.pid)
    allowed = sum(1 << bit for bit in KEPT.values()) & int(process_facts("self")["CapPrm"], 16)
    for name in ("CapEff", "CapPrm", "CapBnd"):
        assert int(facts[name], 16) == allowed, (name, facts[name])
    assert int(facts["CapInh"], 16) == 0 and facts["NoNewPrivs"] == "1"


def test_only_the_owner_may_send_admin_requests(cluster, top):
    os.chmod(top, 0o755)
    cluster.start(1)
    node = cluster.nodes[0]
    os.chmod(node.mount, 0o777)
    r = as_user(NOBODY, "sh", "-c", "cat .status .leader .raft/members/* && echo mine >key", cwd=node.mount)
    assert r.returncode == 0 and f"{node.address} voter" in r.stdout, r
    for order in ("echo node1 >.leader", "echo now >.raft/snapshot", "echo now >>.raft/snapshot",
                  "echo nonvoter >.raft/members/node1", "rm -f .raft/members/node1",
                  "echo 127.0.0.1:1 >.raft/members/node2", "truncate -s 0 .leader",
                  "chmod 666 .leader"):
        r = as_user(NOBODY, "sh", "-c", order, cwd=node.mount)
        assert r.returncode != 0 and ("ermission denied" in r.stderr or
                                      "not permitted" in r.stderr), (order, r)


def test_the_data_is_the_owners_alone(cluster):
    old = os.umask(0)
    try:
        cluster.start(1)
    finally:
        os.umask(old)
    node = cluster.nodes[0]
    node.write("key", "value")
    node.shell("echo >.raft/snapshot")
    seen = 0
    for path, _, files in os.walk(node.data):
        assert stat.S_IMODE(os.stat(path).st_mode) == 0o700, path
        for name in files:
            assert stat.S_IMODE(os.stat(f"{path}/{name}").st_mode) == 0o600, name
            seen += 1
    assert seen >= 3


def test_it_listens_on_a_privileged_port(cluster):
    node = cluster.add(address="127.0.0.1:1001")
    try:
        node.start()
    except AssertionError:
        if any("address already in use" in line.lower() for line in node.lines):
            pytest.skip("something listens on port 1001")
        raise
    assert node.status()["address"] == node.address


def test_the_options_as_fstab_has_them(three, top):
    joined = three.add()
    argv = [joined.program, "-f", "-o", f"rw,_netdev,nofail,x-systemd.automount,id={joined.name},"
            f"addr={joined.address},join={three.nodes[1].address},join={three.nodes[2].address},"
            f"data={joined.data},key={joined.key_file},fsname=cluster", joined.mount]
    joined.start_argv = argv
    joined.respawn()
    joined.hear("serves")
    joined.wait_quorum(4)
    with open("/proc/self/mounts") as f:
        assert any(line.startswith(f"cluster {joined.mount} fuse.raftfs ") for line in f)
    for bad, why in (("id=", "-id ''"), ("addr=nowhere", "give HOST:PORT"), ("restore=x", "restore")):
        r = subprocess.run([joined.program, "-o", bad, top], capture_output=True, text=True)
        assert r.returncode == 2 and why in r.stderr, r
