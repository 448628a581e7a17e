/* SPDX-License-Identifier: MIT */
/*
 * history.h - reads .raft/history (see raftfs-files(7)), for the commands of this folder.
 *
 * Functions that return an int return an exit status, and have reported a failure.
 */
#ifndef RAFTFS_CTL_HISTORY_H
#define RAFTFS_CTL_HISTORY_H

#include <stdint.h>

#include "base/array.h"
#include "ctl/ctl.h"
#include "ctl/deploy/deploy.h"
#include "ctl/deploy/unkept.h"

/* The history of one path. */
struct history_path {
    const struct ctl *ctl;
    const char *command;
    char path[CTL_PATH_BYTES]; /* from the root: "/a/b", or "" */
    int fd;                    /* .raft/history */
    bool wants_contents;       /* past_read_content() will follow: small ones are read in bulk */
};

/* `argument` is the user's; NULL is the root. */
int history_open(struct history_path *h, const struct ctl *ctl, const char *argument);
void history_close(struct history_path *h);

/* Opens @NAME of the path; -1 with errno. */
int history_open_file(const struct history_path *h, const char *name, int flags);

/* Says that the path's target is not meant, if it is a symbolic link. */
void history_note_link(const struct history_path *h);

/*
 * Whether the path is a pattern or leads through a symbolic link, and the log has no change under
 * that very name. Neither is resolved.
 */
bool history_is_indirect(const struct history_path *h);

/* Says that no change of the path is recorded, and the likely cause. */
int history_report_unrecorded(const struct history_path *h, int status);

/* ---- The log ---- */

/* The fields of a line, as it has them: "-" where one is not known, and paths escaped. */
struct history_line {
    uint64_t index;
    uint64_t count;
    char *time;
    char *node;
    char *user;
    char *label; /* of its transaction; or NULL */
    char *kind;
    char *size;
    char *path;
    char *other; /* or NULL */
};

/* Calls `each` for the lines, newest first, until it returns false. It expects `lines` of them. */
int history_read_log(const struct history_path *h, uint64_t lines,
                     bool (*each)(void *ctx, struct history_line *line), void *ctx);

/* The last nanosecond of its time, which is truncated to milliseconds; 0 if it has none. */
uint64_t history_line_time_ns(const struct history_line *line);

/* Whether the line stands for changes that the history lacks: unrecorded, evicted or erased. */
bool history_line_is_lack(const struct history_line *line);

/* Whether its log can be read, and has no change. It prints nothing. */
bool history_is_unrecorded(const struct history_path *h);

/* The last index that is known not to be after that time. */
int history_index_at(const struct history_path *h, uint64_t time_ns, uint64_t *index);

/* Unescapes a path in place, and removes its trailing slash. */
char *history_decode_path(char *field);

/* ---- An earlier state ---- */

/* As the last name of a PAST_MISSING entry: any name may have been in that directory. */
#define PAST_ANY_NAME "*"

enum past_kind { PAST_ABSENT, PAST_PRESENT, PAST_MISSING };

struct past_entry {
    enum past_kind kind;
    const char *path;    /* as history_path.path */
    const char *missing; /* why it is */
    const char *content; /* the line's field */
    struct deploy_entry version;
    const char *moved_to, *moved_from; /* moves.h: the other end; else NULL */
    bool is_recorded;                  /* view.h: it is from the history */
    uint64_t revision;                 /* view.h: of the file that has the path now */
};

struct past {
    uint64_t index;
    uint64_t through;   /* it reflects the changes up to here */
    uint64_t gap_first; /* 0: there is no gap. Otherwise other paths may have differed too */
    uint64_t gap_last;
    struct past_entry *entries; /* parents first. The first is that of the path itself */
    size_t count;
    struct array owned; /* blocks */
};

/* As of --to, or else its last version that differs from the present one. */
int past_read(const struct history_path *h, struct past *past);
int past_read_when(const struct history_path *h, const char *flag, const char *when,
                   struct past *past);
int past_read_previous(const struct history_path *h, struct past *past);
int past_read_at(const struct history_path *h, uint64_t index, struct past *past);

/* Fills in version.data or version.source, or makes the entry PAST_MISSING. */
int past_read_content(const struct history_path *h, struct past *past, struct past_entry *entry);

/* Says that the history has a gap. `advice` follows, and may be "". */
int past_report_gap(const struct history_path *h, const struct past *past, int status,
                    const char *advice);

void *past_own(struct past *past, void *block);
void past_free(struct past *past);

/* Frees what it has got since owned.bytes was `mark`. */
void past_free_since(struct past *past, size_t mark);

#endif
