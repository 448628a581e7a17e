# SPDX-License-Identifier: MIT
"""The guide, from installing to uninstalling, with faults under writers and a lock holder."""
import json
import subprocess

import pytest

from kube import IPV4, eventually, has_condition
from load import Load
from user import GUIDE, MOUNT, NEXT_VERSION, REFERENCE, REPOSITORY, commands

NETWORK = IPV4
KUBELET_DIRECTORY = "/var/lib/kubelet"


def exec_ctl(user, command):
    return user.sh(f"kubectl -n raftfs exec daemonset/raftfs -- raftfsctl {command}")


def volumes(user):
    return json.loads(exec_ctl(user, "-o json volume list"))


def leader(user):
    return user.kube.hosts[json.loads(exec_ctl(user, "-o json wait"))["leader"]]


def containers(user, component):
    return {host: [c["containerID"] for c in pod["status"]["containerStatuses"]]
            for host, pod in user.pods(component).items()}


def test_installing(user):
    hosts = user.kube.add_hosts(4)
    user.follow(GUIDE, "Installing", 2)
    user.await_health()
    assert "health: ok" in user.follow(GUIDE, "Installing", 4)
    assert len({user.status(host)["cluster"] for host in hosts}) == 1
    assert "key" in user.status(hosts[0])["access"]


def test_other_users_of_a_host_reach_neither_data_nor_mount(user):
    for path in MOUNT, "/var/lib/raftfs-kubernetes/data":
        assert "Permission denied" in user.kube.hosts["host1"].sh(
            f"setpriv --reuid 1000 --regid 1000 --clear-groups ls {path} 2>&1 || true")


def test_two_pods_share_a_claim(user):
    user.follow(GUIDE, "A claim")
    pods = user.kube.items("/api/v1/namespaces/default/pods")
    names = sorted(pod["metadata"]["name"] for pod in pods)
    assert len({pod["spec"]["nodeName"] for pod in pods}) == 2
    for name in names:
        eventually("both lines", lambda: sorted(user.in_pod(name, "cat /data/pods").split()) == names)


def test_the_quota_holds_and_can_be_raised(user):
    write = "dd if=/dev/urandom of=/data/large bs=1M count=12 conv=fsync"
    assert "Disk quota exceeded" in user.error_in_pod("deployment/app", write)
    user.follow(GUIDE, "A claim", 1)
    user.sh("kubectl wait pvc/shared --for jsonpath={.status.capacity.storage}=1Gi --timeout 10m")
    user.in_pod("deployment/app", write)
    assert user.in_pod("deployment/app", "df -k /data").split()[-5] == str(2 ** 20)


def test_groups_subpaths_and_read_only_mounts(user):
    user.start_pod("owner", "shared", nodeName="host1", securityContext={"runAsUser": 1001, "fsGroup": 2000})
    user.in_pod("owner", "umask 007; mkdir /data/sub; echo one >/data/sub/file; echo owner >>/data/pods")
    assert user.in_pod("owner", "stat -c %u:%g /data/sub/file") == "1001:2000\n"

    user.start_pod("part", "shared", {"subPath": "sub"}, nodeName="host2",
                   securityContext={"runAsUser": 1002, "runAsGroup": 1002, "supplementalGroups": [2000]})
    assert user.in_pod("part", "echo two >>/data/file; ls -A /data") == "file\n"

    user.start_pod("stranger", "shared", nodeName="host3", securityContext={"runAsUser": 1003})
    assert "Permission denied" in user.error_in_pod("stranger", "cat /data/sub/file")

    user.start_pod("reader", "shared", read_only=True, nodeName="host4")
    assert user.in_pod("reader", "cat /data/sub/file") == "one\ntwo\n"
    assert "Read-only file system" in user.error_in_pod("reader", "touch /data/new")
    user.sh("kubectl delete pod owner part stranger reader")


def test_a_change_is_undone(user):
    before = user.in_pod("deployment/app", "cat /data/pods; echo mistake >/data/new; mv /data/new /data/pods")
    user.follow(GUIDE, "A claim", 2)
    assert user.in_pod("deployment/app", "cat /data/pods") == before


def test_deleting_the_claim_frees_its_space(user):
    def used_kib():
        return int(user.kube.hosts["host1"].sh(f"df -k --output=used {MOUNT}").split()[1])

    def mount_records():
        return user.kube.hosts["host1"].sh(f"cat {MOUNT}/kubernetes/.mounts/*/* || true")

    assert used_kib() >= 12 * 1024
    eventually("a driver's record of its pod", lambda: "/pods/" in mount_records())
    user.follow(GUIDE, "A claim", 3)
    eventually("no PersistentVolume", lambda: not user.kube.items("/api/v1/persistentvolumes"))
    assert volumes(user) == []
    eventually("free space", lambda: used_kib() < 1024)


