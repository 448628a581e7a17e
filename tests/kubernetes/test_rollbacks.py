# SPDX-License-Identifier: MIT
"""A new installation, through an outage, a move to disks that is rolled back, and a new pool of hosts."""
import signal
import subprocess

import pytest

import disks
from kube import IPV4, LIMIT_S, eventually
from load import Load
from user import GUIDE, REFERENCE, REPOSITORY, VERSION, commands

NETWORK = IPV4
KUBELET_DIRECTORY = "/var/lib/kubelet"
POD_SECURITY = "baseline"  # as on Talos


def test_installing_needs_only_the_current_image(user):
    user.kube.add_hosts(3)
    disks.offer(user)
    user.follow(GUIDE, "Installing")
    user.follow(GUIDE, "Installing", 2)
    user.await_health()
    assert (user.keeper_image(), user.timeout_s()) == (f"{REPOSITORY}:{VERSION}", 600)


def test_a_claim_for_one_pod_goes_to_the_next_on_the_same_host(user):
    user.create_claim("single", accessModes=["ReadWriteOncePod"])
    for name in "first", "second":
        user.start_pod(name, "single", {"subPath": "sub"}, nodeName="host1")
        found = user.in_pod(name, f"echo {name} >>/data/file; cat /data/file")
        user.sh(f"kubectl delete pod {name} --force")
    assert found == "first\nsecond\n"


@pytest.fixture(scope="module")
def load(user):
    return Load(user)


def test_pods_get_no_error_in_an_outage_of_45_s(user, load):
    def uptime_ms():
        return int(user.status(hosts[0])["uptime_ms"])

    hosts = user.kube.running()
    for host in hosts:
        host.sh("ip link set eth0 down")
    end_ms = uptime_ms() + 45000
    eventually("the outage to last", lambda: uptime_ms() > end_ms, pause_s=3)
    assert user.status(hosts[0])["quorum"].startswith("no")
    for host in hosts:
        host.sh(f"ip link set eth0 up; ip -batch {host.disk}/routes")
    user.await_health()
    load.check()
    assert load.recorded("errors") == []


def test_a_move_to_disks_fails_after_the_votes_have_moved(user, load):
    """No disk is left for the backups, so Helm waits until it is interrupted."""
    move = commands(REFERENCE, "Moving to disks").rstrip()
    command = f"exec {move} --rollback-on-failure --set backup.storageClass={disks.CLASS}"
    with subprocess.Popen(["bash", "-c", command], cwd=user.home, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as helm:
        try:
            disks.await_voters(user)
            helm.send_signal(signal.SIGINT)
            assert "has been rolled back" in helm.communicate(timeout=LIMIT_S)[0]
        finally:
            helm.kill()
    assert "-nonvoter" not in user.template("raftfs")["initContainers"][0]["args"]
    disks.await_voters(user)
    load.check()


def test_a_new_pool_waits_for_the_voters_and_joins_them(user, load):
    def waits_only_for_them(host):
        status = user.status(host)
        assert int(status.get("cluster", "0"), 16) == 0
        obstacles = status.get("health", "").partition("waiting to bootstrap the cluster: ")[2]
        return [text.split(".")[0] for text in obstacles.split("; ")] == [*sorted(disks.VOTERS), "retrying"]

    cluster = user.status(user.kube.running()[0])["cluster"]
    labels = [f"lacks-{disks.of(user, voter)['metadata']['name']}" for voter in disks.VOTERS]
    user.kube.delete_hosts(*user.kube.running())
    hosts = user.kube.add_hosts(3, ",".join(f"{label}=yes" for label in labels))
    eventually("the hosts to wait", lambda: all(map(waits_only_for_them, hosts)))
    user.sh(f"kubectl label nodes --all {' '.join(f'{label}-' for label in labels)}")
    eventually("the hosts to join", lambda: {user.status(host).get("cluster") for host in hosts} == {cluster})
    load.check()


def test_a_voter_votes_again_after_a_rollback_to_fewer(user, load):
    four = disks.VOTERS | {"raftfs-voter-3"}
    user.follow(REFERENCE, "Moving to disks")
    user.kube.add_hosts(1)
    disks.add(user)
    user.follow(GUIDE, "Upgrading", adding="--set voters=4")
    disks.await_voters(user, four)
    user.sh("helm rollback raftfs -n raftfs --wait --timeout 1h")
    disks.await_voters(user)
    user.follow(GUIDE, "Upgrading", adding="--set voters=4")
    disks.await_voters(user, four)
    load.check()
