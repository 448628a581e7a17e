#!/bin/sh
# SPDX-License-Identifier: MIT
# compiler.sh - prints the C compiler to build with: $CC, or else the first here that meson.build accepts.
#
# Debian 12 and 13 have no package of GCC 16, so the scripts that find no compiler install clang-19.
set -eu

[ -z "${CC:-}" ] || { echo "$CC" && exit; }
for compiler in cc gcc-16 clang-19 clang; do
    if printf '#if __GNUC__ < 16 && __clang_major__ < 19\n#error\n#endif\n' | $compiler -E - >/dev/null 2>&1; then
        command -v $compiler
        exit
    fi
done
echo "raftfs needs GCC 16 or clang 19, or later. Install one (on Debian: apt-get install clang-19), or set CC." >&2
exit 1
