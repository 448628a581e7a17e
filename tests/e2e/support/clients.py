# SPDX-License-Identifier: MIT
"""clients.py - a cluster that serves clients, and real clients of it."""
import errno
import os
import shutil
import stat

from cluster import LEVEL_HIGHEST, PATIENCE_S, Cluster, Node, free_port, run, until_done
from commands import ctl
from key_files import new_key, put_keys
from waiting import eventually

PATIENT = ["-o", f"timeout={PATIENCE_S}"]


class Client(Node):
    def __init__(self, top, name, key, addresses):
        super().__init__(top, name, ",".join(addresses))
        self.key_options = put_keys(self, key)

    def argv(self, join=None, options=()):
        enter = ["nsenter", f"--net=/run/netns/{self.netns}"] if self.netns else []
        return [*enter, self.program, "-f", "-connect", self.address, "-data", self.data, *self.key_options,
                *options, self.mount]

    def wait_healthy(self):
        return self.wait("health", lambda s: s["health"] == "ok")

    def wait_health(self, text):
        return self.wait(text, lambda s: text in s["health"])["health"]

    def wait_value(self, key, value, cluster_changes=False):
        """A file that is open at the moment when the cluster changes gives ESTALE."""
        def has(_):
            try:
                return self.read(key) == value
            except (FileNotFoundError, TimeoutError):
                return False
            except OSError as e:
                if not (cluster_changes and e.errno == errno.ESTALE):
                    raise
                return False
        self.wait(f"{key} = {value[:40]!r}", has)

    def wait_tree(self, expected):
        """The kernel's cache follows the replica with a delay, so a walk may meet a name that is gone."""
        def differing():
            try:
                found = tree(self.mount)
            except OSError as e:
                if e.errno not in (errno.ENOENT, errno.ESTALE):
                    raise
                return e
            return {path: (found.get(path), expected.get(path)) for path in found | expected
                    if found.get(path) != expected.get(path)}
        eventually(f"{self.name}: the same tree", differing, lambda difference: not difference)

    def count(self, what):
        return int(self.status()[f"{what}_received"])


class Fleet(Cluster):
    """`nodes` are the members, each with a `client_address`."""

    def __init__(self, top):
        super().__init__(top)
        self.key = new_key()
        self.clients = []

    def add(self, name=None, address=None, netns=None):
        node = super().add(name, address, netns)
        node.client_address = f"{node.address.partition(':')[0]}:{free_port()}"
        node.own_options = [*put_keys(node, self.key), "-client-addr", node.client_address]
        return node

    def start_all(self, options=(), level=LEVEL_HIGHEST):
        super().start_all(options)
        for node in self.nodes:
            node.wait_level(level)

    def ctl(self, *args):
        node = next(n for n in self.nodes if n.process)
        until_done(lambda: os.listdir(node.mount))
        return ctl(node, *args, timeout=PATIENCE_S).stdout

    def volume(self, name, access="ro"):
        """Makes a volume and a credential of that name; returns the key."""
        self.ctl("volume", "create", name)
        return self.credential(name, name, access)

    def credential(self, name, volume, access="ro"):
        key = self.ctl("client", "add", name, volume, access)
        for node in self.nodes:
            if node.process:
                until_done(lambda node=node: os.listdir(node.mount))
        return key

    def new_client(self, key, members=None):
        addresses = [node.client_address for node in members or self.nodes]
        client = Client(self.top, f"client{len(self.clients) + 1}", key, addresses)
        if self.namespaces:  # so that cut() takes a client too
            client.netns, client.outside, _ = self.add_namespace()
        self.clients.append(client)
        return client

    def client(self, key, members=None, options=()):
        client = self.new_client(key, members)
        client.start(options=options)
        client.wait_healthy()
        return client

    def member_of(self, client):
        name = client.wait_healthy()["connected"].split()[0]
        return next(node for node in self.nodes if node.name == name)

    def stop_clients(self):
        for client in self.clients:
            if client.process:
                client.resume()
                client.stop()

    def describe(self):
        members = self.nodes
        self.nodes = members + self.clients
        try:
            return super().describe()
        finally:
            self.nodes = members

    def close(self):
        self.nodes += self.clients
        self.clients = []
        super().close()


def tree(root):
    """All that a program can see of the tree, by path."""
    found = {}

    def visit(relative):
        path = os.path.join(root, relative)
        st = os.lstat(path)
        attributes = {name: os.getxattr(path, name, follow_symlinks=False)
                      for name in os.listxattr(path, follow_symlinks=False)}
        content = None
        if stat.S_ISREG(st.st_mode):
            with open(path, "rb") as f:
                content = f.read()
        elif stat.S_ISLNK(st.st_mode):
            content = os.readlink(path)
        elif stat.S_ISDIR(st.st_mode):
            content = os.listdir(path)
            for name in content:
                visit(os.path.join(relative, name))
        found[relative] = (st.st_ino if relative else 0, st.st_mode, st.st_uid, st.st_gid, st.st_nlink,
                           st.st_size, st.st_mtime_ns, st.st_ctime_ns, attributes, content)

    visit("")
    return found


def random_command(rng, txn, prefix):
    """A line of shell; `prefix` leads from the mount's root to the working directory."""
    a, b = (rng.choice(["", "d/", "e/", "d/e/"]) + rng.choice("deABC") for _ in range(2))
    return rng.choice([
        f"echo {rng.random()} >{a}", f"echo more >>{a}", f"mkdir {a}", f"rm -r {a}", f"mv -T {a} {b}",
        f"ln {a} {b}", f"ln -sT nowhere/x {a}", f"truncate -s {rng.randrange(300000)} {a}",
        f"chmod {rng.randrange(8)}55 {a}", f"chown {rng.randrange(3)} {a}", f"touch -d @5 {a}",
        f"setfattr -n user.{rng.choice('xy')} -v {rng.random()} {a}", f"setfattr -x user.x {a}",
        f"setfacl -m u:7:rx {a}", f"dd if=/dev/urandom of={a} bs=70001 count=2 seek=1 conv=notrunc",
        f"fallocate -p -o 5 -l 140000 {a}",
        f"printf 'put {prefix}{a} x\\nput {prefix}{b} y\\ncommit' >{txn}"])


def forget_records(member):
    """Its clients that are behind need a copy."""
    member.stop()
    member.restart()


def restore(fleet, member):
    member.stop()
    shutil.rmtree(member.data)
    run(member.program, "--restore", f"{fleet.top}/backup.db", "-data", member.data, "-id", member.name,
        "-addr", member.address)
    member.restart()


def save_image(member):
    member.stop()
    run("cp", "-a", member.data, f"{member.data}.image")
    member.restart()


def return_to_image(member):
    member.stop()
    shutil.rmtree(member.data)
    os.rename(f"{member.data}.image", member.data)
    member.restart()
