# SPDX-License-Identifier: MIT
"""The guide with voters on disks, and what a cloud does to hosts, under writers and a lock holder."""
import concurrent.futures
import json
import shutil

import pytest

import disks
from kube import IPV4, eventually
from load import Load
from user import GUIDE, REFERENCE, commands, pod_spec

NETWORK = IPV4
KUBELET_DIRECTORY = "/var/lib/kubelet"
DATA = "/var/lib/raftfs-kubernetes/data"


def test_installing(user):
    user.kube.add_hosts(3)
    disks.offer(user)
    user.follow(GUIDE, "Installing", 1)
    disks.await_voters(user)
    eventually("good health", lambda: "health: ok" in user.follow(GUIDE, "Installing", 4, "|| true"))


# ---- Pods ----

def test_read_write_once_pod_admits_one_pod_at_a_time(user):
    user.create_claim("single", accessModes=["ReadWriteOncePod"])
    user.start_pod("first", "single")
    user.in_pod("first", "echo first >/data/file")
    user.create("Pod", "second", pod_spec("single", "sleep 1d"))
    eventually("the scheduler's refusal", lambda: "ReadWriteOncePod" in str(user.pod("second")["status"]))
    user.sh("kubectl delete pod first")
    user.await_pod("second")
    assert user.in_pod("second", "cat /data/file") == "first\n"
    user.sh("kubectl delete pod second --wait=false")


def test_a_pod_with_fsgroup_starts_beside_a_busy_one_and_changes_no_mode(user):
    context = {"runAsUser": 1001, "fsGroup": 2000}
    busy = "while :; do mkdir /data/d; touch /data/d/a /data/d/b; rm -r /data/d; done"
    user.create_claim("shared")
    user.create("Pod", "busy", pod_spec("shared", busy, securityContext=context))
    user.await_pod("busy")
    user.in_pod("busy", "umask 077; echo secret >/data/key")
    user.start_pod("later", "shared", securityContext=context)
    assert user.in_pod("later", "stat -c %u:%g:%a /data/key") == "1001:2000:600\n"
    user.sh("kubectl delete pod busy later --wait=false")


def test_only_the_second_class_gives_cached_volumes(user):
    user.create_claim("code", storageClassName="raftfs-cached")
    user.start_pod("code", "code", {"subPath": "lib"})
    assert user.in_pod("code", "echo text >/data/file; cat /data/file") == "text\n"
    name = user.sh("kubectl get pvc code -o jsonpath={.spec.volumeName}")
    volumes = json.loads(user.sh("kubectl -n raftfs exec daemonset/raftfs -- raftfsctl -o json volume list"))
    assert [v["path"] for v in volumes if v["cached"]] == [f"kubernetes/{name}"]
    user.sh("kubectl delete pod code")


# ---- Hosts and disks ----

@pytest.fixture(scope="module")
def load(user):
    return Load(user)


def test_every_host_is_drained_and_deleted_with_a_surge_of_two(user, load):
    def replace(host):
        user.sh(commands(GUIDE, "Replacing hosts").replace("host1", host.name))
        user.kube.delete_hosts(host)

    old = user.kube.running()
    for batch in old[:2], old[2:]:
        user.kube.add_hosts(len(batch))  # no cloud waits for their members
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(replace, batch))
    disks.await_voters(user)
    load.check()
    assert load.recorded("errors") == []


def test_a_voter_loses_its_disk(user, load):
    lost = disks.data(user, "raftfs-voter-0")
    disks.add(user)
    lost.rename(user.kube.top / "lost")
    user.follow(GUIDE, "Replacing hosts", 1)
    disks.await_voters(user)
    load.check()
    assert disks.data(user, "raftfs-voter-0") != lost
    assert load.recorded("errors") == []


def test_all_hosts_are_deleted_at_once(user, load):
    user.kube.delete_hosts(*user.kube.running())
    user.kube.add_hosts(3)
    disks.await_voters(user)
    load.check()


