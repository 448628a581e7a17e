# SPDX-License-Identifier: MIT
"""raftfsctl restore of paths near and beyond the 4,095 bytes that a transaction can name."""
import os

from commands import ctl
from restores import back_up, restore
from transactions import commit

HALF = "/".join(["d" * 254] * 8)


def test_a_deep_directory_is_restored_under_a_shorter_path(one, top):
    beyond = f"{HALF}/{'e' * 100}/file"
    commit(one.mount, f"mkdirs app/{HALF}", f"mkdirs half/{os.path.dirname(beyond)}", f"put half/{beyond} v",
           f"rename half app/{HALF}/half", "put app/other 1")
    backup = back_up(one, top)
    commit(one.mount, "rmtree app")
    for option in "--dry-run", "--yes":
        said = ctl(one, "restore", backup, "app", option, status=1).stderr
        assert "app/ddd" in said and "limited to 4095 bytes" in said and "the source is sound" in said
        assert os.listdir(one.mount) == []
    restore(one, backup, "short", "--from", f"app/{HALF}/half")
    assert one.read(f"short/{beyond}") == "v"


def test_a_staged_file_must_fit_too(one, top):
    os.makedirs(one.path(f"app/{HALF}"))
    one.write(f"app/{HALF}/f", "x" * (2 << 20))
    backup = back_up(one, top)
    for option in "--dry-run", "--yes":
        said = ctl(one, "restore", backup, f"{HALF}/copy", "--from", "app", option, status=1).stderr
        assert "temporary name; nothing was changed" in said and os.listdir(one.mount) == ["app"]
