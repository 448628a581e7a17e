# SPDX-License-Identifier: MIT
"""The chart's restore-claim.sh, on a node without Kubernetes."""
import os
import pathlib
import subprocess

from cluster import PATIENCE_S, RAFTFS
from commands import CTL, SOURCE, ctl


def test_a_claim_is_restored_or_left_as_it_is(cluster, top):
    cluster.start(1)
    (node,) = cluster.nodes
    node.wait_level()
    programs, temporary = pathlib.Path(top, "bin"), pathlib.Path(top, "tmp")
    programs.mkdir()
    claims = f"{SOURCE}/examples/claims.sh"
    for name, path in ("raftfs", RAFTFS), ("raftfsctl", CTL), ("raftfs-claims", claims):
        (programs / name).symlink_to(os.path.abspath(path))
    script = pathlib.Path(SOURCE, "packaging/chart/scripts/restore-claim.sh").read_text()

    def run(*args, status=0):
        with open(f"{top}/backup.db") as backup:
            r = subprocess.run(["sh", "-c", script.replace("/mnt/raft", node.mount), "restore-claim", *args],
                               stdin=backup, capture_output=True, text=True, timeout=2 * PATIENCE_S,
                               env=os.environ | {"PATH": f"{programs}:{os.environ['PATH']}",
                                                 "TMPDIR": str(temporary)})
        assert r.returncode == status, r
        return r.stdout + r.stderr

    def add_claim(volume, claim):
        ctl(node, "volume", "create", f"kubernetes/{volume}", "--quota", "1M")
        os.makedirs(node.path("kubernetes/.owners"), exist_ok=True)
        node.write(f"kubernetes/.owners/{volume}", f"default {claim} ReadWriteMany\n")
        return pathlib.Path(node.path(f"kubernetes/{volume}"))

    def contents(folder):
        return {path.name: path.read_text() for path in folder.iterdir()}

    saved = {"db": "a" * 600000}
    (add_claim("pvc-old", "shared") / "db").write_text(saved["db"])
    node.write("kubernetes/.owners/pvc-deleted", "default shared ReadWriteMany\n")
    ctl(node, "backup", f"{top}/backup.db")
    ctl(node, "volume", "remove", "kubernetes/pvc-old")
    claim, copy = add_claim("pvc-new", "shared"), add_claim("pvc-copy", "copy")
    (temporary / "restore-claim.killed").mkdir(parents=True)
    (temporary / "restore-claim.killed/backup.db").touch()

    (claim / "db").write_text("later")
    for name, value, said in ("db-wal", "later", "db-wal would stay"), ("log", "c" * 600000, "quota"):
        (claim / name).write_text(value)
        assert said in run("default/shared", status=1)
        assert contents(claim) == {"db": "later", name: value}
        (claim / name).unlink()
    (claim / "note").write_text("later")
    assert "update kubernetes/pvc-new/db" in run("--dry-run", "default/shared")
    assert run("default/shared") == "Kept note\nRestored into kubernetes/pvc-new.\n"
    assert contents(claim) == saved | {"note": "later"}
    assert run("--now", "default/shared", "default/copy") and contents(copy) == contents(claim)
    assert run("--replace", "kubernetes/pvc-old", "default/copy").startswith("Removed note\n")
    assert contents(copy) == saved
    assert "which has:\nkubernetes/pvc-old default/shared\n" in run("default/copy", status=1)
    assert "usage" in run("--now", "default/shared", status=1)
    assert not list(temporary.iterdir())
