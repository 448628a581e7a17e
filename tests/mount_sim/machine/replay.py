#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""replay.py MOUNT_SIM COUNT: checks that each of the first seeds is always the same run.

The second pass takes the seeds in pieces, so each follows other seeds or none. It also has other
addresses, other paths for its stores, and other bytes in uninitialized memory.
"""
import os
import subprocess
import sys

PIECE = 7


def digests(program: str, first: int, count: int, environment: dict[str, str]) -> list[str]:
    done = subprocess.run([program, "--digests", str(first), str(count)], check=True, text=True,
                          stdout=subprocess.PIPE, env=os.environ | environment)
    return [line for line in done.stdout.splitlines() if "--workload" in line]


def main(program: str, count: int) -> int:
    together = digests(program, 1, count, {})
    apart: list[str] = []
    for first in range(1, count + 1, PIECE):
        apart += digests(program, first, min(PIECE, count + 1 - first),
                         {"MALLOC_PERTURB_": str(first % 255 + 1), "MALLOC_TOP_PAD_": str(first << 12)})
    if len({line.split()[0] for line in together}) < count:
        print(f"{count} seeds do not give {count} different digests")
        return 1
    differences = [f"{one}, but then {other}" for one, other in zip(together, apart, strict=True)
                   if one != other]
    print("\n".join(differences) or f"{count} seeds replay exactly")
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], int(sys.argv[2])))