def test_a_static_volume_outlives_its_claim(user):
    host = user.kube.hosts["host1"]
    user.follow(REFERENCE, "An existing volume")
    host.sh(f"echo outside >{MOUNT}/apps/web/file")
    user.start_pod("web", "web", nodeName="host2")
    user.in_pod("web", "echo inside >>/data/file")
    user.sh("kubectl delete pod/web pvc/web pv/web")
    assert host.sh(f"cat {MOUNT}/apps/web/file") == "outside\ninside\n"


# ---- Settings ----

@pytest.mark.parametrize("value, message", [
    ("hostDirectory=/var/lib/other", "--set hostDirectory=/var/lib/raftfs-kubernetes"),
    ("driverName=other", "--set driverName=raftfs.csi"),
    ("storageClass.reclaimPolicy=Retain", "kubectl delete storageclass raftfs"),
])
def test_an_upgrade_refuses_what_cannot_change(user, value, message):
    with pytest.raises(AssertionError, match=message):
        user.follow(GUIDE, "Upgrading", adding=f"--set {value}")


def test_an_upgrade_does_not_replace_a_lost_key(user):
    key = user.key()
    user.sh("kubectl -n raftfs delete secret raftfs-key")
    with pytest.raises(AssertionError, match="Copy the key from a running member: ") as refusal:
        user.follow(GUIDE, "Upgrading")
    user.sh(str(refusal.value).split("running member: ")[1].splitlines()[0])
    assert user.key() == key


# ---- Faults ----

@pytest.fixture(scope="module")
def load(user):
    return Load(user)


def kill_daemon(user, host):
    pid = user.status(host)["pid"]
    host.sh(f"kill -KILL {pid}")
    eventually("the next daemon", lambda: user.status(host).get("pid", pid) != pid)
    user.await_health()


def test_killed_daemons(user, load):
    starts, tenures = load.starts(), load.tenures()
    kill_daemon(user, load.holder())
    load.check()
    assert load.tenures() > tenures  # the holder was fenced
    kill_daemon(user, leader(user))
    load.check()
    assert load.starts() == starts


