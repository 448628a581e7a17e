/* SPDX-License-Identifier: MIT */
/*
 * precompiled.h - the system's headers, which take up to a quarter of a file's compilation.
 *
 * The runs' builds put it before each file of the large targets (-Dprecompiled=true). No file may
 * rely on that: the packages are built without it, and the linters read each file without it.
 */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#if __has_include(<sqlite3.h>)
#include <sqlite3.h>
#endif

/* Only for the targets that use FUSE. Others have their own uses for names of the socket API. */
#if __has_include(<fuse_lowlevel.h>) && defined(FUSE_USE_VERSION)
#include <fuse_lowlevel.h>
#include <uv.h>
#endif
