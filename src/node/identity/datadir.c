/* SPDX-License-Identifier: MIT */
#include "node/identity/datadir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/text.h"
#include "daemon/directory_lock.h"
#include "disk/file.h"
#include "store/store.h"

enum { FORMAT = 1, PATH_BYTES = DATADIR_PATH_BYTES, TEXT_BYTES = 1024 + DATADIR_PEERS_BYTES };

static const char *const state_names[] = {[DATADIR_FOUNDING] = "founding",
                                          [DATADIR_JOINING] = "joining",
                                          [DATADIR_MEMBER] = "member",
                                          [DATADIR_REMOVED] = "removed"};

/* What is one incarnation's, and of no use to another. */
static const char *const parts[] = {"log", "store.db", "store.db-wal", "store.db-shm",
                                    STORE_CORRUPT_MARKER};

/* boot has 16 digits for some centuries: see write_in_place(). */
static size_t put_text(const struct datadir *dir, char text[TEXT_BYTES])
{
    return (size_t)snprintf(text, TEXT_BYTES,
                            "raftfs %d\nname %s\naddress %s\ncluster %016" PRIx64
                            "\nincarnation %016" PRIx64 "\nstate %s\nboot %016" PRIu64 "\n%s%s%s",
                            FORMAT, dir->identity.name, dir->identity.address,
                            dir->identity.cluster, dir->identity.id, state_names[dir->state],
                            dir->boot, *dir->peers ? "peers " : "", dir->peers,
                            *dir->peers ? "\n" : "");
}

int datadir_save(const struct datadir *dir)
{
    char text[TEXT_BYTES];
    return file_replace(dir->path, "identity", text, put_text(dir, text));
}

_Static_assert(DATADIR_PEERS_BYTES == 8192, "parse() limits it");

static bool parse(struct datadir *dir, const char *text)
{
    char state[16] = "";
    int end = 0, peers_end = 0;
    if (sscanf(text,
               "raftfs 1\nname %63s\naddress %127s\ncluster %" SCNx64 "\nincarnation %" SCNx64
               "\nstate %15s\nboot %" SCNu64 "%n",
               dir->identity.name, dir->identity.address, &dir->identity.cluster, &dir->identity.id,
               state, &dir->boot, &end) != 6)
        return false;
    for (enum datadir_state s = DATADIR_FOUNDING; s <= DATADIR_REMOVED; s++)
        if (strcmp(state, state_names[s]) == 0)
            dir->state = s;
    if (dir->state == 0 || dir->identity.id == 0 || text[end++] != '\n')
        return false;
    if (sscanf(text + end, "peers %8191s%n", dir->peers, &peers_end) == 1)
        end += peers_end + 1;
    return text[end - 1] == '\n' && text[end] == '\0';
}

/* 0, -ENOENT if there is none, or another negative errno with `why`. */
static int load(struct datadir *dir, char why[DATADIR_WHY_BYTES])
{
    char path[PATH_BYTES], text[TEXT_BYTES] = "";
    file_join(dir->path, "identity", path);
    ssize_t bytes = file_load(path, text, sizeof(text) - 1);
    if (bytes == -ENOENT)
        return -ENOENT;
    int status = bytes < 0 ? (int)bytes : 0;
    unsigned format = 0;
    if (status < 0) {
        snprintf(why, DATADIR_WHY_BYTES, "%s cannot be read: %s", path, strerror(-status));
    } else if (sscanf(text, "raftfs %u\n", &format) == 1 && format > FORMAT) {
        snprintf(why, DATADIR_WHY_BYTES,
                 "%s has format %u, but this raftfs supports %d: use a newer raftfs", path, format,
                 FORMAT);
        status = -EPROTO;
    } else if (!parse(dir, text)) {
        snprintf(why, DATADIR_WHY_BYTES,
                 "%s is not a valid identity file: restore it, or choose an empty -data directory "
                 "and -join",
                 path);
        status = -EUCLEAN;
    }
    return status;
}

static int lock(struct datadir *dir, char why[DATADIR_WHY_BYTES])
{
    dir->lock_fd = directory_lock_open(dir->path, why, DATADIR_WHY_BYTES);
    if (dir->lock_fd < 0)
        return dir->lock_fd;
    int status = directory_lock_take(dir->lock_fd, dir->path);
    if (status == -ETIMEDOUT) {
        snprintf(why, DATADIR_WHY_BYTES,
                 "the data directory %s is in use by another raftfs, which is still shutting down: "
                 "read its log, check the disk, and try again",
                 dir->path);
        return -EBUSY;
    }
    if (status < 0) {
        snprintf(why, DATADIR_WHY_BYTES,
                 "the data directory %s is in use by another raftfs: stop that one, or give this "
                 "node a directory of its own with -data",
                 dir->path);
        return -EBUSY;
    }
    return 0;
}

