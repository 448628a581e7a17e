# SPDX-License-Identifier: MIT
"""What a user does and sees: the manual's commands, kubectl, and the members' status."""
import json
import re
import shutil
import subprocess
import textwrap
from pathlib import Path

import released
from kube import Host, Json, Kubernetes, eventually, has_condition, run

SOURCE = Path(__file__).resolve().parents[2]
CHART = SOURCE / "packaging/chart"
RELEASED = {version: SOURCE / "build/released" / commit  # by run.sh
            for commit, version in released.VERSIONS.items()}
PREVIOUS, TOO_OLD = released.VERSIONS[released.PREVIOUS], released.VERSIONS[released.TOO_OLD]
PREVIOUS_LEVEL = released.LEVELS[released.PREVIOUS]
VERSION = re.findall(r"^  version: '(.*)',$", (SOURCE / "meson.build").read_text(), re.M)[0]
NEXT_VERSION = "99.0.0"  # the same programs, for an upgrade
REPOSITORY = "registry.example.org/raftfs"
BUSYBOX = "docker.io/library/busybox:1.37"
GUIDE, REFERENCE = "kubernetes.md", "reference/kubernetes.md"
MOUNT = "/var/lib/raftfs-kubernetes/mount/raft"  # on a host


def commands(page: str, title: str, number: int = 0) -> str:
    """That block of that section."""
    text = (SOURCE / "docs" / page).read_text()
    section = text.split(f"## {title}\n")[1].split("\n##")[0]
    return textwrap.dedent(re.findall(r"(?:^    .*\n)+", section, re.M)[number])


def pod_spec(claim: str, script: str, mount: Json = None, read_only: bool = False, **more: Json) -> Json:
    """BusyBox, with the claim on /data."""
    return {"terminationGracePeriodSeconds": 1, **more,
            "containers": [{"name": "app", "image": BUSYBOX, "command": ["sh", "-c", script],
                            "volumeMounts": [{"name": "data", "mountPath": "/data", **(mount or {})}]}],
            "volumes": [{"name": "data",
                         "persistentVolumeClaim": {"claimName": claim, "readOnly": read_only}}]}


class User:
    def __init__(self, kube: Kubernetes) -> None:
        self.kube = kube
        self.home = kube.top / "home"
        self.home.mkdir()
        self.get_chart(VERSION)

    def get_chart(self, version: str, repository: str = REPOSITORY) -> None:
        """A packaged one names its image, as packaging/lib.sh has it. The source's has no repository."""
        for archive in self.home.glob("*.tgz"):
            archive.unlink()
        is_earlier = version in RELEASED and version != VERSION
        source = RELEASED[version] / "source/packaging/chart" if is_earlier else CHART
        chart = Path(shutil.copytree(source, self.kube.top / "chart"))
        values = chart / "values.yaml"
        values.write_text(values.read_text().replace('  repository: ""', f'  repository: "{repository}"'))
        run("helm", "package", chart, "--version", version, "--app-version", version, cwd=self.home)
        shutil.rmtree(chart)

    def sh(self, script: str) -> str:
        return run("bash", "-euo", "pipefail", "-c", script, cwd=self.home)

    def follow(self, page: str, title: str, number: int = 0, adding: str = "") -> str:
        return self.sh(f"{commands(page, title, number).rstrip()} {adding}".rstrip())

    def create(self, kind: str, name: str, spec: Json, api: str = "v1") -> None:
        run("kubectl", "create", "-f", "-",
            stdin=json.dumps({"apiVersion": api, "kind": kind, "metadata": {"name": name}, "spec": spec}))

    def create_claim(self, name: str, size: str = "100Mi", **more: Json) -> None:
        self.create("PersistentVolumeClaim", name, {
            "storageClassName": "raftfs", "accessModes": ["ReadWriteMany"],
            "resources": {"requests": {"storage": size}}, **more})

    def pod(self, name: str) -> Json:
        return self.kube.request("GET", f"/api/v1/namespaces/default/pods/{name}")

    def start_pod(self, name: str, claim: str, mount: Json = None, **more: Json) -> None:
        self.create("Pod", name, pod_spec(claim, "sleep 1d", mount, **more))
        self.await_pod(name)

    def await_pod(self, name: str) -> None:
        eventually(f"the pod {name}", lambda: has_condition(self.pod(name), "Ready"))

    def in_pod(self, name: str, script: str) -> str:
        return run("kubectl", "exec", name, "--", "sh", "-ec", script)

    def error_in_pod(self, name: str, command: str) -> str:
        return self.in_pod(name, f"if {command} 2>&1; then exit 1; fi")

    def pods(self, component: str) -> dict[str, Json]:
        """The chart's, by host."""
        found = self.kube.items(f"/api/v1/pods?labelSelector=app.kubernetes.io/component={component}")
        return {pod["spec"].get("nodeName"): pod for pod in found}

    def uids(self, component: str) -> set[str]:
        return {pod["metadata"]["uid"] for pod in self.pods(component).values()}

    def template(self, name: str) -> Json:
        """Of that DaemonSet's pods."""
        found = self.kube.request("GET", f"/apis/apps/v1/namespaces/raftfs/daemonsets/{name}")
        return found["spec"]["template"]["spec"]

    def keeper_image(self) -> str:
        return self.template("raftfs-keeper")["containers"][0]["image"]

    def timeout_s(self) -> int:
        arguments = " ".join(self.template("raftfs")["initContainers"][0]["args"])
        return int(re.findall(r"\btimeout=(\d+)", arguments)[-1])

    def key(self) -> str:
        return self.kube.request("GET", "/api/v1/namespaces/raftfs/secrets/raftfs-key")["data"]["key"]

    def status(self, host: Host) -> dict[str, str]:
        """Empty while it has no mount."""
        text = host.sh(f"cat {MOUNT}/.status || true")
        return dict(re.findall(r"^(\S+): (.*)", text, re.M))

    def await_health(self) -> None:
        """Of the hosts that run: each is a ready member, and there is no other."""
        hosts = self.kube.running()
        wanted = {"health": "ok", "quorum": "yes {0}/{0}".format(min(3, len(hosts))), "keeper": "standalone"}

        def is_well(host: Host) -> bool:
            pod = self.pods("member").get(host.name)
            status = self.status(host) if pod and has_condition(pod, "Ready") else {}
            members = {key for key in status if key.startswith("member.")}
            return wanted.items() <= status.items() and members == {f"member.{h.name}" for h in hosts}

        eventually("healthy members", lambda: all(map(is_well, hosts)))

    def uninstall(self) -> None:
        self.follow(GUIDE, "Uninstalling")
        eventually("no pod of the chart", lambda: not self.kube.items("/api/v1/namespaces/raftfs/pods"))

    def describe(self) -> str:
        """For a failed test."""
        return subprocess.run("""
            kubectl get pods,pvc,pv -A -o wide
            kubectl get events -A --field-selector type=Warning --sort-by .lastTimestamp | tail -n 40
            tail -n 30 host*/log/pods/*/*/*.log""", shell=True, cwd=self.kube.top, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout
