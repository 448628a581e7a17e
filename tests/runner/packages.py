# SPDX-License-Identifier: MIT
"""packages.py - installs the Debian packages that jobs need, or names what is missing.

A job names a package, or one program of it as PACKAGE:PATH. That is for packages that would start a
server if they were installed: the program is only unpacked, into build/programs.
"""
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from job import TOP

APT_GET = ["apt-get", "-q", "-o", "Acquire::Retries=5", "-o", "DPkg::Lock::Timeout=300"]
UNPACKED = TOP / "build/programs"
PATH = f"/usr/sbin:/sbin:{UNPACKED}/usr/bin:{UNPACKED}/usr/sbin"  # after the user's

# How to find a package without dpkg. Any other has a program of its own name.
LIBRARIES = {
    "libfuse3-dev": "fuse3 >= 3.14", "libuv1-dev": "libuv", "libsqlite3-dev": "sqlite3",
    "libisal-dev": "libisal", "libssl-dev": "openssl >= 3.0", "libxxhash-dev": "libxxhash",
    "libcmocka-dev": "cmocka", "libmicrohttpd-dev": "libmicrohttpd >= 0.9.71", "libjansson-dev": "jansson",
    "libnghttp2-dev": "libnghttp2", "libprotobuf-c-dev": "libprotobuf-c"}
MODULES = {
    "python3-pytest": "pytest", "python3-pytest-xdist": "xdist", "python3-consul": "consul",
    "python3-lmdb": "lmdb", "python3-grpcio": "grpc", "python3-yaml": "yaml", "python3-pymysql": "pymysql",
    "python3-bsddb3": "bsddb3"}
FILES = {
    "libc6-dev": "/usr/include/stdio.h", "libaio-dev": "/usr/include/libaio.h",
    "postgresql": "/usr/lib/postgresql", "containernetworking-plugins": "/usr/lib/cni",
    "netavark": "/usr/lib/podman/netavark", "aardvark-dns": "/usr/lib/podman/aardvark-dns"}
PROGRAMS = {
    "ninja-build": "ninja", "fuse3": "fusermount3", "iproute2": "ip", "procps": "pgrep", "acl": "setfacl",
    "attr": "setfattr", "busybox-static": "busybox", "inotify-tools": "inotifywait", "e2fsprogs": "mkfs.ext4",
    "groff-base": "groff", "protobuf-c-compiler": "protoc-c", "chromium-driver": "chromedriver",
    "dnsmasq-base": "dnsmasq", "nftables": "nft", "etcd-server": "etcd", "etcd-client": "etcdctl",
    "xfsprogs": "mkfs.xfs", "btrfs-progs": "mkfs.btrfs", "qemu-system-x86": "qemu-system-x86_64",
    "qemu-system-arm": "qemu-system-aarch64", "xz-utils": "xz", "systemd-container": "systemd-nspawn",
    "mariadb-server-core": "mariadbd", "mariadb-client-core": "mariadb", "php-cli": "php"}


def succeeds(*argv: str) -> bool:
    return bool(shutil.which(argv[0])) and subprocess.run(argv, capture_output=True).returncode == 0


def lacking(package: str) -> str | None:
    """What this machine lacks of it, in words that hold on any distribution."""
    if library := LIBRARIES.get(package):
        return None if succeeds("pkg-config", "--exists", library) else f"the library {library}"
    if module := MODULES.get(package):
        return None if succeeds(sys.executable, "-c", f"import {module}") else f"the Python module {module}"
    if file := FILES.get(package):
        return None if os.path.exists(file) else file
    program = PROGRAMS.get(package, package)
    return None if shutil.which(program) else f"the program {program}"


def not_installed(packages: list[str]) -> list[str]:
    listing = subprocess.run(["dpkg-query", "-W", "-f=${Package} ${db:Status-Status}\n"],
                             capture_output=True, text=True, check=True).stdout.splitlines()
    return [package for package in packages if f"{package} installed" not in listing]


def install_with_apt(packages: list[str]) -> None:
    if not (missing := not_installed(packages)):
        return
    if os.geteuid() != 0:
        sys.exit(f"run.sh: install these Debian packages first: apt-get install {' '.join(missing)}")
    subprocess.run([*APT_GET, "update"])  # an unrelated source may be down; if ours is, install fails
    if subprocess.run([*APT_GET, "install", "-y", "--no-install-recommends", *missing],
                      env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"}).returncode:
        sys.exit(f"run.sh: apt-get could not install {' '.join(missing)}")


def unpack(package: str, path: str) -> None:
    """Without the program, the tests that need it are skipped or fail, and say why."""
    if shutil.which(Path(path).name):
        return
    UNPACKED.mkdir(parents=True, exist_ok=True)
    apt_get = " ".join(APT_GET)
    with tempfile.TemporaryDirectory(dir=UNPACKED) as folder:
        subprocess.run(["bash", "-euo", "pipefail", "-c", f"""
            {apt_get} download {package} || {{ {apt_get} update && {apt_get} download {package}; }}
            dpkg --fsys-tarfile ./*.deb | tar -x ./{path}
            install -D {path} ../{path}"""], cwd=folder)


def find_compiler() -> subprocess.CompletedProcess[str]:
    return subprocess.run([TOP / "packaging/compiler.sh"], capture_output=True, text=True)


def provide(wanted: list[str]) -> None:
    """Exits if it cannot. Afterwards the programs are in PATH, and CC names the compiler."""
    os.environ["PATH"] += f":{PATH}"
    packages = [name for name in wanted if ":" not in name]
    if shutil.which("apt-get") and shutil.which("dpkg-query"):
        uses_clang = Path(find_compiler().stdout.strip() or "clang-19").name == "clang-19"
        install_with_apt(packages + (["clang-19", "libclang-rt-19-dev"] if uses_clang else []))
        for package, path in (name.split(":") for name in wanted if ":" in name):
            unpack(package, path)
    elif missing := [f"\n  {what} (Debian's {name})" for name in packages if (what := lacking(name))]:
        sys.exit("run.sh: there is no apt-get to install what the tests need. Install these, the libraries "
                 f"with their headers; docs/reference/building.md has more:{''.join(missing)}")
    if (compiler := find_compiler()).returncode:
        sys.exit(f"run.sh: {compiler.stderr.strip()}")
    os.environ["CC"] = compiler.stdout.strip()
