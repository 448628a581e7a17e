# SPDX-License-Identifier: MIT
"""untidy_site.py - machines as users have them, with a real DNS server.

A *host* is a process that holds a network, a mount and a UTS namespace. One host has the site's
bridge and its DNS server, and each machine is another. Nothing is changed outside them, and no
route leads out of them.

    eth0  10.0.2.15 on every machine, with the default route: a NAT interface that leads nowhere
    eth1  192.168.56.N and fd56::N, on the bridge

Machine N is called mN. DNS has both addresses for that name, and those of all listed machines for
the name `raft`. On the machine itself, /etc/hosts makes its name 127.0.1.1, as Debian's does.
"""
import pathlib
import signal
import subprocess
from collections.abc import Sequence

from clients import Client
from cluster import PATIENCE_S, Cluster, Node
from commands import CTL
from key_files import new_key, put_keys

DOMAIN = "site.test"
PORT, CLIENT_PORT = 8001, 8100
ALL = f"raft:{PORT}"
DNS, DEAD_DNS = "192.168.56.254", "192.168.56.253"

HOST = """
umount --all --lazy --types fuse.raftfs || true  # here alone, what other tests have mounted
ip link set lo up
echo ready
exec cat
"""

MACHINE = f"""
echo "$name" >/proc/sys/kernel/hostname
mount --no-mtab --bind "$etc/hosts.$name" /etc/hosts
mount --no-mtab --bind "$etc/resolv.conf" /etc/resolv.conf
mount --no-mtab --bind "$etc/nsswitch.conf" /etc/nsswitch.conf
ip -batch - <<END
link add eth0 type veth peer name nat
link add eth1 type veth peer name $name netns $switch
address add 10.0.2.15/24 dev eth0
address add 192.168.56.$number/24 dev eth1
address add fd56::$number/64 dev eth1 nodad
link set nat up
link set eth0 up
link set eth1 up
route add default via 10.0.2.2
neighbour add {DEAD_DNS} lladdr 02:00:00:00:00:01 dev eth1
END
"""


class Host:
    def __init__(self) -> None:
        self.process = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", "--propagation", "private", "sh", "-ec", HOST],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout and self.process.stdout.readline() == "ready\n"
        self.enter = ["nsenter", f"--target={self.process.pid}", "--net", "--mount", "--uts"]
        self.root = f"/proc/{self.process.pid}/root"  # through which the tests see its mounts

    def run(self, *argv: str) -> str:
        r = subprocess.run([*self.enter, *argv], capture_output=True, text=True, timeout=2 * PATIENCE_S)
        assert r.returncode == 0, r
        return r.stdout

    def close(self) -> None:
        self.process.communicate()


class Machine(Node):
    """A host with one node, which has no -id and no -addr unless its options give them."""

    def __init__(self, top: str, number: int, host: Host) -> None:
        self.ipv4, self.ipv6 = f"192.168.56.{number}", f"fd56::{number}"
        super().__init__(top, f"m{number}", f"{self.ipv4}:{PORT}")
        self.host = host
        self.host_name = self.name
        self.mount_point: str = self.mount  # as the machine sees it
        self.mount: str = host.root + self.mount_point

    def argv(self, join: str | None = None, options: Sequence[str] = ()) -> list[str]:
        return [*self.host.enter, self.program, "-f", "-data", self.data, *self.default_key(options),
                *self.own_options, *(["-join", join] if join else []), *options,
                *([] if "-nomount" in options else [self.mount_point])]

    def ctl(self, *args: str) -> str:
        return self.host.run(CTL, "-m", self.mount_point, *args)

    def members(self) -> dict[str, str]:
        """Their addresses, by name."""
        return {key.removeprefix("member."): value.split()[0]
                for key, value in self.status().items() if key.startswith("member.")}

    def wait_healthy(self) -> None:
        self.wait("health", lambda s: s["health"] == "ok")


class SiteClient(Client):
    def __init__(self, machine: Machine, top: str, key: str, connect: str) -> None:
        super().__init__(top, machine.name, key, [connect])
        self.machine = machine
        self.mount = machine.mount

    def argv(self, join: str | None = None, options: Sequence[str] = ()) -> list[str]:
        return [*self.machine.host.enter, *super().argv(join, options)[:-1], self.machine.mount_point]


