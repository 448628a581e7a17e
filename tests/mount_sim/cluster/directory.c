/* SPDX-License-Identifier: MIT */
#include "cluster/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "cluster/host.h"
#include "schedule/outcome.h"

enum { MOST_KEPT = 64, OPEN_DIRECTORIES = 8, PATH_BYTES = 2 * HOST_PATH_BYTES };

/* A file or a directory. Each has the time 0, so any change shows. */
static struct kept {
    char *path;
    char *spare_link; /* NULL: it is a directory */
    int fd;
    void *data;
    size_t bytes;
    ino_t inode;
} kept[MOST_KEPT];
static int kept_count;

static void require(bool has_worked, const char *path)
{
    if (!has_worked)
        fail("simulator: %s cannot be kept: %s", path, strerror(errno));
}

static void clear_time(const struct kept *k)
{
    require(futimens(k->fd, (const struct timespec[2]){{0}}) == 0, k->path);
}

/* ---- Keeping ---- */

static int note_entry(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)at;
    if (kind != FTW_F && kind != FTW_D)
        return 0;
    require(kept_count < MOST_KEPT, path);
    kept[kept_count++] = (struct kept){.path = memory_strdup(path),
                                       .fd = open(path, kind == FTW_F ? O_RDWR : O_RDONLY),
                                       .bytes = kind == FTW_F ? (size_t)st->st_size : SIZE_MAX,
                                       .inode = st->st_ino};
    return 0;
}

/* Its copy is in shared memory, which fork(2) need not go through. */
static void keep_file(struct kept *k, const char *dir)
{
    char spare[PATH_BYTES];
    snprintf(spare, sizeof(spare), "%s/kept-%d", dir, (int)(k - kept));
    k->spare_link = memory_strdup(spare);
    k->data = mmap(NULL, k->bytes + 1, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    require(k->data != MAP_FAILED && pread(k->fd, k->data, k->bytes, 0) == (ssize_t)k->bytes &&
                link(k->path, spare) == 0,
            k->path);
}

void directory_keep(const char *dir)
{
    require(nftw(dir, note_entry, OPEN_DIRECTORIES, FTW_PHYS) == 0, dir);
    for (struct kept *k = kept; k < kept + kept_count; k++)
        if (k->bytes != SIZE_MAX)
            keep_file(k, dir);
    for (const struct kept *k = kept; k < kept + kept_count; k++)
        clear_time(k);
}

/* ---- Putting back ---- */

static bool has_changed(const struct kept *k)
{
    struct stat st;
    require(fstat(k->fd, &st) == 0, k->path);
    return st.st_mtim.tv_sec != 0;
}

static int remove_if_new(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)kind;
    (void)at;
    for (const struct kept *k = kept; k < kept + kept_count; k++) {
        const bool has_name =
            strcmp(path, k->path) == 0 || (k->spare_link && strcmp(path, k->spare_link) == 0);
        if (has_name && st->st_ino == k->inode)
            return 0;
    }
    return remove(path);
}

static void put_names_back(void)
{
    require(nftw(kept->path, remove_if_new, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS) == 0,
            kept->path);
    for (const struct kept *k = kept; k < kept + kept_count; k++)
        if (k->spare_link)
            require(link(k->spare_link, k->path) == 0 || errno == EEXIST, k->path);
    for (const struct kept *k = kept; k < kept + kept_count; k++)
        if (!k->spare_link)
            clear_time(k);
}

void directory_put_back(void)
{
    bool names_have_changed = false;
    for (const struct kept *k = kept; k < kept + kept_count; k++) {
        if (!has_changed(k))
            continue;
        names_have_changed |= !k->spare_link;
        if (!k->spare_link)
            continue;
        require(ftruncate(k->fd, (off_t)k->bytes) == 0 &&
                    pwrite(k->fd, k->data, k->bytes, 0) == (ssize_t)k->bytes,
                k->path);
        clear_time(k);
    }
    if (names_have_changed)
        put_names_back();
}
