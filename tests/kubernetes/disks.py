# SPDX-License-Identifier: MIT
"""A cloud's disks, and the voters on them. Directories play the disks, so nothing is attached."""
import re
import tempfile
from pathlib import Path

from kube import Json, eventually, has_condition
from load import Load
from user import User

CLASS = "standard-rwo"  # as in the guide
VOTERS = {f"raftfs-voter-{k}" for k in range(3)}


def offer(user: User) -> None:
    """The class, and a disk for each voter."""
    user.kube.request("POST", "/apis/storage.k8s.io/v1/storageclasses", {
        "metadata": {"name": CLASS}, "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer"})
    for _ in VOTERS:
        add(user)


def add(user: User, size: str = "10Gi") -> None:
    """A host with the label lacks-NAME cannot use the disk NAME, as if it were in another zone."""
    path = Path(tempfile.mkdtemp(prefix="disk-", dir=user.kube.top))
    name = path.name.replace("_", "0")
    reaches = {"matchExpressions": [{"key": f"lacks-{name}", "operator": "DoesNotExist"}]}
    user.create("PersistentVolume", name, {
        "storageClassName": CLASS, "accessModes": ["ReadWriteOnce"], "capacity": {"storage": size},
        "hostPath": {"path": str(path)}, "nodeAffinity": {"required": {"nodeSelectorTerms": [reaches]}}})


def of(user: User, voter: str) -> Json:
    claim = user.kube.request("GET", f"/api/v1/namespaces/raftfs/persistentvolumeclaims/disk-{voter}")
    return user.kube.request("GET", f"/api/v1/persistentvolumes/{claim['spec']['volumeName']}")


def data(user: User, voter: str) -> Path:
    return Path(of(user, voter)["spec"]["hostPath"]["path"], "data")


def status(user: User, voter: str) -> dict[str, str]:
    """Empty while it does not run."""
    try:
        return dict(re.findall(r"^(\S+): (.*)", (data(user, voter) / ".status").read_text(), re.M))
    except FileNotFoundError:
        return {}


def await_voters(user: User, voters: set[str] = VOTERS) -> None:
    """They and the hosts' members are ready, and no host votes or waits for a vote."""
    hosts = user.kube.running()

    def ready(component: str) -> list[str]:
        pods = user.pods(component)
        return [h.name for h in hosts if h.name in pods and has_condition(pods[h.name], "Ready")]

    def have_the_votes() -> bool:
        seen = user.status(hosts[0])
        votes = {key.removeprefix("member.") for key in seen
                 if key.startswith("member.") and " voter " in seen[key]}
        whole = f"yes {len(voters)}/{len(voters)}"
        return (votes, seen.get("standbys"), seen.get("quorum")) == (voters, "-", whole)

    eventually("ready voters", lambda: len(ready("voter")) == len(voters))
    eventually("ready members", lambda: len(ready("member")) == len(hosts))
    eventually("the votes to be on the disks", have_the_votes)


def check_upgrade(user: User, load: Load, version: str) -> None:
    """All members run that version, and no pod was restarted or got an error."""
    await_voters(user)
    load.check()
    assert set(load.starts().values()) == {1} and load.recorded("errors") == []
    for lines in [user.status(host) for host in user.kube.running()] + [status(user, v) for v in VOTERS]:
        assert version in lines["version"]
