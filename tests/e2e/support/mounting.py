# SPDX-License-Identifier: MIT
"""mounting.py - whether tests can mount here, and what to do if not. The runner uses it too."""
import os
import re

CAP_SYS_ADMIN = 21
ADVICE = ("Run the tests as root, after `modprobe fuse`. A container needs --privileged --init, "
          "and a /tmp that is not an overlay (--volume /tmp).")


def obstacle():
    """Why mounts cannot be tried here, or None."""
    if os.geteuid() != 0:
        return "not root"
    try:
        os.close(os.open("/dev/fuse", os.O_RDWR))
    except FileNotFoundError:
        return "no /dev/fuse"
    except OSError as e:
        return f"/dev/fuse: {e.strerror}"
    with open("/proc/self/status") as status:
        capabilities = int(re.search(r"^CapEff:\s*(\w+)", status.read(), re.M)[1], 16)
    return None if capabilities >> CAP_SYS_ADMIN & 1 else "no CAP_SYS_ADMIN"
