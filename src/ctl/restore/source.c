/* SPDX-License-Identifier: MIT */
#include "ctl/restore/source.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "ctl/paths.h"
#include "ctl/status_file.h"
#include "formats/snapshot_files.h"

#define SNAPSHOTS ".raft/snapshots/"

/* Takes the argument's last name, if that looks like a snapshot's. */
static bool take_name(const char *argument, struct source *s)
{
    static const char form[] = "0000-00-00T00:00:00Z";
    size_t end = strlen(argument), bytes = strlen(form);
    while (end > 0 && argument[end - 1] == '/')
        end--;
    if (end < bytes || (end > bytes && argument[end - bytes - 1] != '/'))
        return false;
    const char *name = argument + end - bytes;
    for (size_t i = 0; i < bytes; i++)
        if (form[i] == '0' ? !isdigit((unsigned char)name[i]) : name[i] != form[i])
            return false;
    snprintf(s->snapshot, sizeof(s->snapshot), "%.*s", (int)bytes, name);
    return true;
}

/* 0 or an errno. */
static int hold(const struct ctl *ctl, struct source *s)
{
    char path[sizeof(SNAPSHOTS) + sizeof(s->snapshot)];
    snprintf(path, sizeof(path), SNAPSHOTS "%s", s->snapshot);
    s->held = ctl_open(ctl, path, O_RDONLY | O_DIRECTORY);
    return s->held < 0 ? errno : 0;
}

/* 0 or an errno. */
static int lock_file(struct source *s)
{
    s->locked = open(s->file, O_RDONLY | O_CLOEXEC);
    if (s->locked < 0)
        return errno;
    (void)flock(s->locked, LOCK_SH);
    return 0;
}

/* A snapshot is named after its file's modification time. 0 or an errno. */
static int find_file_in(const char *data_dir, const char *folder, const char *pattern,
                        struct source *s)
{
    char path[CTL_PATH_BYTES + 16], name[sizeof(s->snapshot)];
    struct stat st;
    struct tm utc;
    snprintf(path, sizeof(path), "%s/%s", data_dir, folder);
    DIR *dir = opendir(path);
    if (!dir)
        return errno;
    for (const struct dirent *e; !*s->file && (e = readdir(dir));)
        if (fnmatch(pattern, e->d_name, 0) == 0 && fstatat(dirfd(dir), e->d_name, &st, 0) == 0 &&
            gmtime_r(&st.st_mtime, &utc) && strftime(name, sizeof(name), "%FT%TZ", &utc) &&
            strcmp(name, s->snapshot) == 0)
            snprintf(s->file, sizeof(s->file), "%s/%s", path, e->d_name);
    closedir(dir);
    if (*s->file)
        (void)lock_file(s); /* the reader reports a failure */
    return *s->file ? 0 : ENOENT;
}

/* The second link comes first: it stays if newer snapshots displace this one. */
static int find_file(const struct ctl *ctl, struct source *s)
{
    char dir[CTL_PATH_BYTES];
    int error = ctl_find_snapshot_dir(ctl, dir);
    if (error)
        return ctl_refused(".raft/snapshot", "restore", error);
    if (strrchr(dir, '/'))
        *strrchr(dir, '/') = '\0';
    if (find_file_in(dir, "orphans", SNAPSHOT_LINK_PREFIX "*", s) == 0)
        return CTL_DONE;
    error = find_file_in(dir, "snapshots", "*.db", s);
    return error ? ctl_fail(CTL_FAILED,
                            "restore: the snapshot %s in %s: %s; run this on the node's machine, "
                            "as the user who runs the node",
                            s->snapshot, paths_shown(dir), strerror(error))
                 : CTL_DONE;
}

static int fail_to_hold(const struct ctl *ctl, const struct source *s, int error)
{
    if (error == ENOENT || error == ESTALE)
        return ctl_fail(CTL_FAILED,
                        "restore: this node has no snapshot %s; ls %s/" SNAPSHOTS
                        " lists those that it has",
                        s->snapshot, ctl->mount);
    return ctl_fail(CTL_FAILED, "restore: the snapshot %s: %s", s->snapshot, strerror(error));
}

