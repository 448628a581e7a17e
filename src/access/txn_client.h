/* SPDX-License-Identifier: MIT */
/*
 * txn_client.h - a program's side of .raft/txn: builds a transaction's text, runs it on a mount,
 * and parses the results. raftfsctl and raftfs-http share it.
 * docs/reference/transactions.md has the grammar.
 *
 *     struct txn_script script = {0};
 *     txn_if(&script, key, "revision %" PRIu64, revision);
 *     txn_line(&script, "put", key);
 *     txn_value(&script, data, bytes);
 *     int error = txn_run(mount_fd, &script, &reply);
 *
 * A transaction is durable when it returns, also in a buffered volume.
 *
 * It prints nothing and has no global state. Any thread; one at a time for each object.
 */
#ifndef RAFTFS_ACCESS_TXN_CLIENT_H
#define RAFTFS_ACCESS_TXN_CLIENT_H

#include <stdint.h>

#include "base/array.h"
#include "formats/txn_limits.h"

/* ---- The text ---- */

/* All zero: empty. A copy of the struct is a mark for txn_rewind(). */
struct txn_script {
    struct array text;
    unsigned lines;
    size_t bytes; /* as they count against TXN_TEXT_BYTES */
};

/* Starts a line, and returns its number. `path` is escaped; "" is the root, NULL none. */
unsigned txn_line(struct txn_script *script, const char *keyword, const char *path);

/* Adds the line `if PATH CONDITION`. The condition is not escaped. */
void txn_if(struct txn_script *script, const char *path, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Each appends to the line, after a space. */
void txn_words(struct txn_script *script, const char *format, ...) /* not escaped: no user's text */
    __attribute__((format(printf, 2, 3)));
void txn_name(struct txn_script *script, const char *name); /* a second path, or any other name */
void txn_value(struct txn_script *script, const void *data, size_t bytes); /* ends the line */

/* Adds the line `label LABEL`, unless that is "". It is valid (formats/label.h). */
void txn_label(struct txn_script *script, const char *label);

/* Whether it is within the limits of one transaction. */
bool txn_fits(const struct txn_script *script);

/* Drops what was added since `mark` was copied from the script. */
void txn_rewind(struct txn_script *script, const struct txn_script *mark);

void txn_script_free(struct txn_script *script);

/* ---- Running it ---- */

#define TXN_PATH ".raft/txn"

enum { TXN_WHY_BYTES = 1024 };

/* Must be all zero, or have been used before. */
struct txn_reply {
    uint64_t index;          /* of a success; 0: the results are lost */
    bool applied;            /* true with an error: only the results are lost */
    bool read_only;          /* the mount is, so -EROFS says nothing of the quorum */
    unsigned line;           /* of a failure; 0: none is to blame */
    char why[TXN_WHY_BYTES]; /* of a failure: "PATH: reason", escaped, on one line */
    struct array text;       /* as it was read, with a NUL after it */
    size_t cursor;
};

/*
 * Adds `commit` and runs it. `mount_fd` is the mount's root; O_PATH will do. 0 or a negative errno.
 * One that only reads also works on a read-only mount.
 */
int txn_run(int mount_fd, const struct txn_script *script, struct txn_reply *reply);

/* TXN_OUTCOME saves a round trip: a success then has neither results nor an index. */
enum txn_wanted { TXN_OUTCOME, TXN_RESULTS };

/* The same by another path to that file. */
int txn_run_at(int mount_fd, const char *path, const struct txn_script *script,
               enum txn_wanted wanted, struct txn_reply *reply);

/* The same for a complete text. -EINVAL if it has no `commit`. */
int txn_run_text(int mount_fd, const char *text, size_t bytes, struct txn_reply *reply);

/*
 * Waits until the mount has every completed change, with any -o consistency. A plain read may come
 * from the replica instead. 0 or a negative errno.
 */
int txn_barrier(int mount_fd);

/* The same, and for the buffered changes of the key's volume, on any node. */
int txn_barrier_at(int mount_fd, const char *key);

/* The revision that the `put` in that line has given its file. */
uint64_t txn_put_revision(const struct txn_reply *reply, unsigned line);

void txn_reply_free(struct txn_reply *reply);

/* ---- Results ---- */

enum txn_result_kind {
    TXN_ABSENT,
    TXN_ENTRY,  /* the other lines about its path follow it */
    TXN_VALUE,  /* revision, data */
    TXN_TARGET, /* data */
    TXN_XATTR,  /* name, data */
    TXN_DENIED, /* the caller may not read the entry's value, attributes or names */
};

/* Strings are unescaped, end with a NUL, and live as long as the reply's text. */
struct txn_result {
    enum txn_result_kind kind;
    const char *path;
    const char *name;
    const char *data;
    size_t bytes;
    uint64_t revision; /* 0: it is no regular file, or may not be read */

    /* TXN_ENTRY */
    uint32_t mode; /* with the type, as st_mode */
    uint32_t uid;
    uint32_t gid;
    uint32_t links;
    uint64_t size;
    uint64_t tag;
};

/* "file", "dir", "symlink" and so on, as an entry has it. */
const char *txn_type_name(uint32_t mode);

/* Takes the next line; reply->text is unescaped in place. False at the end. */
bool txn_next(struct txn_reply *reply, struct txn_result *result);

#endif
