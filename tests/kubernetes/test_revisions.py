# SPDX-License-Identifier: MIT
"""What Helm refuses and keeps from one revision to the next. There is only an API server, so no pod runs."""
import re

import pytest

import disks
from kube import Kubernetes, Network
from user import GUIDE, REFERENCE, RELEASED_CHART, VERSION, User, commands

DISKS = f"disks.storageClass={disks.CLASS}"


@pytest.fixture(scope="module")
def user(built, tmp_path_factory):
    kube = Kubernetes(tmp_path_factory.mktemp("kube"), Network("127.0.0.", 24, ""), [], "")
    kube.start_api("--endpoint-reconciler-type none --service-cluster-ip-range 10.96.0.0/24 "
                   # No controller would remove their finalizers.
                   "--enable-garbage-collector=false "
                   "--disable-admission-plugins StorageObjectInUseProtection")
    for k, system in enumerate(["linux"] * 3 + ["windows"]):
        kube.request("POST", "/api/v1/nodes",
                     {"metadata": {"name": f"host{k}", "labels": {"kubernetes.io/os": system}}})
    yield User(kube)
    for program in list(kube.servers):
        kube.stop_server(program)


def helm(user, values=""):
    return user.sh("helm upgrade --install raftfs ./raftfs-*.tgz -n raftfs --create-namespace "
                   f"--reuse-values --set '{values}'")


def refused(user, values, message):
    with pytest.raises(AssertionError, match=f"execution error.*{message}") as error:
        helm(user, values)
    return str(error.value)


def advice(user, values, message):
    return re.findall("`(.*?)`", refused(user, values, message))[0]


def create_disk_claim(user, number, **more):
    user.kube.request("POST", "/api/v1/namespaces/raftfs/persistentvolumeclaims", {
        "metadata": {"name": f"disk-raftfs-voter-{number}"},
        "spec": {"storageClassName": disks.CLASS, "accessModes": ["ReadWriteOnce"],
                 "resources": {"requests": {"storage": "10Gi"}}, **more}})


def voters(user):
    return user.sh("kubectl -n raftfs get statefulset,service,pdb -l app.kubernetes.io/component=voter "
                   "-o jsonpath={..uid}").split()


def driver_applies_groups(user):
    return "- -fs-group" in user.sh("kubectl -n raftfs get daemonset raftfs -o yaml")


def test_the_release_is_upgraded_before_it_moves(user):
    disks.offer(user)
    user.get_chart("0.6.0", source=RELEASED_CHART)
    helm(user)
    user.get_chart(VERSION)
    refused(user, DISKS, "Upgrade without disks.storageClass first")
    notes = helm(user)
    assert "WARNING: the only copies" in notes
    assert all(line in notes for line in commands(REFERENCE, "Backups", 1).splitlines())
    assert not driver_applies_groups(user)


def test_kubectl_lists_a_volume_as_raftfs_claims_reads_it(user):
    user.create("PersistentVolume", "pvc-1", {
        "accessModes": ["ReadWriteMany", "ReadOnlyMany"], "capacity": {"storage": "1Gi"},
        "claimRef": {"namespace": "default", "name": "shared"},
        "csi": {"driver": "raftfs.csi", "volumeHandle": "kubernetes/pvc-1"}})
    line = user.sh(commands(REFERENCE, "Backups", 1).split("|")[0]).splitlines()[-1]
    assert line.split() == "kubernetes/pvc-1 Pending default shared ReadWriteMany,ReadOnlyMany <none>".split()


@pytest.mark.parametrize("values, message", [
    ("disks.storageClass=typo", "has no class typo"),
    ("backup.storageClass=typo", "has no class typo"),
    ("backup.existingClaim=typo", "has no claim typo"),
    ("disks.storageClass=raftfs,storageClass.name=other", "stored in raftfs itself"),
    (f"{DISKS},voters=4", "nodeSelector matches 3"),
    (f"{DISKS},voters=1", "only vote cannot move"),
    ("storageClass.reclaimPolicy=Retain", "delete storageclass raftfs raftfs-cached"),
])
def test_values_that_do_not_fit_are_refused(user, values, message):
    refused(user, values, message)


def test_no_upgrade_strands_the_votes(user):
    assert "WARNING" not in helm(user, f"{DISKS},backup.storageClass={disks.CLASS}")
    assert not driver_applies_groups(user)
    refused(user, "disks.storageClass=", f"--set {DISKS}")
    refused(user, "voters=1", "--set voters=3")
    refused(user, "disks.size=20Gi", "--set disks.size=10Gi")


@pytest.mark.parametrize("revision", [2, 1])
def test_a_rollback_across_the_move_keeps_the_voters(user, revision):
    before = voters(user)
    user.sh(f"helm rollback raftfs {revision} -n raftfs")
    refused(user, "", f"--set {DISKS}")
    helm(user, f"{DISKS},backup.storageClass={disks.CLASS}")
    assert len(before) == 3 and voters(user) == before


def test_another_image_changes_nothing_that_is_immutable(user):
    helm(user, "image.tag=other,fsGroup=driver")
    assert driver_applies_groups(user)


def test_the_disks_outlive_the_release(user):
    create_disk_claim(user, 2)
    user.follow(GUIDE, "Uninstalling")
    assert voters(user) == []
    refused(user, "", f"--set {DISKS}")
    refused(user, f"{DISKS},voters=1", "--set voters=3")


def test_the_driver_applies_groups_in_a_new_installation_and_its_upgrades(user):
    for _ in "install", "upgrade":
        helm(user, f"{DISKS},backup.storageClass={disks.CLASS}")
        assert driver_applies_groups(user)


def test_a_corrected_class_replaces_only_the_claims_that_got_no_disk(user):
    user.kube.request("POST", "/apis/storage.k8s.io/v1/storageclasses",
                      {"metadata": {"name": "other"}, "provisioner": "kubernetes.io/no-provisioner"})
    create_disk_claim(user, 0, volumeName="bound")
    refused(user, "disks.size=20Gi", "still wait for disks")
    user.sh(advice(user, "disks.storageClass=other", "still wait for disks"))
    helm(user, "disks.storageClass=other")
    claims = user.sh("kubectl -n raftfs get pvc -o jsonpath={.items[*].metadata.name}")
    assert claims == "disk-raftfs-voter-0 raftfs-backups"


def test_the_class_of_the_backups_changes_only_with_a_new_claim(user):
    user.sh(advice(user, "backup.storageClass=other", f"--set backup.storageClass={disks.CLASS}"))
    helm(user, "backup.storageClass=other")
    assert user.sh("kubectl -n raftfs get pvc raftfs-backups -o jsonpath={.spec.storageClassName}") == "other"