uint64_t datadir_draw(void)
{
    uint64_t random;
    return getrandom(&random, sizeof(random), 0) == sizeof(random) ? random | 1 : 0;
}

static int make_identity(struct datadir *dir, const char *name, const char *address, bool joining)
{
    dir->state = joining ? DATADIR_JOINING : DATADIR_FOUNDING;
    dir->peers[0] = '\0';
    snprintf(dir->identity.name, sizeof(dir->identity.name), "%s", name);
    snprintf(dir->identity.address, sizeof(dir->identity.address), "%s", address);
    dir->identity.id = datadir_draw();
    dir->identity.cluster = joining ? 0 : datadir_draw();
    return dir->identity.id && (joining || dir->identity.cluster) ? 0 : -EIO;
}

/*
 * A count alone would repeat itself in a directory that was put back from a copy. The clock alone
 * may be set back.
 */
static uint64_t number_after(uint64_t last)
{
    uint64_t now_us = clock_real_ns() / 1000;
    return now_us > last ? now_us : last + 1;
}

/*
 * A full disk has no room for a file aside, but a start must be counted there too, so that removals
 * pass. Only digits differ then: the file keeps its length, and a crash leaves either number.
 */
static int write_in_place(const struct datadir *dir)
{
    char text[TEXT_BYTES], path[PATH_BYTES];
    struct stat st;
    size_t bytes = put_text(dir, text);
    file_join(dir->path, "identity", path);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int status = fstat(fd, &st) < 0 || (size_t)st.st_size != bytes ? -ENOSPC : 0;
    if (status == 0 && pwrite(fd, text, bytes, 0) != (ssize_t)bytes)
        status = -ENOSPC;
    if (status == 0)
        file_sync(fd, path);
    close(fd);
    return status;
}

int datadir_record_boot_id(struct datadir *dir)
{
    uint64_t last = dir->boot;
    dir->boot = dir->start;
    int status = datadir_save(dir);
    if (status == -ENOSPC || status == -EDQUOT)
        status = write_in_place(dir);
    if (status < 0)
        dir->boot = last;
    return status;
}

int datadir_save_or_explain(const struct datadir *dir, char why[DATADIR_WHY_BYTES])
{
    int status = datadir_save(dir);
    if (status < 0)
        snprintf(why, DATADIR_WHY_BYTES, "%s/identity cannot be written: %s", dir->path,
                 strerror(-status));
    return status;
}

/* Whether `name` may use what was loaded. */
static int check_owner(const struct datadir *dir, const char *name, char why[DATADIR_WHY_BYTES])
{
    if (strcmp(dir->identity.name, name) != 0) {
        snprintf(why, DATADIR_WHY_BYTES,
                 "the data directory %s belongs to node %s, not %s: start it with -id %s, or give "
                 "%s a directory of its own with -data",
                 dir->path, dir->identity.name, name, dir->identity.name, name);
        return -EEXIST;
    }
    if (dir->state == DATADIR_REMOVED) {
        snprintf(why, DATADIR_WHY_BYTES,
                 "node %s was removed from its cluster: to rejoin, start it with an empty -data "
                 "directory and -join (%s is kept as it is)",
                 name, dir->path);
        return -EIDRM;
    }
    if (dir->state == DATADIR_FOUNDING && dir->peers[0]) {
        snprintf(why, DATADIR_WHY_BYTES,
                 "at an earlier start, the cluster of %.127s had %s as a member: to rejoin it, "
                 "start this node with -join %.127s. To start a new cluster instead, empty %s",
                 dir->peers, name, dir->peers, dir->path);
        return -EEXIST;
    }
    return 0;
}

/* An empty directory is anybody's; one that has lost its identity must not be taken for empty. */
static int check_empty(const struct datadir *dir, char why[DATADIR_WHY_BYTES])
{
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        char path[PATH_BYTES];
        file_join(dir->path, parts[i], path);
        if (access(path, F_OK) < 0)
            continue;
        snprintf(why, DATADIR_WHY_BYTES,
                 "%s has a %s but no identity, so its node is unknown: restore the file named "
                 "identity, or choose an empty -data directory and -join",
                 dir->path, parts[i]);
        return -EUCLEAN;
    }
    return 0;
}

int datadir_open(struct datadir *dir, const char *path, const char *name, const char *address,
                 bool joining, char why[DATADIR_WHY_BYTES])
{
    *dir = (struct datadir){.path = memory_strdup(path), .lock_fd = -1};
    int status = lock(dir, why);
    if (status == 0)
        status = load(dir, why);
    if (status == -ENOENT && check_empty(dir, why) < 0)
        status = -EUCLEAN;
    if (status == 0 && dir->state == DATADIR_FOUNDING && joining)
        status = -ENOENT; /* it founded nothing yet, and was told not to */
    if (status == -ENOENT) {
        status = make_identity(dir, name, address, joining);
        dir->fresh = true;
    } else if (status == 0) {
        status = check_owner(dir, name, why);
    }
    dir->start = number_after(dir->boot);
    if (status == 0 && dir->fresh)
        status = datadir_save_or_explain(dir, why);
    if (status < 0)
        datadir_close(dir);
    return status;
}

