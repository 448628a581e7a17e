# SPDX-License-Identifier: MIT
"""A real Kubernetes: its control plane and CoreDNS on isolate.sh's machine, and hosts by host.sh.

There is no kube-proxy, which would change a global setting. So only headless Services work, and the
API server listens on the first address of the Services, where pods expect it. The kubelets have
the administrator's token; ServiceAccounts are subject to RBAC.
"""
import dataclasses
import functools
import json
import os
import secrets
import shutil
import ssl
import subprocess
import urllib.request
from pathlib import Path
from typing import Any

import waiting

PAUSE_IMAGE = "localhost/pause:1"
LIMIT_S = int(os.environ.get("RAFTFS_KUBE_LIMIT_S", 600))  # for what hangs
MAX_HOSTS = 20
# As on GKE, a pod of a system priority class needs a quota of that scope.
QUOTAS = {
    "apiVersion": "apiserver.config.k8s.io/v1", "kind": "ResourceQuotaConfiguration",
    "limitedResources": [{"resource": "pods", "matchScopes": [
        {"scopeName": "PriorityClass", "operator": "In",
         "values": ["system-node-critical", "system-cluster-critical"]}]}]}

Json = Any

eventually = functools.partial(waiting.eventually, patience_s=LIMIT_S, pause_s=0.5)


def run(*argv: str | Path, stdin: str = "", cwd: Path | None = None) -> str:
    done = subprocess.run(argv, input=stdin, cwd=cwd, capture_output=True, text=True, timeout=LIMIT_S)
    assert done.returncode == 0, f"{argv} exited {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout


def admission(pod_security: str) -> Json:
    """That level is for namespaces without a label. The tests' own pods are exempt."""
    security = {"apiVersion": "pod-security.admission.config.k8s.io/v1", "kind": "PodSecurityConfiguration",
                "defaults": {"enforce": pod_security}, "exemptions": {"namespaces": ["default"]}}
    return {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
            "plugins": [{"name": "ResourceQuota", "configuration": QUOTAS},
                        {"name": "PodSecurity", "configuration": security}]}


@dataclasses.dataclass(frozen=True)
class Network:
    prefix: str  # of the machines' addresses, and the Services'
    length: int
    pods: str  # the subnet of host number {}

    @property
    def api(self) -> str:
        return f"{self.prefix}1"

    @property
    def dns(self) -> str:
        return f"{self.prefix}10"

    def host(self, number: int) -> str:
        return f"{self.prefix}{100 + number}"


IPV4 = Network("10.96.0.", 24, "10.244.{}.0/24")
IPV6 = Network("fd00:96::", 112, "fd00:244:{}::/64")


def with_port(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


class Host:
    def __init__(self, kube: "Kubernetes", number: int, labels: str) -> None:
        assert number <= MAX_HOSTS
        self.kube = kube
        self.labels = labels
        self.name = f"host{number}"
        self.address = kube.network.host(number)
        self.pods = kube.network.pods.format(number)
        self.disk = kube.top / self.name
        self.process: subprocess.Popen | None = None
        run("ip", "route", "add", self.pods, "via", self.address)
        self.new_disk()

    def new_disk(self) -> None:
        if self.disk.exists():
            shutil.rmtree(self.disk)
        (self.disk / "cni").mkdir(parents=True)
        for image in self.kube.images:
            (self.disk / image.name).symlink_to(image)
        network = self.kube.network
        (self.disk / "routes").write_text("".join(
            f"route add {network.pods.format(k)} via {network.host(k)}\n"
            for k in range(1, MAX_HOSTS + 1) if network.host(k) != self.address))
        (self.disk / "cni/pods.conflist").write_text(json.dumps({
            "cniVersion": "0.4.0", "name": "pods",
            "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": True,
                         "ipam": {"type": "host-local", "subnet": self.pods}}]}))
        (self.disk / "containerd.toml").write_text(f"""
            version = 2
            disabled_plugins = ["io.containerd.internal.v1.opt"]
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "{PAUSE_IMAGE}"
            restrict_oom_score_adj = true # root may lack CAP_SYS_RESOURCE
            disable_apparmor = true
            cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{self.disk}/cni"}}
            """)
        (self.disk / "kubelet.json").write_text(json.dumps({
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"},
            "clusterDNS": [self.kube.network.dns], "clusterDomain": "cluster.local", "resolvConf": "",
            "protectKernelDefaults": True, "failCgroupV1": False, "failSwapOn": False, "oomScoreAdj": 0,
            "maxOpenFiles": 4096, "makeIPTablesUtilChains": False, "volumePluginDir": "/var/lib/flex",
            "imageGCHighThresholdPercent": 100, "evictionHard": {"memory.available": "1Mi"}}))

    def power_on(self) -> None:
        self.process = self.kube.start(
            self.name, Path(__file__).with_name("host.sh"), self.disk,
            f"{self.address}/{self.kube.network.length}", "--kubeconfig", self.kube.config,
            "--root-dir", self.kube.kubelet_directory, *["--node-labels", self.labels] * bool(self.labels))

    def power_off(self) -> None:
        if self.process:
            self.process.terminate()
            self.process.wait(LIMIT_S)
            self.process = None

    def file(self, path: str) -> Path:
        """Its file below /var, as it is on the disk: without what is mounted there."""
        return self.disk / Path(path).relative_to("/var")

    def sh(self, script: str) -> str:
        assert self.process
        pid = str(self.process.pid)
        for _ in "unshare", "PID 1":
            pid = run("pgrep", "--oldest", "--parent", pid).strip()
        return run("nsenter", "--target", pid, "--all", "bash", "-euc", script)


