# SPDX-License-Identifier: MIT
"""Plays external-provisioner and external-resizer, which no package has.

Their containers in the chart's controller are idle. A thread does their work instead: it calls the
driver in that pod through its socket, and uses Kubernetes with the rights of the pod's
ServiceAccount. Like them, it repeats a call that fails.
"""
import os
import re
import threading
import urllib.error

import grpc

from kube import Json, Kubernetes, has_condition
from protobuf_wire import decode, encode

USER = "system:serviceaccount:raftfs:raftfs-controller"
DRIVER = "raftfs.csi"
# Messages are by the numbers of CSI's specification.
MODES = {"ReadWriteMany": 5, "ReadWriteOncePod": 6, "ReadWriteOnce": 7}


def size(quantity: str) -> int:
    number, unit = re.findall(r"^(\d+)([KMG])i$", quantity)[0]
    return int(number) * 1024 ** " KMG".index(unit)


class Sidecars(threading.Thread):
    def __init__(self, kube: Kubernetes) -> None:
        super().__init__(daemon=True)
        self.kube = kube
        self.ending = threading.Event()

    def call(self, method: str, request: dict) -> dict:
        for pod in self.kube.items("/api/v1/pods?labelSelector=app.kubernetes.io/component=controller"):
            host = self.kube.hosts.get(pod["spec"].get("nodeName"))
            if host and host.process and has_condition(pod, "Ready"):
                path = f"pods/{pod['metadata']['uid']}/volumes/kubernetes.io~empty-dir/socket"
                folder = os.open(host.file(self.kube.kubelet_directory) / path, os.O_PATH)
                try:  # the whole path is too long for a socket's address
                    with grpc.insecure_channel(f"unix:/proc/self/fd/{folder}/socket") as channel:
                        stub = channel.unary_unary(f"/csi.v1.Controller/{method}", encode, decode)
                        return stub(request, timeout=60)
                finally:
                    os.close(folder)
        raise FileNotFoundError("no controller is ready")

    def parameters(self, claim: Json, volume: str) -> dict[str, str]:
        classes = self.kube.items("/apis/storage.k8s.io/v1/storageclasses", USER)
        found = {key: value for c in classes if c["metadata"]["name"] == claim["spec"]["storageClassName"]
                 for key, value in c.get("parameters", {}).items()}
        if "--extra-create-metadata" in str(self.kube.items("/apis/apps/v1/namespaces/raftfs/deployments")):
            found["csi.storage.k8s.io/pv/name"] = volume
            for key in "name", "namespace":
                found[f"csi.storage.k8s.io/pvc/{key}"] = claim["metadata"][key]
        return found

    def provision(self, claim: Json) -> None:
        name = f"pvc-{claim['metadata']['uid']}"
        wanted = claim["spec"]["resources"]["requests"]["storage"]
        reply = self.call("CreateVolume", {
            1: name, 2: {1: size(wanted)},
            3: [{2: {}, 3: {1: MODES[mode]}} for mode in claim["spec"]["accessModes"]],
            4: [{1: key, 2: value} for key, value in self.parameters(claim, name).items()]})
        made = decode(reply[1][0])
        assert made[1] == [size(wanted)]
        self.kube.request("POST", "/api/v1/persistentvolumes", {
            "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": DRIVER}},
            "spec": {"accessModes": claim["spec"]["accessModes"], "capacity": {"storage": wanted},
                     "claimRef": {key: claim["metadata"][key] for key in ("namespace", "name", "uid")},
                     "storageClassName": claim["spec"]["storageClassName"],
                     "persistentVolumeReclaimPolicy": "Delete",
                     "csi": {"driver": DRIVER, "volumeHandle": made[2][0].decode()}}}, USER)

    def expand(self, claim: Json, volume: Json) -> None:
        wanted = claim["spec"]["resources"]["requests"]
        reply = self.call("ControllerExpandVolume",
                          {1: volume["spec"]["csi"]["volumeHandle"], 2: {1: size(wanted["storage"])}})
        assert reply == {1: [size(wanted["storage"])]}  # and the hosts have nothing to do
        self.kube.request("PATCH", f"/api/v1/persistentvolumes/{volume['metadata']['name']}",
                          {"spec": {"capacity": wanted}}, USER)
        self.kube.request("PATCH", "/api/v1/namespaces/{namespace}/persistentvolumeclaims/{name}/status"
                          .format(**claim["metadata"]), {"status": {"capacity": wanted}}, USER)

    def delete(self, volume: Json) -> None:
        self.call("DeleteVolume", {1: volume["spec"]["csi"]["volumeHandle"]})
        self.kube.request("DELETE", f"/api/v1/persistentvolumes/{volume['metadata']['name']}", user=USER)

    def reconcile(self) -> None:
        volumes = {v["metadata"]["name"]: v for v in self.kube.items("/api/v1/persistentvolumes", USER)}
        for claim in self.kube.items("/api/v1/persistentvolumeclaims", USER):
            annotations = claim["metadata"].get("annotations", {})
            if annotations.get("volume.kubernetes.io/storage-provisioner") != DRIVER:
                continue
            volume = volumes.get(f"pvc-{claim['metadata']['uid']}")
            if not volume:
                self.provision(claim)
            elif claim["status"].get("capacity") not in (None, claim["spec"]["resources"]["requests"]):
                self.expand(claim, volume)
        for volume in volumes.values():
            if (volume["status"]["phase"] == "Released" and "deletionTimestamp" not in volume["metadata"]
                    and volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete"):
                self.delete(volume)

    def run(self) -> None:
        while not self.ending.wait(1):
            try:
                self.reconcile()
            except urllib.error.HTTPError as error:
                if error.code != 403:  # it has no rights while the chart is not installed
                    raise
            except (grpc.RpcError, FileNotFoundError) as error:
                print("sidecars:", error)

    def stop(self) -> None:
        self.ending.set()
        self.join()
