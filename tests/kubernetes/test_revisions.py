# SPDX-License-Identifier: MIT
"""What Helm refuses and keeps from one revision to the next. There is only an API server, so no pod runs."""
import base64
import re
import secrets

import pytest

import disks
from kube import Kubernetes, Network
from user import GUIDE, NEXT_VERSION, PREVIOUS, REFERENCE, REPOSITORY, TOO_OLD, VERSION, User, commands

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
    return user.sh("kubectl -n raftfs get statefulset,service,pdb,configmap "
                   "-l app.kubernetes.io/component=voter -o jsonpath={..uid}").split()


def driver_applies_groups(user):
    return "- -fs-group" in user.sh("kubectl -n raftfs get daemonset raftfs -o yaml")


def test_the_previous_release_is_upgraded(user):
    disks.offer(user)
    user.get_chart(PREVIOUS)
    helm(user, "fsGroup=kubelet")
    user.get_chart(VERSION)
    assert "WARNING: the only copies" in helm(user, "fsGroup=")
    assert not driver_applies_groups(user)
    assert user.keeper_image() == f"{REPOSITORY}:{PREVIOUS}"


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
    ("storageClass.reclaimPolicy=Retain", "delete storageclass raftfs raftfs-cached raftfs-fast"),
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
    assert len(before) == 4 and voters(user) == before


def test_another_image_changes_nothing_that_is_immutable(user):
    helm(user, "image.tag=other,fsGroup=driver")
    assert driver_applies_groups(user)


def test_the_disks_outlive_the_release(user):
    create_disk_claim(user, 2)
    user.follow(GUIDE, "Uninstalling")
    assert voters(user) == []
    refused(user, "", f"--set {DISKS}")
    refused(user, f"{DISKS},voters=1", "--set voters=3")


def test_a_new_installation_gets_the_current_defaults_and_keeps_them(user):
    for version in VERSION, NEXT_VERSION:
        user.get_chart(version)
        helm(user, f"{DISKS},backup.storageClass={disks.CLASS}")
        assert driver_applies_groups(user)
        assert (user.keeper_image(), user.timeout_s()) == (f"{REPOSITORY}:{VERSION}", 600)


def test_the_keepers_move_to_another_registry_with_their_tag(user):
    for repository in "mirror.example.org:5000/raftfs", REPOSITORY:
        helm(user, f"image.repository={repository}")
        assert user.keeper_image() == f"{repository}:{VERSION}"


@pytest.mark.parametrize("ready, tag", [(1, VERSION), (0, "corrected")])
def test_only_keepers_that_run_nowhere_get_another_tag(user, ready, tag):
    user.kube.request("PATCH", "/apis/apps/v1/namespaces/raftfs/daemonsets/raftfs-keeper/status",
                      {"status": {"desiredNumberScheduled": 3, "numberReady": ready}})
    helm(user, "image.tag=corrected")
    assert user.keeper_image() == f"{REPOSITORY}:{tag}"


def create_secret(user, name, **entries):
    user.kube.request("POST", "/api/v1/namespaces/raftfs/secrets",
                      {"metadata": {"name": name}, "stringData": entries})


def test_an_upgrade_needs_a_secret_with_one_of_the_installed_keys(user):
    old, new = base64.b64decode(user.key()).decode().strip(), secrets.token_hex(32)
    create_secret(user, "misnamed", password=old)
    create_secret(user, "random", key=f"{new}\n# was {old}\n")
    create_secret(user, "both", key=f"# for the rotation\r\n  {old.upper()} # old\r\n\r\n{new}")
    said = [refused(user, f"existingSecret={name}", f"has no Secret {name} with the entry `key`")
            for name in ("typo", "misnamed")]
    said.append(refused(user, "existingSecret=random", "random shares no key with raftfs-key"))
    for name in "both", "random":
        helm(user, f"existingSecret={name}")
    said.append(refused(user, "existingSecret=", "raftfs-key shares no key with random"))
    assert not re.search("[0-9a-zA-Z]{32}", "".join(said))
    user.sh("kubectl -n raftfs delete secret random")
    refused(user, "", "has no Secret random")
    helm(user, "existingSecret=")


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


# ---- Other installations ----

def erase(user):
    user.follow(GUIDE, "Uninstalling")
    user.sh("kubectl -n raftfs delete pvc --all")


def test_an_older_release_goes_through_the_previous_one_and_keeps_its_keepers_and_timeout(user):
    for values in "", DISKS:
        erase(user)
        user.get_chart(TOO_OLD)
        helm(user, f"timeout=30,{values}")
        user.get_chart(VERSION)
        refused(user, "", f"{TOO_OLD} is installed.* {PREVIOUS} first")
    keeper = user.template("raftfs-keeper")
    for version in PREVIOUS, VERSION, VERSION:
        user.get_chart(version)
        helm(user, "timeout=0")
        assert (user.template("raftfs-keeper"), user.timeout_s()) == (keeper, 30)
    helm(user, "timeout=600")
    assert user.timeout_s() == 600


def test_voters_that_are_gone_do_not_hold_up_an_installation_without_disks(user):
    user.sh(commands(GUIDE, "Uninstalling").replace(",configmap", ""))
    user.sh(advice(user, "", "voters that no longer exist"))
    helm(user)


def test_old_kernels_are_named(user):
    def notes(*kernels):
        for k, kernel in enumerate(kernels):
            user.kube.request("PATCH", f"/api/v1/nodes/host{k}/status",
                              {"status": {"nodeInfo": {"kernelVersion": kernel}}})
        return helm(user)

    assert "Linux" not in notes("6.1.0-18-amd64", "6.12.9+", "10.0.1", "5.0.17763")  # the last is no member
    said = notes("5.15.0-1057-azure", "6.10", "6.0.9")
    assert "hold on\nhost0 (5.15.0-1057-azure), host2 (6.0.9).\n" in said


@pytest.mark.parametrize("name, provisioner", [("local-path", "rancher.io/local-path"),
                                               ("by-hand", "kubernetes.io/no-provisioner")])
def test_a_class_of_local_disks_gets_a_warning(user, name, provisioner):
    erase(user)
    user.kube.request("POST", "/apis/storage.k8s.io/v1/storageclasses",
                      {"metadata": {"name": name}, "provisioner": provisioner})
    if name == "by-hand":
        on_host = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["host0"]}]}
        user.create("PersistentVolume", name, {
            "storageClassName": name, "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "10Gi"},
            "local": {"path": "/disk"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [on_host]}}})
    notes = helm(user, f"disks.storageClass={name},backup.storageClass={name}")
    assert f"WARNING: the class {name} keeps each voter's disk" in notes and "any host can be" not in notes
    assert f"WARNING: the class {name} keeps the backups" in notes
