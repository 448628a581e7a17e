# SPDX-License-Identifier: MIT
"""From the previous release to voters on disks, back, and on to a later version. No pod is restarted."""
import pytest

import disks
import images
from kube import IPV4, eventually
from load import Load
from user import (GUIDE, NEXT_VERSION, PREVIOUS, PREVIOUS_LEVEL, REFERENCE, RELEASED, REPOSITORY, VERSION,
                  pod_spec)

NETWORK = IPV4
KUBELET_DIRECTORY = "/var/lib/kubelet"
# Each ends at its first error, or prints "ok" last once /tmp/stop exists.
PROGRAMS = {
    "sqlite": """
        {
            echo "PRAGMA journal_mode = WAL; CREATE TABLE t (n);"
            until [ -e /tmp/stop ]; do echo "INSERT INTO t VALUES ($((n += 1)));"; sleep 0.2; done
            echo "SELECT * FROM pragma_integrity_check WHERE (SELECT count(*) FROM t) = $n;"
        } | HOME=/ sqlite3 -bail /data/db""",
    "saver": """
        until [ -e /tmp/stop ]; do
            echo $((n += 1)) >/data/file && [ "$(cat /data/file)" = $n ] || exit 1
            echo $n >/data/new && mv /data/new /data/renamed || exit 1
            sleep 0.02
        done
        echo ok"""}


@pytest.fixture(scope="module")
def raftfs_images(built, tmp_path_factory):
    top = tmp_path_factory.mktemp("images")
    return [images.raftfs(top / "old", [f"{REPOSITORY}:{PREVIOUS}"], RELEASED[PREVIOUS] / "build/src"),
            images.raftfs(top / "new", [f"{REPOSITORY}:{VERSION}"], built),
            images.raftfs(top / "slow", [f"{REPOSITORY}:{NEXT_VERSION}"], built, delay_s=30)]


@pytest.fixture(scope="module")
def load(user):
    return Load(user)


def check(user, load, version):
    load.check()
    assert set(load.starts().values()) == {1}
    for host in user.kube.running():
        assert version in user.status(host)["version"]


def test_installing_the_release(user):
    user.kube.add_hosts(3)
    disks.offer(user)
    user.get_chart(PREVIOUS)
    user.follow(GUIDE, "Installing", 2)
    user.await_health()


def test_upgrading_with_its_values(user, load):
    keepers = user.uids("keeper")
    user.get_chart(VERSION)
    user.sh("helm upgrade raftfs ./raftfs-*.tgz -n raftfs --reuse-values --wait --timeout 1h "
            f"--set maxLevel={PREVIOUS_LEVEL}")
    user.await_health()
    check(user, load, VERSION)
    assert (user.uids("keeper"), user.keeper_image()) == (keepers, f"{REPOSITORY}:{PREVIOUS}")
    assert "default/load" in user.sh("kubectl -n raftfs exec daemonset/raftfs -- raftfs-claims list")


def test_the_votes_move_to_disks(user, load):
    errors = load.recorded("errors")
    user.follow(REFERENCE, "Moving to disks")
    disks.await_voters(user)
    check(user, load, VERSION)
    assert load.recorded("errors") == errors


def test_a_rollback_to_the_release_leaves_the_voters_running(user, load):
    voters = user.uids("voter")
    user.sh("helm rollback raftfs 1 -n raftfs --wait")
    disks.await_voters(user)
    check(user, load, PREVIOUS)
    assert user.uids("voter") == voters


def test_the_next_upgrade_takes_the_voters_back(user, load):
    user.follow(REFERENCE, "Moving to disks")
    disks.await_voters(user)
    check(user, load, VERSION)
    for host in user.kube.running():
        eventually("the level to rise", lambda: int(user.status(host)["feature_level"]) > PREVIOUS_LEVEL)


def test_an_upgrade_whose_pods_take_30_s_to_start_gives_programs_no_error(user, load):
    errors, before = load.recorded("errors"), user.uids("member") | user.uids("voter")
    user.create_claim("programs")
    for name, script in PROGRAMS.items():
        user.create("Pod", name, pod_spec("programs", script, restartPolicy="Never"))
    for name in PROGRAMS:
        user.await_pod(name)
    eventually("both to write", lambda: {"db-wal", "file"} <= set(user.in_pod("saver", "ls /data").split()))
    user.get_chart(NEXT_VERSION)
    with load.without_the_lock():  # a host that loses that one loses SQLite's too
        user.follow(GUIDE, "Upgrading")
    disks.await_voters(user)
    check(user, load, VERSION)
    assert not before & (user.uids("member") | user.uids("voter"))
    assert load.recorded("errors") == errors
    for name, output in ("sqlite", "wal\nok\n"), ("saver", "ok\n"):
        user.sh(f"kubectl exec {name} -- touch /tmp/stop || true")  # the container's end may kill it
        eventually(f"the end of {name}", lambda: user.pod(name)["status"]["phase"] != "Running")
        assert (user.sh(f"kubectl logs {name}"), user.pod(name)["status"]["phase"]) == (output, "Succeeded")