/* A restart in place forgets the answer to a request, and shows the newest snapshot instead. */
static int fail_for_restart(void)
{
    return ctl_fail(CTL_FAILED, "restore: the node has restarted meanwhile; run this again");
}

static int take_temporary(const struct ctl *ctl, struct facts *facts, struct source *s)
{
    int status = ctl_take_restore_snapshot(ctl, facts);
    if (status != CTL_DONE)
        return status;
    snprintf(s->file, sizeof(s->file), "%s", facts_get(facts, "file"));
    s->is_temporary = fnmatch("*" SNAPSHOT_SUFFIX_DRY_RUN, s->file, 0) == 0;
    if (!s->is_temporary)
        return fail_for_restart();
    int error = lock_file(s);
    return error ? ctl_fail(CTL_FAILED,
                            "restore: %s: %s; run this on the node's machine, as the user who runs "
                            "the node",
                            paths_shown(s->file), strerror(error))
                 : CTL_DONE;
}

static int take_snapshot(const struct ctl *ctl, struct source *s)
{
    static struct facts facts;
    int error = ctl_barrier(ctl);
    if (error)
        return ctl_fail(error == -ETIMEDOUT ? CTL_NO_QUORUM : CTL_FAILED,
                        "restore: this node cannot tell what is current: %s; see raftfsctl status",
                        strerror(-error));
    error = status_file_load(ctl, ".status", &facts);
    if (error)
        return ctl_refused(".status", "restore", error);
    if (ctl->dry_run)
        return take_temporary(ctl, &facts, s);
    /* Another request's snapshot may replace it before it is held. */
    for (int attempts = 0; attempts == 0 || (attempts < 3 && (error == ENOENT || error == ESTALE));
         attempts++) {
        int status = ctl_take_restore_snapshot(ctl, &facts);
        if (status != CTL_DONE)
            return status;
        if (fnmatch("*" SNAPSHOT_SUFFIX_RESTORE, facts_get(&facts, "file"), 0))
            return fail_for_restart();
        error = take_name(facts_get(&facts, "time"), s) ? hold(ctl, s) : EPROTO;
    }
    return error ? fail_to_hold(ctl, s, error) : find_file(ctl, s);
}

/* Its path is as good as its name, unless that leads to another node's. */
static int open_snapshot(const struct ctl *ctl, const char *argument, struct source *s)
{
    struct stat named, held;
    int error = hold(ctl, s);
    if (error)
        return fail_to_hold(ctl, s, error);
    if (argument[strlen(s->snapshot)] && stat(argument, &named) == 0 &&
        fstat(s->held, &held) == 0 && (named.st_dev != held.st_dev || named.st_ino != held.st_ino))
        return ctl_fail(CTL_USAGE, "restore: %s is not a snapshot of the node at %s",
                        paths_shown(argument), ctl->mount);
    return find_file(ctl, s);
}

int source_open(const struct ctl *ctl, const char *argument, struct source *s)
{
    struct stat st;
    *s = (struct source){.held = -1, .locked = -1};
    if (strcmp(argument, SOURCE_NOW) == 0)
        return take_snapshot(ctl, s);
    int error = stat(argument, &st) < 0 ? errno : 0;
    if ((error || S_ISDIR(st.st_mode)) && take_name(argument, s))
        return open_snapshot(ctl, argument, s);
    if (!error && strstr(argument, SNAPSHOTS) && S_ISDIR(st.st_mode))
        return ctl_fail(CTL_FAILED,
                        "restore: %s: give only the snapshot's name as SOURCE, and the path in it "
                        "as PATH or with --from",
                        paths_shown(argument));
    if (error || S_ISDIR(st.st_mode))
        return ctl_fail(CTL_FAILED,
                        "restore: %s: %s; give a backup file, a name in %s/" SNAPSHOTS ", or now",
                        paths_shown(argument), strerror(error ? error : EISDIR), ctl->mount);
    snprintf(s->file, sizeof(s->file), "%s", argument);
    return CTL_DONE;
}

void source_close(struct source *s)
{
    if (s->is_temporary)
        unlink(s->file); /* or the node does, once it is unlocked */
    s->is_temporary = false;
    if (s->held >= 0)
        close(s->held);
    if (s->locked >= 0)
        close(s->locked);
    s->held = s->locked = -1;
}