class Kubernetes:
    def __init__(self, top: Path, network: Network, images: list[Path], kubelet_directory: str,
                 pod_security: str = "privileged") -> None:
        self.top = top
        self.network = network
        self.images = images
        self.kubelet_directory = kubelet_directory
        self.pod_security = pod_security
        self.config = top / "kubeconfig"
        self.url = f"https://{with_port(network.api, 443)}"
        self.token = secrets.token_hex(16)
        self.hosts: dict[str, Host] = {}
        self.servers: dict[str, subprocess.Popen] = {}

    def start(self, name: str, *argv: str | Path) -> subprocess.Popen:
        with open(self.top / f"{name}.log", "a") as log:
            return subprocess.Popen(argv, cwd=self.top, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def start_server(self, program: str, options: str) -> None:
        self.servers[program] = self.start(program, program, *options.split())

    def stop_server(self, program: str) -> None:
        server = self.servers.pop(program)
        server.kill()
        server.wait()

    def start_dns(self) -> None:
        (self.top / "Corefile").write_text(f""". {{
            bind {self.network.dns}
            kubernetes cluster.local {{
                kubeconfig kubeconfig c
            }}
        }}""")
        self.start_server("coredns", "-conf Corefile")

    def write_credentials(self) -> None:
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "key", "-out", "cert",
            "-subj", "/CN=kubernetes", "-addext", f"subjectAltName=IP:{self.network.api}", cwd=self.top)
        self.tls = ssl.create_default_context(cafile=self.top / "cert")
        (self.top / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        self.config.touch(0o600)
        self.config.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
            "clusters": [{"name": "c", "cluster": {"server": self.url,
                                                   "certificate-authority": str(self.top / "cert")}}],
            "users": [{"name": "c", "user": {"token": self.token}}]}))
        os.environ["KUBECONFIG"] = str(self.config)

    def start_api(self, options: str = "") -> None:
        api, length = self.network.api, self.network.length
        self.write_credentials()
        self.start_server("etcd", "--data-dir etcd --unsafe-no-fsync")
        (self.top / "admission.json").write_text(json.dumps(admission(self.pod_security)))
        self.start_server("kube-apiserver", f"""
            --admission-control-config-file admission.json
            --etcd-servers http://127.0.0.1:2379 --bind-address {api} --advertise-address {api}
            --secure-port 443 --tls-cert-file cert --tls-private-key-file key --token-auth-file tokens
            --authorization-mode RBAC --service-account-key-file cert --service-account-signing-key-file key
            --service-account-issuer {self.url} --service-cluster-ip-range {self.network.prefix}0/{length}
            --allow-privileged --kubelet-preferred-address-types InternalIP {options}""")
        eventually("the API server", self.is_ready)

    def up(self) -> None:
        run("ip", "link", "add", "br0", "address", "02:00:00:00:00:01", "up", "type", "bridge")
        for address in self.network.api, self.network.dns:
            run("ip", "address", "add", f"{address}/{self.network.length}", "dev", "br0",
                *["nodad"] * (":" in address))
        self.start_api()
        common = "--kubeconfig kubeconfig --leader-elect=false --secure-port 0"
        self.start_server("kube-controller-manager",
                          f"{common} --root-ca-file cert --service-account-private-key-file key")
        self.start_server("kube-scheduler", common)
        self.start_dns()

    def down(self) -> None:
        for host in self.hosts.values():
            host.power_off()
        for program in list(self.servers):
            self.stop_server(program)
        run("ip", "link", "delete", "br0")

    def is_ready(self) -> bool:
        assert self.servers["kube-apiserver"].poll() is None, (self.top / "kube-apiserver.log").read_text()
        try:
            return self.request("GET", "/readyz") == "ok"
        except OSError:
            return False

    def add_hosts(self, count: int, labels: str = "") -> list[Host]:
        added = [Host(self, len(self.hosts) + 1 + k, labels) for k in range(count)]
        for host in added:
            self.hosts[host.name] = host
            host.power_on()
        eventually("the hosts", lambda: {host.name for host in added} <= {
            node["metadata"]["name"] for node in self.items("/api/v1/nodes") if has_condition(node, "Ready")})
        return added

    def delete_hosts(self, *hosts: Host) -> None:
        for host in hosts:
            host.power_off()
        run("kubectl", "delete", "node", *(host.name for host in hosts))
        for host in hosts:  # Kubernetes does this by itself, a minute later
            run("kubectl", "delete", "pods", "--all-namespaces", "--force", "--wait=false",
                "--ignore-not-found", "--field-selector", f"spec.nodeName={host.name}")

    def running(self) -> list[Host]:
        return [host for host in self.hosts.values() if host.process]

    def request(self, method: str, path: str, body: Json = None, user: str | None = None) -> Json:
        """As the administrator, or with the rights of that user. Raises HTTPError."""
        headers = {"Authorization": f"Bearer {self.token}",
                   "Content-Type": f"application/{'merge-patch+' if method == 'PATCH' else ''}json",
                   **({"Impersonate-User": user} if user else {})}
        data = None if body is None else json.dumps(body).encode()
        with urllib.request.urlopen(urllib.request.Request(self.url + path, data, headers, method=method),
                                    context=self.tls, timeout=LIMIT_S) as reply:
            is_json = reply.headers.get_content_type() == "application/json"
            return json.load(reply) if is_json else reply.read().decode()

    def items(self, path: str, user: str | None = None) -> list[Json]:
        return self.request("GET", path, user=user)["items"]


def has_condition(thing: Json, name: str) -> bool:
    return any(c["type"] == name and c["status"] == "True" for c in thing["status"].get("conditions", []))
