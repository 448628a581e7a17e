/* SPDX-License-Identifier: MIT */
/*
 * release.h - the releases that may run beside this one.
 *
 * A running cluster is upgraded from the previous release only, and can go back only to that one.
 * An older member, predecessor or successor is refused. Its level alone would not tell, since two
 * releases may share one. Stored data of any release opens (level.h).
 */
#ifndef RAFTFS_FORMATS_RELEASE_H
#define RAFTFS_FORMATS_RELEASE_H

#include <string.h>

#define RELEASE_PREVIOUS "0.9.0" /* its highest feature level is LEVEL_OLDEST */

/* `build` starts with a version, as in base/build.h. It is empty for the first release. */
static inline bool release_is_too_old(const char *build)
{
    return strverscmp(build, RELEASE_PREVIOUS) < 0;
}

#endif
