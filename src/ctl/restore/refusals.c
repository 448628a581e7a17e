/* SPDX-License-Identifier: MIT */
#include "ctl/restore/refusals.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "ctl/cluster/locks.h"
#include "ctl/keys/keys.h"
#include "ctl/paths.h"
#include "formats/snapshot_files.h"

#define UNCHANGED "; nothing was changed"

/* ---- The backup ---- */

int refuse_backup_in_path(const struct ctl *ctl, const char *file, const char *path)
{
    char *real = realpath(file, NULL);
    char *key = real ? key_path_at(ctl->mount, real) : NULL;
    bool is_inside = key && (strcmp(key, path) == 0 || paths_is_below(key, path));
    free(real);
    memory_free(key);
    return is_inside ? ctl_fail(CTL_FAILED,
                                "restore: %s is itself in the path to restore: copy it elsewhere "
                                "first" UNCHANGED,
                                paths_shown(file))
                     : CTL_DONE;
}

/* ---- Locks ---- */

struct lock_search {
    const char *path;
    const struct deploy *plan;
};

static int check_lock(void *ctx, const struct listed_lock *lock)
{
    const struct lock_search *s = ctx;
    bool is_there =
        lock->key && (strcmp(lock->key, s->path) == 0 || paths_is_below(lock->key, s->path));
    if (!is_there && !(s->plan && deploy_has_met_link(s->plan, lock->ino)))
        return CTL_DONE;
    return ctl_fail(CTL_FAILED,
                    "restore: %s is locked: stop the programs that raftfsctl locks shows, or add "
                    "--force" UNCHANGED,
                    lock->key ? paths_shown(lock->key) : "a file there");
}

int refuse_lock(const struct ctl *ctl, const char *path, const struct deploy *plan)
{
    return ctl->force ? CTL_DONE : locks_visit(ctl, check_lock, &(struct lock_search){path, plan});
}

/* ---- Journals ---- */

static const char *const journal_suffixes[] = {EXPORT_JOURNAL_SUFFIXES, NULL};

static int fail_for_journal(const char *journal, const char *remedy)
{
    return ctl_fail(CTL_FAILED,
                    "restore: %s would stay beside the restored file, which corrupts a database: "
                    "remove it, or %s" UNCHANGED,
                    paths_shown(journal), remedy);
}

static bool is_file(const struct deploy_entry *entry)
{
    return entry && S_ISREG(entry->mode);
}

/* `key` is below `path`. */
static bool is_journal(const struct backup_reader *reader, const char *path, const char *other,
                       const char *key)
{
    const char *rest = key + strlen(path) + (*path != '\0'), *dash = strrchr(rest, '-');
    struct array database = {0};
    if (!dash || !text_is_one_of(dash, journal_suffixes))
        return false;
    text_append(&database, "%s%s%.*s", other, *other ? "/" : "", (int)(dash - rest), rest);
    bool is = is_file(backup_reader_find(reader, database.data));
    array_free(&database);
    return is;
}

/* Of a restore of one file. */
static int check_siblings(int mount_fd, const char *path)
{
    struct array journal = {0};
    struct stat st;
    int status = CTL_DONE;
    for (const char *const *suffix = journal_suffixes; *suffix && status == CTL_DONE; suffix++) {
        journal.bytes = 0;
        text_append(&journal, "%s%s", path, *suffix);
        int error = fstatat(mount_fd, journal.data, &st, AT_SYMLINK_NOFOLLOW) < 0 ? errno : 0;
        if (error == 0)
            status = fail_for_journal(journal.data, "restore the whole directory");
        else if (error != ENOENT && error != ENAMETOOLONG)
            status = ctl_fail(keys_exit_status(-error, false), "restore: %s: %s" UNCHANGED,
                              paths_shown(journal.data), strerror(error));
    }
    array_free(&journal);
    return status;
}

int refuse_journal(const struct ctl *ctl, const struct backup_reader *reader, const char *path,
                   const char *other, const struct deploy *plan)
{
    if (ctl->force)
        return CTL_DONE;
    if (reader->journal)
        return ctl_fail(CTL_FAILED,
                        "restore: the source has %s, without which a database is incomplete or "
                        "corrupt: restore the whole directory" UNCHANGED,
                        paths_shown(reader->journal));
    if (is_file(backup_reader_find(reader, other)))
        return check_siblings(plan->mount_fd, path);
    for (size_t i = 0; i < plan->extra_count; i++)
        if (paths_is_below(plan->extras[i], path) &&
            is_journal(reader, path, other, plan->extras[i]))
            return fail_for_journal(plan->extras[i], "let the restore remove all later files");
    return CTL_DONE;
}