class Site(Cluster):
    """`nodes` are the machines that have not been scrapped. They share a cluster key."""

    def __init__(self, top: str) -> None:
        super().__init__(top)
        self.etc = pathlib.Path(top, "etc")
        self.hosts: list[Host] = []  # the first has the bridge
        self.listed: list[Machine] = []
        self.dns: subprocess.Popen[str] | None = None
        self.key = new_key()

    def open(self) -> None:
        self.etc.mkdir()
        (self.etc / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files dns\n")
        (self.etc / "zone").touch()
        self.delay_dns(0)
        self.hosts.append(Host())
        # Without an address of its own, a bridge takes a port's, and changes it as machines come and go.
        self.hosts[0].run("sh", "-ec", "ip link add switch up address 02:00:00:00:00:fe type bridge; "
                                       f"ip address add {DNS}/24 dev switch")
        self.dns = subprocess.Popen(
            [*self.hosts[0].enter, "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv",
             "--no-hosts", "--local=/#/", f"--addn-hosts={self.etc}/zone"], stderr=subprocess.PIPE, text=True)
        self.wait_zone()

    # ---- DNS --------------------------------------------------------------------------------

    def wait_zone(self) -> None:
        assert self.dns and self.dns.stderr
        said = []
        for line in self.dns.stderr:
            said.append(line)
            if f"read {self.etc}/zone" in line:
                return
        raise AssertionError(f"dnsmasq has exited: {said}")

    def list_in_dns(self, machines: Sequence[Machine]) -> None:
        assert self.dns
        self.listed = list(machines)
        (self.etc / "zone").write_text("".join(f"{ip} {m.host_name}.{DOMAIN} raft.{DOMAIN}\n"
                                               for m in machines for ip in (m.ipv4, m.ipv6)))
        self.dns.send_signal(signal.SIGHUP)
        self.wait_zone()

    def delay_dns(self, seconds: int) -> None:
        """Each lookup waits that long for a dead first server."""
        dead = f"options timeout:{seconds}\nnameserver {DEAD_DNS}\n" if seconds else ""
        (self.etc / "resolv.conf").write_text(f"search {DOMAIN}\n{dead}nameserver {DNS}\n")

    # ---- Machines ---------------------------------------------------------------------------

    def new_machine(self) -> Machine:
        number, host = len(self.hosts), Host()
        self.hosts.append(host)
        m = Machine(self.top, number, host)
        (self.etc / f"hosts.{m.name}").write_text(
            f"127.0.0.1 localhost\n127.0.1.1 {m.name}.{DOMAIN} {m.name}\n")
        host.run("env", f"name={m.name}", f"number={number}", f"etc={self.etc}",
                 f"switch={self.hosts[0].process.pid}", "sh", "-ec", MACHINE)
        self.hosts[0].run("ip", "link", "set", m.name, "master", "switch", "up")
        return m

    def machines(self, count: int, listed: bool = True) -> list[Machine]:
        """More machines, whose nodes have not started."""
        new = [self.new_machine() for _ in range(count)]
        for m in new:
            m.own_options = put_keys(m, self.key)
        self.nodes += new
        if listed:
            self.list_in_dns(self.listed + new)
        return new

    def client(self, key: str, connect: str) -> SiteClient:
        """On a machine of its own, which is not in DNS. It has not started."""
        client = SiteClient(self.new_machine(), self.top, key, connect)
        self.nodes.append(client)
        return client

    def renumber(self) -> None:
        """Each listed machine gets other addresses, as from DHCP. Only once."""
        for m in self.listed:
            number = 100 + int(m.ipv4.rpartition(".")[2])
            m.ipv4, m.ipv6 = f"192.168.56.{number}", f"fd56::{number}"
            m.address = f"{m.ipv4}:{PORT}"
            m.host.run("sh", "-ec", "ip address flush dev eth1 scope global; "
                                    f"ip address add {m.ipv4}/24 dev eth1; "
                                    f"ip address add {m.ipv6}/64 dev eth1 nodad")
        self.list_in_dns(self.listed)

    def scrap(self, machine: Machine) -> None:
        """Its node has exited. Its addresses fall silent, and leave DNS."""
        assert machine.process is None
        self.hosts[0].run("ip", "link", "del", machine.host_name)
        self.list_in_dns([m for m in self.listed if m is not machine])
        self.nodes.remove(machine)

    def close(self) -> None:
        try:
            super().close()
        finally:
            if self.dns:
                self.dns.kill()
                self.dns.communicate()
            for host in self.hosts:
                host.close()