def test_new_hosts_and_an_empty_voter_wait_for_the_two_that_are_pending(user, load):
    empty, *pending = sorted(disks.VOTERS)
    cluster = disks.status(user, empty)["cluster"]
    labels = [f"lacks-{disks.of(user, voter)['metadata']['name']}" for voter in pending]
    user.kube.delete_hosts(*user.kube.running())
    shutil.rmtree(disks.data(user, empty))
    hosts = user.kube.add_hosts(3, ",".join(f"{label}=yes" for label in labels))

    def waits_only_for_them(status):
        assert int(status.get("cluster", "0"), 16) == 0
        obstacles = status.get("health", "").partition("waiting to bootstrap the cluster: ")[2]
        return [text.split(".")[0] for text in obstacles.split("; ")] == [*pending, "retrying"]

    for host in hosts:
        eventually(f"{host.name} to wait", lambda: waits_only_for_them(user.status(host)))
    eventually("the empty voter to wait", lambda: waits_only_for_them(disks.status(user, empty)))
    user.sh(f"kubectl label nodes --all {' '.join(f'{label}-' for label in labels)}")
    disks.await_voters(user)
    load.check()
    assert disks.status(user, empty)["cluster"] == cluster


# ---- Backups ----

def test_the_cron_job_takes_a_backup(user, load):
    shutil.copy(load.records / "log", user.home / "acknowledged")
    disks.add(user, "50Gi")
    user.follow(GUIDE, "Backup")
    user.follow(REFERENCE, "Backups")
    user.sh("raftfs --check-backup backup.db")


def test_one_claim_is_restored(user):
    user.start_pod("careless", "shared")
    user.in_pod("careless", "rm /data/key; echo newer >/data/new")
    user.follow(GUIDE, "Backup", 2)
    found = user.in_pod("careless", "cd /data; test ! -e new && cat key; stat -c %u:%g:%a key")
    assert found.split() == ["secret", "1001:2000:600"]


def test_a_claim_is_cloned(user):
    user.create_claim("copy")
    user.start_pod("cloned", "copy")
    user.follow(GUIDE, "Backup", 3)
    assert user.in_pod("cloned", "cat /data/key").split() == ["secret"]
    user.sh("kubectl delete pod/cloned pvc/copy")


def test_a_voter_that_has_data_refuses_a_backup(user):
    with pytest.raises(AssertionError, match="already belongs to a cluster"):
        user.sh("kubectl -n raftfs exec -i raftfs-voter-0 -- /scripts/restore </dev/null")


@pytest.fixture(scope="module")
def new_user(user, new_kubernetes):
    """Only the backup is left. The new hosts have little room for raftfs."""
    new = new_kubernetes()
    shutil.copy(user.home / "backup.db", new.home)
    for host in new.kube.add_hosts(3):
        host.sh(f"mkdir -p {DATA}; mount -t tmpfs -o size=512M small {DATA}")
    disks.offer(new)
    return new


def test_everything_is_restored_on_a_new_control_plane(user, new_user):
    new_user.follow(REFERENCE, "Restoring")
    disks.await_voters(new_user)
    new_user.follow(REFERENCE, "Restoring", 3)
    new_user.create_claim("load")
    new_user.create_claim("single", accessModes=["ReadWriteOncePod"])
    new_user.create_claim("code", storageClassName="raftfs-cached")
    for name in "load", "single", "code":
        new_user.start_pod(name, name)
    acknowledged = set((user.home / "acknowledged").read_text().split("\n")[:-1])
    assert acknowledged and acknowledged <= set(new_user.in_pod("load", "cat /data/log").splitlines())
    assert new_user.in_pod("single", "cat /data/file") == "first\n"
    assert new_user.in_pod("code", "cat /data/lib/file") == "text\n"


def test_a_claim_leaves_small_hosts_room_and_rm_cures_it(new_user):
    new_user.create_claim("large", "2Gi")
    new_user.start_pod("filler", "large")
    fill = "dd if=/dev/urandom of=/data/large bs=1M count=512"
    assert "No space left on device" in new_user.error_in_pod("filler", fill)
    for host in new_user.kube.running():
        assert int(host.sh(f"df --output=pcent {DATA}").split()[1].rstrip("%")) < 90  # a kubelet's limit
    new_user.in_pod("filler", "rm /data/large")
    eventually("a write", lambda: new_user.in_pod("filler", "echo a >/data/new && cat /data/new || true"))
