/* SPDX-License-Identifier: MIT */
/*
 * findings.h - what the search of each process for lost descriptors has found.
 *
 * A search costs what the process has open and mapped, and every change has to know its result
 * (fence.h). So each process is searched once after a loss. lost_descriptors.c says when a finding
 * still holds. The least recently used ones make way for new ones.
 *
 * Any thread. The table is the process's, because an inquiry may outlive its mount.
 */
#ifndef RAFTFS_FUSE_LOCK_FINDINGS_H
#define RAFTFS_FUSE_LOCK_FINDINGS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/array.h"

enum { EVIDENCE_MAPPING = -1 };

/* A lost descriptor of the process. */
struct evidence {
    uint64_t ino;
    int number; /* or EVIDENCE_MAPPING */
};

struct finding_key {
    uint64_t loss; /* struct fence's */
    pid_t process;
    uint64_t started_us;
    uint64_t ends; /* a hash of its DESCRIPTORS_ENDS that are of files with lost locks */
};

/* Appends the process's `struct evidence` to the array. False if there is no such finding. */
bool findings_get(const struct finding_key *key, struct array *evidence);

/* Replaces the finding of that process. */
void findings_put(const struct finding_key *key, const struct array *evidence);

#endif