int datadir_continue(struct datadir *dir, const char *path, const char *name, int lock_fd,
                     uint64_t boot, char why[DATADIR_WHY_BYTES])
{
    *dir = (struct datadir){.path = memory_strdup(path), .lock_fd = lock_fd, .start = boot};
    int status = load(dir, why);
    if (status == -ENOENT)
        snprintf(why, DATADIR_WHY_BYTES, "%s/identity is missing: restore the data directory",
                 path);
    if (status == 0)
        status = check_owner(dir, name, why);
    if (status < 0)
        datadir_close(dir);
    return status;
}

int datadir_open_existing(struct datadir *dir, const char *path, const char *name,
                          char why[DATADIR_WHY_BYTES])
{
    char identity[PATH_BYTES];
    *dir = (struct datadir){.path = memory_strdup(path), .lock_fd = -1};
    file_join(dir->path, "identity", identity);
    int status = access(identity, F_OK) < 0 ? -errno : 0;
    if (status < 0)
        snprintf(why, DATADIR_WHY_BYTES, "%s is not a raftfs data directory: %s", path,
                 strerror(-status));
    if (status == 0)
        status = lock(dir, why);
    if (status == 0)
        status = load(dir, why);
    if (status == 0)
        status = check_owner(dir, *name ? name : dir->identity.name, why);
    if (status < 0)
        datadir_close(dir);
    return status;
}

bool datadir_has_run(const char *path)
{
    char why[DATADIR_WHY_BYTES];
    struct datadir dir = {.path = memory_strdup(path), .lock_fd = -1};
    int status = load(&dir, why);
    bool has_run = status == 0 ? dir.boot != 0 : status != -ENOENT;
    datadir_close(&dir);
    return has_run;
}

bool datadir_owner(const char *path, char name[RAFT_NAME_BYTES])
{
    char why[DATADIR_WHY_BYTES];
    struct datadir dir = {.path = memory_strdup(path), .lock_fd = -1};
    bool owned = load(&dir, why) == 0 && dir.state != DATADIR_REMOVED;
    memcpy(name, dir.identity.name, sizeof(dir.identity.name));
    datadir_close(&dir);
    return owned;
}

int datadir_peers(const char *path, char peers[DATADIR_PEERS_BYTES], char why[DATADIR_WHY_BYTES])
{
    struct datadir dir = {.path = memory_strdup(path), .lock_fd = -1};
    const int status = load(&dir, why);
    memcpy(peers, dir.peers, sizeof(dir.peers));
    datadir_close(&dir);
    return status == -ENOENT ? 0 : status;
}

uint64_t datadir_cluster(const char *path)
{
    char why[DATADIR_WHY_BYTES];
    struct datadir dir = {.path = memory_strdup(path), .lock_fd = -1};
    uint64_t cluster = load(&dir, why) == 0 ? dir.identity.cluster : 0;
    datadir_close(&dir);
    return cluster;
}

/* But for our own lock, a keeper's socket, and what mkfs leaves. */
static int check_nothing_in(const struct datadir *dir, char why[DATADIR_WHY_BYTES])
{
    DIR *d = opendir(dir->path);
    int status = d ? 0 : -errno;
    for (struct dirent *e; status == 0 && (e = readdir(d));) {
        static const char *const ours[] = {".",          "..",         "lock", "keeper",
                                           "keeper.old", "lost+found", NULL};
        if (!text_is_one_of(e->d_name, ours))
            status = -ENOTEMPTY;
    }
    if (d)
        closedir(d);
    if (status < 0)
        snprintf(why, DATADIR_WHY_BYTES,
                 "%s cannot be used: %s. Choose an empty -data directory, or empty this one",
                 dir->path, strerror(-status));
    return status;
}

int datadir_open_empty(struct datadir *dir, const char *path, const char *name, const char *address,
                       char why[DATADIR_WHY_BYTES])
{
    *dir = (struct datadir){.path = memory_strdup(path), .lock_fd = -1};
    int status = lock(dir, why);
    if (status == 0)
        status = check_nothing_in(dir, why);
    if (status == 0)
        status = make_identity(dir, name, address, false);
    dir->state = DATADIR_MEMBER;
    if (status < 0)
        datadir_close(dir);
    return status;
}

