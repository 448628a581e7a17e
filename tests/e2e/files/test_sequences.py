# SPDX-License-Identifier: MIT
"""Short sequences after an open(2) that defers: tests/sequences/run.py describes them."""
import pathlib
import subprocess
import sys

import pytest

RUN = pathlib.Path(__file__).resolve().parents[2] / "sequences/run.py"

ONCE_WRONG = [
    # A later value on the same node was emptied.
    "local,plain,old,wct B.echo -.deadline",
    "local,plain,old,wcta B.echo A.close",
    # A command that timed out was taken for one that never happened.
    "linearizable,plain,new,wct -.deadline!land C.chmod",
    "linearizable,plain,new,wct -.deadline!land C.append B.append",
    "linearizable,plain,new,wct -.deadline!land C.rename A.write",
    "local,plain,old,wcta -.deadline!land C.append",
    # It was taken for another's value, which a first write replaces.
    "linearizable,plain,old,wct -.deadline!land C.stat C.append A.write",
    "local,plain,old,wct -.deadline!land C.stat C.append A.write",
    "linearizable,plain,new,wct -.deadline!land C.append A.write",
    # A repeated first write emptied the file a second time, or could not rule that out.
    "linearizable,plain,old,wct A.write!land C.read C.append A.write",
    "linearizable,plain,new,wct A.write!lose C.echo B.echo A.write",
    # A later change did not follow a commit that had failed.
    "linearizable,plain,old,wct -.deadline!lose B.append",
    "linearizable,plain,new,wcta A.write!lose B.append A.write",
    # An unlock committed nothing.
    "linearizable,plain,old,wct A.unlock C.append",
    "linearizable,plain,new,wct A.release C.append",
    # A stranger's unlock emptied the file.
    "linearizable,plain,old,wct B.unlock",
    "linearizable,plain,old,wct B.release",
    # The oracle took a program that has the locked file open for a stranger.
    "linearizable,acl,old,wcta B.release B.read A.release",
    # An fsync(2) left the change pending.
    "linearizable,plain,old,wcta A.sync_file",
    "linearizable,plain,old,wct A.open:w A.fsync",
    "linearizable,plain,new,wct A.sync_dir",
    # The last close was not recognized beside another descriptor.
    "linearizable,plain,old,wct A.dup -.deadline C.echo A.empty!lose",
    "linearizable,plain,old,wcta A.dup -.deadline C.echo A.open:wcta A.close!lose",
    # An open that had succeeded left no file, or showed the wrong one.
    "linearizable,plain,new,wct A.chmod_dir A.write",
    "linearizable,plain,new,wc A.overflow",
    "linearizable,plain,new,wc -.deadline!lose A.overflow",
    "linearizable,plain,old,wct -.deadline!lose A.overflow",
    "linearizable,acl,new,wct A.fstat",
    # A first write had failed, yet the close repeated the creation.
    "linearizable,plain,new,wct -.deadline!lose A.write!lose C.chmod_dir",
    # A range was lost.
    "linearizable,plain,old,wct B.range A.write",
]


def run(*arguments):
    done = subprocess.run([sys.executable, RUN, "--in-turns", *arguments], stdout=subprocess.PIPE, text=True)
    assert done.returncode == 0, done.stdout
    return done.stdout


def test_sequences_that_once_failed():
    assert f"{len(ONCE_WRONG)} sequences" in run(*ONCE_WRONG)


@pytest.mark.long
@pytest.mark.repeats
@pytest.mark.parametrize("count", [50, 150])
def test_a_sample(count):
    assert f"{count} sequences" in run("--seed", "1", "--count", str(count))
