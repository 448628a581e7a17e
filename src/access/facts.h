/* SPDX-License-Identifier: MIT */
/* facts.h - parses .status into keys and values, and its member lines into members. */
#ifndef RAFTFS_ACCESS_FACTS_H
#define RAFTFS_ACCESS_FACTS_H

#include <stdint.h>

enum { FACTS_BYTES = 64 * 1024, FACTS_MAX = 320 };

struct fact {
    const char *key;
    const char *value;
};

struct facts {
    int count;
    struct fact all[FACTS_MAX];
    char text[FACTS_BYTES];
};

struct facts_member {
    const char *name;
    const char *line;    /* the value of member.NAME */
    const char *replica; /* the value of replica.NAME, or "" */
    char address[160];
    const char *version;   /* NULL: unknown */
    char key_ids[16 * 17]; /* "ID,ID" in the order of its key file, "none", or "" if unknown */
    bool voter;
    bool standby; /* a nonvoter that waits for a vote */
    bool up;
    uint64_t match;       /* its last replicated entry; 0: unknown to this node */
    int64_t lag;          /* -1: unknown to this node */
    int64_t contact_ms;   /* since its last message; -1: never */
    uint64_t tree_index;  /* the index at which its tree has `fingerprint`; 0: unknown */
    char fingerprint[32]; /* as text, like in .status */
    char agrees[16];      /* "yes", "no" or "unknown": with this node at that index */
    char scrub[16];       /* a result, a progress such as "42%", or "" if it is not known */
    char clock[16];       /* "ok", "ahead", "behind", or "unknown" */
    int64_t clock_offset_ms;
};

/* Rereads an open .status. False with errno. */
bool facts_read(int fd, struct facts *facts);

/* A line's value, or "". */
const char *facts_get(const struct facts *facts, const char *key);

/* N of the word KEY=N in such a value, or in another line of such words; 0 if there is none. */
int64_t facts_number(const char *line, const char *key);

/* Whether the node has a quorum and knows the leader. */
bool facts_has_quorum(const struct facts *facts);

bool facts_is_client(const struct facts *facts);

/* Member k; false: there are no more. */
bool facts_member(const struct facts *facts, int k, struct facts_member *out);

#endif
