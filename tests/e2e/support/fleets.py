# SPDX-License-Identifier: MIT
"""fleets.py - raftfsctl's commands for volumes and credentials."""
import json
from typing import Any

from cluster import Node
from commands import CTL, ctl_ok, fails


def refused(node: Node, args: str, status: int, *words: str) -> None:
    fails([CTL, "-m", node.mount, *args.split()], status, *words)


def volumes(node: Node) -> dict[str, dict[str, Any]]:
    """Use and quotas."""
    rows = json.loads(ctl_ok(node, "-o", "json", "volume", "list"))
    return {row["path"]: {key: row[key] for key in ("bytes", "quota", "files", "max_files")} for row in rows}
