/* SPDX-License-Identifier: MIT */
/*
 * search_cache.h - what the search of each process for lost descriptors has found.
 *
 * A search costs what the process has open and mapped, and every change has to know its result
 * (fence.h). So each process is searched once after a loss. lost_descriptors.c says when a finding
 * still holds. The least recently used ones make way for new ones.
 *
 * A process may receive a lost descriptor at any time. So a finding expires after a second if its
 * key is *partial*, and covers only some of the descriptors.
 *
 * A process is a *holder* if its first search has found a lost descriptor, until one finds none.
 *
 * Any thread. The table is the process's, because an inquiry may outlive its mount.
 */
#ifndef RAFTFS_FUSE_FENCE_SEARCH_CACHE_H
#define RAFTFS_FUSE_FENCE_SEARCH_CACHE_H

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
    uint64_t loss;   /* struct fence's */
    uint64_t closes; /* likewise */
    pid_t process;
    uint64_t started_us;
    uint64_t asked_us; /* clock_boot_us() before the search; not compared */
    uint64_t files;    /* a hash of its descriptors and sound handles, of files with lost locks */
    bool is_partial;
    bool skips_mappings; /* a process has a finding of each kind */
};

/* Appends the process's `struct evidence` to the array. False if there is no such finding. */
bool search_cache_get(const struct finding_key *key, struct array *evidence);

/*
 * For a key that lacks `files`: the clock_boot_us() of a partial finding without evidence that has
 * not expired; or 0.
 */
uint64_t search_cache_cleared_us(const struct finding_key *key);

/* It has closed a lost descriptor, which may leave a mapping. This also voids a running search. */
void search_cache_note_close(pid_t process);

/* Replaces the finding of that process. */
void search_cache_put(const struct finding_key *key, const struct array *evidence);

enum finding_state { FINDING_NONE, FINDING_HOLDER, FINDING_NO_HOLDER };

enum finding_state search_cache_state(uint64_t loss, pid_t process);

/* A search has found a lost descriptor, whether or not it is kept as a finding. */
void search_cache_note_evidence(uint64_t loss, pid_t process);

#endif
