# SPDX-License-Identifier: MIT
"""deny_syscall.py NAME ERRNO PROGRAM... - runs a program in which one system call fails.

It installs a seccomp filter, as systemd and container runtimes do.
"""
import ctypes
import errno
import os
import struct
import sys

import syscall_abi

LOAD_NUMBER, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
FAIL, ALLOW = 0x50000, 0x7fff0000
PR_SET_SECCOMP, SECCOMP_MODE_FILTER = 22, 2


def deny(name, error):
    code = [(LOAD_NUMBER, 0, 0, 0), (JUMP_IF_EQUAL, 0, 1, syscall_abi.number(name)),
            (RETURN, 0, 0, FAIL | error), (RETURN, 0, 0, ALLOW)]
    instructions = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *i) for i in code))
    program = struct.pack("HP", len(code), ctypes.addressof(instructions))
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program, 0, 0):
        raise OSError(ctypes.get_errno(), "seccomp")


if __name__ == "__main__":
    deny(sys.argv[1], getattr(errno, sys.argv[2]))
    os.execv(sys.argv[3], sys.argv[3:])
