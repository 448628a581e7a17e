# SPDX-License-Identifier: MIT
"""Container images from this machine's programs, as `docker save` writes them. No registry is used."""
import hashlib
import io
import json
import re
import shutil
import subprocess
import tarfile
from pathlib import Path

EXAMPLES = Path(__file__).resolve().parents[2] / "examples"
# What the scripts of the chart and of the image use is Debian's, as in the real image.
TOOLS = """bash cat chmod chown cp date env flock grep ls mkdir mktemp mv rm sed sh sleep sort stat sync test
           timeout tr""".split()


def output(*argv: str | Path) -> str:
    return subprocess.run(argv, check=True, stdout=subprocess.PIPE, text=True).stdout


def make_root(root: Path, programs: list[Path]) -> None:
    """BusyBox, and these programs with their libraries. They replace its commands of the same name."""
    for folder in "bin", "tmp":
        (root / folder).mkdir(parents=True)
    shutil.copy("/bin/busybox", root / "bin")
    for applet in set(output("/bin/busybox", "--list").split()) - {"busybox", *(p.name for p in programs)}:
        (root / "bin" / applet).symlink_to("busybox")
    for program in programs:
        output("install", "--strip", program, root / "bin")
        for library in re.findall(r"(/\S+) \(0x", output("ldd", program)):
            output("cp", "--parents", "--dereference", library, root)
    output("chmod", "-R", "a+rX", root)


def save(root: Path, names: list[str], entry_point: list[str]) -> Path:
    """Writes the image beside its root."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as tar:
        tar.add(root, ".")
    config = {"architecture": output("dpkg", "--print-architecture").strip(), "os": "linux",
              "config": {"Entrypoint": entry_point, "Env": ["PATH=/bin"]},
              "rootfs": {"type": "layers",
                         "diff_ids": [f"sha256:{hashlib.sha256(layer.getvalue()).hexdigest()}"]}}
    manifest = [{"Config": "config.json", "RepoTags": names, "Layers": ["layer.tar"]}]
    path = root.with_suffix(".tar")
    with tarfile.open(path, "w") as tar:
        for name, data in (("manifest.json", json.dumps(manifest).encode()),
                           ("config.json", json.dumps(config).encode()), ("layer.tar", layer.getvalue())):
            member = tarfile.TarInfo(name)
            member.size = len(data)
            tar.addfile(member, io.BytesIO(data))
    return path


def with_programs(root: Path, names: list[str], programs: list[Path]) -> Path:
    make_root(root, programs)
    return save(root, names, [])


def install_scripts(folder: Path) -> None:
    for name in "backup", "claims":
        output("install", "-D", EXAMPLES / f"{name}.sh", folder / f"raftfs-{name}")


def raftfs(root: Path, names: list[str], built: Path, delay_s: int = 0) -> Path:
    """As packaging/Containerfile makes it, from that build's src/. The delay is before a daemon starts."""
    programs = [built / path for path in ("raftfs", "ctl/raftfsctl", "http/raftfs-http", "csi/raftfs-csi")]
    make_root(root, programs + [Path("/usr/bin", name) for name in TOOLS])
    install_scripts(root / "bin")
    (root / "usr").mkdir(exist_ok=True)
    (root / "usr/bin").symlink_to("../bin")
    if delay_s:
        (root / "bin/raftfs").rename(root / "raftfs")
        (root / "bin/raftfs").write_text(f'#!/bin/sh\nsleep {delay_s}\nexec /raftfs "$@"\n')
        (root / "bin/raftfs").chmod(0o755)
    return save(root, names, [])


def idle(root: Path, names: list[str]) -> Path:
    """Its containers ignore their arguments, and wait for SIGTERM."""
    make_root(root, [])
    return save(root, names, ["sh", "-c", "trap exit TERM; sleep 1000d & wait", "idle"])