def test_a_command_of_kubectl_exec_outlives_the_daemon(user, load):
    starts, host = load.starts(), load.holder()
    pod = user.pods("member")[host.name]["metadata"]["name"]
    # It appends: a crash ends the descriptor of a rewrite that is in progress.
    script = ": >/mnt/raft/open; exec 3>>/mnt/raft/open; echo opened; read line; echo $line >&3"
    with subprocess.Popen(["kubectl", "-n", "raftfs", "exec", "-i", pod, "--", "sh", "-ec", script],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as command:
        assert command.stdout.readline() == "opened\n"
        kill_daemon(user, host)
        command.communicate("later\n")
    assert host.sh(f"cat {MOUNT}/open") == "later\n"
    load.check()
    assert load.starts() == starts


def test_a_member_that_hangs_is_not_ready_and_its_pod_can_be_deleted(user, load):
    starts, host = load.starts(), load.holder()
    host.sh(f"kill -STOP {user.status(host)['pid']}")
    eventually("its pod to be not ready", lambda: not has_condition(user.pods("member")[host.name], "Ready"))
    pod = user.pods("member")[host.name]["metadata"]["name"]
    assert "the member does not answer" in user.sh(f"kubectl -n raftfs events --for pod/{pod}")
    user.sh(f"kubectl -n raftfs delete pod {pod} --grace-period 5")
    user.await_health()
    load.check()
    assert load.starts() == starts


def test_upgrading(user, load):
    starts, keepers, key = load.starts(), containers(user, "keeper"), user.key()
    user.get_chart(NEXT_VERSION)
    user.follow(GUIDE, "Upgrading")
    user.await_health()
    load.check()
    images = {c["image"] for pod in user.pods("member").values()
              for c in pod["spec"]["initContainers"] + pod["spec"]["containers"]}
    assert images == {f"{REPOSITORY}:{NEXT_VERSION}"}
    assert (load.starts(), containers(user, "keeper"), user.key()) == (starts, keepers, key)


def test_an_upgrade_to_a_missing_image_stops_at_one_host_and_is_rolled_back(user, load):
    def uids():
        return {pod["metadata"]["uid"] for pod in user.pods("member").values()}

    starts, before = load.starts(), uids()
    user.follow(GUIDE, "Upgrading", adding="--wait=false --set image.tag=missing,image.pullPolicy=Never")
    eventually("the kubelet's complaint", lambda: "ErrImageNeverPull" in json.dumps(user.pods("member")))
    user.sh("helm rollback raftfs -n raftfs --wait")
    user.await_health()
    load.check()
    assert len(before - uids()) == 1
    assert load.starts() == starts


def test_the_key_is_changed_and_a_rollback_keeps_it(user, load):
    starts, key = load.starts(), user.key()
    user.follow(GUIDE, "Upgrading")
    user.follow(REFERENCE, "The cluster key", 1)
    changed = user.key()
    user.sh("helm rollback raftfs -n raftfs --wait")
    assert user.key() == changed != key
    user.await_health()
    load.check()
    assert load.starts() == starts


def test_renewed_keepers_hold_the_mounts(user, load):
    starts = load.starts()
    user.follow(REFERENCE, "The keepers")
    user.await_health()
    kill_daemon(user, load.holder())
    load.check()
    assert load.starts() == starts


def check_the_return_of(user, load, host, starts):
    load.await_progress()
    host.power_on()
    load.await_progress()
    user.follow(GUIDE, "Without disks")
    user.await_health()
    load.check()
    assert load.starts() - starts == {host.name: 1}


def test_a_reboot_without_dns(user, load):
    starts, host = load.starts(), load.holder()
    user.kube.stop_server("coredns")
    host.power_off()
    check_the_return_of(user, load, host, starts)
    user.kube.start_dns()


def test_a_host_returns_with_an_empty_disk(user, load):
    starts, host = load.starts(), leader(user)
    host.power_off()
    host.new_disk()
    check_the_return_of(user, load, host, starts)


def test_a_host_is_replaced_under_another_name(user, load):
    starts, host = load.starts(), leader(user)
    host.power_off()
    eventually("the lost host's pod to be not ready",
               lambda: not has_condition(user.pods("member")[host.name], "Ready"))
    eventually("a standby to vote", lambda: user.status(user.kube.running()[0])["quorum"] == "yes 3/3")
    (new,) = user.kube.add_hosts(1)
    user.sh(commands(GUIDE, "Without disks", 1).replace("host2", host.name))
    user.follow(GUIDE, "Without disks")
    user.await_health()
    load.check()
    assert load.starts() - starts == {new.name: 1}
    user.create_claim("later")  # the controller may have been on that host
    user.start_pod("later", "later", nodeName=new.name)
    user.sh("kubectl delete pod/later pvc/later")


def test_all_hosts_lose_power_without_dns(user, load):
    starts, hosts = load.starts(), user.kube.running()
    user.kube.stop_server("coredns")
    for host in hosts:
        host.power_off()
    for host in hosts:
        host.power_on()
    load.await_progress()
    user.await_health()
    load.check()
    assert load.starts() - starts == {host.name: 1 for host in hosts}
    user.kube.start_dns()


# ---- The end ----

def checksum(user):
    user.start_pod("sum", "load")
    found = user.in_pod("sum", "test -s /data/log; cat /data/* | md5sum")
    user.sh("kubectl delete pod sum")
    return found


def test_installing_again_keeps_key_and_data(user, load):
    user.sh("kubectl delete daemonset load --cascade=foreground")
    before = user.key(), checksum(user)
    user.uninstall()
    user.follow(GUIDE, "Installing", 2)
    user.await_health()
    assert (user.key(), checksum(user)) == before


def test_restoring_a_backup_on_erased_hosts(user):
    before, hosts = checksum(user), user.kube.running()
    user.follow(GUIDE, "Backup", 1)
    user.sh("cp backups/*.db backup.db")
    user.uninstall()
    user.sh("kubectl delete namespace/raftfs pvc/load; kubectl delete pv --all")  # as if Kubernetes were new
    for host in hosts:
        host.sh(commands(GUIDE, "Uninstalling", 1))
        assert "raftfs" not in host.sh("findmnt --noheadings --output FSTYPE; ls /var/lib")
    restore = commands(REFERENCE, "Restoring", 1).replace("host1", hosts[-1].name)
    hosts[-1].sh(f"cd {user.home}; {restore.replace('10.96.0.101', hosts[-1].address)}")
    user.follow(REFERENCE, "Restoring", 2)
    user.await_health()
    user.follow(REFERENCE, "Restoring", 3)
    user.create_claim("load")
    assert checksum(user) == before
