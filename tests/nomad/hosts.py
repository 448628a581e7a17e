# SPDX-License-Identifier: MIT
"""hosts.py - hosts with a Nomad agent and a raftfs member each, inside tests/kubernetes/isolate.sh.

A host is a mount namespace with the page's paths. All share the loopback interface, the only one there.
Their processes, mounts and cgroups end with isolate.sh.
"""
import json
import os
import shutil
import socket
import subprocess
import urllib.request
from pathlib import Path
from typing import Any

from waiting import PATIENCE_S, eventually

# By default, Nomad asks the clouds' metadata services, HashiCorp, Consul and Docker. The lists name what
# it may use, so that the probes of a later release are off too. No setting stops it from polling
# Consul's address, so that is a path without a socket.
AGENT = """
name = "{name}"
data_dir = "/opt/nomad/data"
bind_addr = "{address}"
advertise {{
  http = "{address}"
  rpc = "{address}"
  serf = "{address}"
}}
disable_update_check = true
consul {{
  address = "unix:///opt/no-consul"
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}}
vault {{
  enabled = false
}}
server {{
  enabled = {is_server}
  bootstrap_expect = 1
  heartbeat_grace = "5m"
}}
client {{
  enabled = true
  servers = ["127.0.0.1"]
  network_interface = "lo"
  cpu_total_compute = 2000
  gc_disk_usage_threshold = 100
  options = {{
    "fingerprint.allowlist" = "arch,cgroup,cpu,host,memory,network,nomad,signal,storage"
    "driver.allowlist" = "exec,raw_exec"
  }}
  # The default would copy /usr for each task.
  chroot_env {{
    "/opt/chroot" = "/bin"
  }}
}}
"""

# The clone may be below /mnt or /opt, so the programs are in /run.
BOOT = """set -e
mount -t tmpfs tmpfs /mnt
mount -t tmpfs -o mode=755 tmpfs /opt
mkdir /mnt/raft /opt/chroot
for name in sh date sleep; do cp "$(command -v busybox)" /opt/chroot/$name; done
mount --make-rshared /  # as systemd does
echo booted
exec sleep infinity
"""


def install(build: Path) -> None:
    assert "RAFTFS_KUBE_TOP" in os.environ, "run this under isolate.sh: tests/run.sh release nomad"
    assert [name for _, name in socket.if_nameindex()] == ["lo"]
    os.mkdir("/run/bin")
    for program in "raftfs", "ctl/raftfsctl", "csi/raftfs-csi":
        shutil.copy(build / program, "/run/bin")
    shutil.copy(shutil.which("nomad") or "nomad", "/run/bin")
    subprocess.run("/run/bin/raftfs --new-key >/run/cluster.key", shell=True, check=True)


def api(path: str) -> Any:
    with urllib.request.urlopen(f"http://127.0.0.1:4646/v1/{path}", timeout=PATIENCE_S) as answer:
        return json.load(answer)


class Host:
    """The first is also Nomad's server."""

    def __init__(self, number: int, top: Path) -> None:
        self.name, self.address, self.is_first = f"host{number}", f"127.0.0.{number}", number == 1
        self.home = top / self.name
        self.home.mkdir()
        self.init = subprocess.Popen(["unshare", "--mount", "sh", "-c", BOOT], stdout=subprocess.PIPE)
        assert self.init.stdout and self.init.stdout.readline() == b"booted\n"
        self.mount = Path(f"/proc/{self.init.pid}/root/mnt/raft")

    def command(self, script: str) -> list[str]:
        """None of the caller's variables, such as NOMAD_ADDR, reaches it."""
        return ["nsenter", "--mount", f"--target={self.init.pid}", "env", "-i", f"--chdir={self.home}",
                "PATH=/run/bin:/usr/sbin:/usr/bin:/sbin:/bin", f"HOME={self.home}", f"TMPDIR={self.home}",
                "bash", "-ec", script]

    def attempt(self, script: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command(script), stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=3 * PATIENCE_S)

    def run(self, script: str) -> str:
        done = self.attempt(script)
        assert done.returncode == 0, f"{script}\n{done.stdout}"
        return done.stdout

    def start(self, program: str, arguments: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen(self.command(f"exec {program} {arguments} >>{program}.log 2>&1"))

    def start_raftfs(self) -> None:
        join = "" if self.is_first else "-join 127.0.0.1:8001"
        self.raftfs = self.start("raftfs", f"-f -id {self.name} -data data -addr {self.address}:8001 {join} "
                                           "-key /run/cluster.key -o linger=15min,stop=linger,timeout=600 "
                                           "/mnt/raft")
        eventually("the mount", lambda: self.attempt("raftfsctl -m /mnt/raft wait").returncode == 0,
                   pause_s=0.1)

    def start_nomad(self, configuration: str) -> None:
        (self.home / "agent.hcl").write_text(configuration + AGENT.format(
            name=self.name, address=self.address, is_server=str(self.is_first).lower()))
        self.start("nomad", "agent -config agent.hcl")
        eventually(f"{self.name} in Nomad", lambda: (self.home / "nomad.log").exists()
                   and "node registration complete" in (self.home / "nomad.log").read_text(), pause_s=0.1)
