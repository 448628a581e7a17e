/* SPDX-License-Identifier: MIT */
/* build.h - the version of this build. Linked into the programs, not the tests. */
#ifndef RAFTFS_BASE_BUILD_H
#define RAFTFS_BASE_BUILD_H

extern const char build_text[]; /* version and commit: "1.2.0 (9ea2cd1)" */

#endif
