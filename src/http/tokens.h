/* SPDX-License-Identifier: MIT */
/*
 * tokens.h - the token file, and what a token grants.
 *
 * A line is `TOKEN ro|rw [PREFIX [name=NAME]]`, blank, or a comment that begins with #. The token
 * TOKEN_ANONYMOUS stands for requests without one, as in Consul. No message quotes a
 * line, since any word of a mistyped line may be a token. token_text.h has the encodings.
 *
 * A lookup compares every byte of every token, so its time says nothing about their content or
 * length, or about which one matched.
 *
 * Any thread. There is one current set, under a lock; a lookup copies its grant out.
 */
#ifndef RAFTFS_HTTP_TOKENS_H
#define RAFTFS_HTTP_TOKENS_H

#include <stddef.h>

#include "formats/label.h"
#include "http/key.h"

#define TOKEN_ANONYMOUS "anonymous"

enum {
    TOKEN_BYTES = 256,
    TOKENS_MAX = 1000,
    TOKENS_WHY_BYTES = 160,
};

struct grant {
    unsigned generation; /* of the set that gave it */
    size_t line;         /* of the file */
    bool writes;
    char name[LABEL_BYTES + 1]; /* the label of its changes; or "" */
    char prefix[KEY_BYTES];     /* a key; "" for the whole tree */
};

struct tokens;

/* NULL, with the line's number and its fault in `why`, if any line is wrong. */
struct tokens *tokens_parse(const char *text, size_t bytes, char why[TOKENS_WHY_BYTES]);
void tokens_free(struct tokens *tokens);

size_t tokens_count(const struct tokens *tokens);

/*
 * Why the prefix of token k probably names another key than was meant, with the remedy; or NULL.
 * `mount` is the mount point's absolute path. The prefix keeps its meaning either way.
 */
const char *tokens_doubt(const struct tokens *tokens, size_t k, const char *mount, size_t *line);

/* The line of the first secret token that is shorter than that; 0 if there is none. */
size_t tokens_find_shorter(const struct tokens *tokens, size_t bytes);

/* Makes them the current set, which then owns them. */
void tokens_install(struct tokens *tokens);

/* Takes from the current set whatever `limit` does not grant, and adds nothing. */
void tokens_restrict(const struct tokens *limit);

/* After a failed reload, until the next set is installed: the file may have revoked a token. */
void tokens_mark_outdated(void);
bool tokens_are_outdated(void);

/* Whether no other set was installed since the lookup. */
bool tokens_is_current(const struct grant *grant);

/* False: the current set lacks this token. */
bool tokens_find(const char *token, size_t bytes, struct grant *grant);

#endif