void datadir_close(struct datadir *dir)
{
    if (dir->lock_fd >= 0)
        close(dir->lock_fd);
    memory_free(dir->path);
    *dir = (struct datadir){.lock_fd = -1};
}

static int remove_one(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)st, (void)type, (void)ftw;
    return remove(path);
}

static int remove_all(const struct datadir *dir, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        char path[PATH_BYTES];
        file_join(dir->path, names[i], path);
        if (access(path, F_OK) == 0 && nftw(path, remove_one, 8, FTW_DEPTH | FTW_PHYS) < 0)
            return -errno;
    }
    return 0;
}

int datadir_clear(const struct datadir *dir)
{
    int status = remove_all(dir, parts, sizeof(parts) / sizeof(parts[0]));
    return status < 0 ? status : file_sync_dir(dir->path);
}

int datadir_empty_again(const struct datadir *dir)
{
    static const char *const rest[] = {"identity",         "identity.new",
                                       "ballast",          "orphans",
                                       "store.db-journal", "store.db.restoring-journal"};
    int status = remove_all(dir, rest, sizeof(rest) / sizeof(rest[0]));
    return status < 0 ? status : datadir_clear(dir);
}

/* ---- Starting over ---- */

#define UNMADE "unmade"

enum { UNMADE_BYTES = 32 };

static size_t put_unmade(uint64_t incarnation, char text[UNMADE_BYTES])
{
    return (size_t)snprintf(text, UNMADE_BYTES, "%016" PRIx64 "\n", incarnation);
}

bool datadir_is_unmade(const struct datadir *dir)
{
    char path[PATH_BYTES], own[UNMADE_BYTES], found[UNMADE_BYTES] = "";
    if (dir->state != DATADIR_JOINING)
        return dir->state == DATADIR_FOUNDING;
    file_join(dir->path, UNMADE, path);
    put_unmade(dir->identity.id, own);
    return dir->identity.cluster == 0 ||
           (file_load(path, found, sizeof(found) - 1) > 0 && strcmp(found, own) == 0);
}

int datadir_note_made(const struct datadir *dir)
{
    char path[PATH_BYTES];
    file_join(dir->path, UNMADE, path);
    if (unlink(path) < 0)
        return errno == ENOENT ? 0 : -errno;
    return file_sync_dir(dir->path);
}

/* Makes DIR/LABEL-N of the first N that is free. */
static int make_aside(const struct datadir *dir, const char *label, char aside[PATH_BYTES])
{
    for (unsigned n = 1;; n++) {
        snprintf(aside, PATH_BYTES, "%s/%s-%u", dir->path, label, n);
        if (mkdir(aside, 0700) == 0)
            return 0;
        if (errno != EEXIST)
            return -errno;
    }
}

/* The highest first, so that an interruption leaves no gap in the numbers. */
int datadir_remove_asides(const struct datadir *dir, const char *label)
{
    char path[PATH_BYTES];
    unsigned n = 0;
    do
        snprintf(path, sizeof(path), "%s/%s-%u", dir->path, label, ++n);
    while (access(path, F_OK) == 0);
    while (--n > 0) {
        snprintf(path, sizeof(path), "%s/%s-%u", dir->path, label, n);
        if (nftw(path, remove_one, 8, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) < 0)
            return -errno;
    }
    return 0;
}

static int set_aside(const struct datadir *dir, const char *aside)
{
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        char from[PATH_BYTES], to[PATH_BYTES];
        file_join(dir->path, parts[i], from);
        snprintf(to, sizeof(to), "%s/%s", aside, parts[i]);
        if (rename(from, to) < 0 && errno != ENOENT)
            return -errno;
    }
    return 0;
}

/* By a link: the identity that is saved next is a file of its own. */
static int keep_identity(const struct datadir *dir, const char *aside)
{
    char from[PATH_BYTES], to[PATH_BYTES];
    file_join(dir->path, "identity", from);
    snprintf(to, sizeof(to), "%s/identity", aside);
    return link(from, to) < 0 ? -errno : file_sync_dir(aside);
}

int datadir_start_over(struct datadir *dir, uint64_t incarnation, uint64_t cluster,
                       const char *label, char aside[PATH_BYTES])
{
    char text[UNMADE_BYTES];
    int status = file_replace(dir->path, UNMADE, text, put_unmade(incarnation, text));
    if (status == 0)
        status = make_aside(dir, label, aside);
    if (status == 0)
        status = set_aside(dir, aside);
    if (status == 0)
        status = keep_identity(dir, aside);
    if (status == 0)
        status = file_sync_dir(dir->path);
    if (status < 0)
        return status;
    dir->identity.id = incarnation;
    dir->identity.cluster = cluster;
    dir->state = DATADIR_JOINING;
    dir->start = number_after(dir->start);
    return datadir_save(dir);
}
