/* SPDX-License-Identifier: MIT */
#include "store/snapshot/export.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/text.h"
#include "formats/snapshot_files.h"
#include "store/snapshot/install.h"
#include "store/snapshot/snapshot.h"
#include "store/store_state.h"
#include "store/tables/progress.h"
#include "store/volumes.h"

enum { BLOCK_BYTES = 512, REQUEST_BYTES = 80 };

struct name_to_print {
    char *path; /* without a leading slash */
    struct store_attr attr;
};

struct export
{
    struct store *store;
    int fd;
    struct stat opened;
    struct snapshot found;
    struct array word;    /* scratch */
    struct array pending; /* a stack of name_to_print */
    const char *dir;      /* that is being listed */
    int listing_error;
    char piece[EXPORT_READ_BYTES];
};

/* ---- The file ---- */

static bool is_as_opened(const struct export *e, const struct stat *st)
{
    return st->st_dev == e->opened.st_dev && st->st_ino == e->opened.st_ino &&
           st->st_size == e->opened.st_size && st->st_mtim.tv_sec == e->opened.st_mtim.tv_sec &&
           st->st_mtim.tv_nsec == e->opened.st_mtim.tv_nsec;
}

/* The pages of another backup that is copied over it would pass their checksums. */
static int check_unchanged(const struct export *e)
{
    struct stat st;
    return fstat(e->fd, &st) < 0 ? -errno : is_as_opened(e, &st) ? 0 : -ETXTBSY;
}

/* The store of a snapshot has level 0, at which queries find no volumes. */
static int load_level(struct store *store)
{
    int error;
    struct sql *sql = readers_take(store->readers, &error);
    if (!sql)
        return error;
    sql_begin(sql, false);
    store->level = progress_load_level(sql);
    error = sql_end(sql);
    readers_give(store->readers, sql);
    return error;
}

static int open_checked(struct export *e, const char *file, char why[STORE_WHY_BYTES])
{
    struct stat st;
    e->fd = open(file, O_PATH | O_CLOEXEC);
    if (e->fd < 0 || fstat(e->fd, &e->opened) < 0 || access(file, R_OK) < 0)
        return -errno;
    int status = store_check_snapshot(file, &e->found, why);
    if (status == 0)
        status = store_open_snapshot(file, &e->store);
    if (status == 0 && stat(file, &st) == 0 && !is_as_opened(e, &st))
        status = -ETXTBSY;
    return status ? status : load_level(e->store);
}

/* ---- The listing ---- */

static void print_word(struct export *e, const char *before, const void *data, size_t bytes)
{
    e->word.bytes = 0;
    array_append(&e->word, before, strlen(before));
    escape_append(&e->word, data, bytes);
    fwrite(e->word.data, 1, e->word.bytes, stdout);
}

static void print_volume(void *ctx, const struct store_volume *volume, const char *path)
{
    print_word(ctx, "\nvolume /", path, strlen(path));
    printf(" quota=%" PRIu64 " max_files=%" PRIu64 " symlinks=%s%s%s", volume->quota_bytes,
           volume->quota_files, volume->any_symlinks ? "any" : "inside",
           volume->is_cached ? " cached=yes" : "", volume->is_buffered ? " buffered=yes" : "");
}

static void print_origin(const struct snapshot *found)
{
    char time[SNAPSHOT_TIME_BYTES];
    snapshot_change_time(found, time);
    if (found->cluster)
        printf("\nbackup %016" PRIx64, found->cluster);
    else
        fputs("\nbackup -", stdout);
    printf(" %s", time[0] ? time : "-");
}

static int print_xattrs(struct export *e, uint64_t ino)
{
    struct buf *names = NULL, *value = NULL;
    int status = store_listxattr(e->store, ino, true, &names);
    for (size_t at = 0; status == 0 && at < names->bytes;) {
        const char *name = (const char *)names->data + at;
        at += strlen(name) + 1;
        status = store_getxattr(e->store, ino, name, &value);
        if (status == 0) {
            print_word(e, "\nxattr ", name, strlen(name));
            print_word(e, " ", value->data, value->bytes);
        }
        buf_drop(&value);
    }
    buf_unref(names);
    return status;
}

static int read_piece(struct export *e, uint64_t ino, uint64_t offset, size_t bytes)
{
    struct store_attr attr;
    size_t got;
    int status = store_read(e->store, ino, offset, bytes, e->piece, &got, &attr);
    return status == 0 && got != bytes ? -EINVAL : status;
}

static int print_data(struct export *e, const struct store_attr *attr)
{
    struct buf *target = NULL;
    int status = 0;
    if (S_ISLNK(attr->mode)) {
        status = store_readlink(e->store, attr->ino, &target);
        if (status == 0)
            print_word(e, "\ndata ", target->data, target->bytes);
        buf_unref(target);
    } else if (S_ISREG(attr->mode) && attr->size_bytes <= EXPORT_INLINE_BYTES) {
        status = read_piece(e, attr->ino, 0, attr->size_bytes);
        if (status == 0)
            print_word(e, "\ndata ", e->piece, attr->size_bytes);
    }
    return status;
}

static int print_entry(struct export *e, const char *path, size_t path_bytes,
                       const struct store_attr *a)
{
    print_word(e, "\nentry /", path, path_bytes);
    printf(" %" PRIu64 " %u %u %u %u %u %" PRIu64 " %" PRIu64 " %" PRId64, a->ino, a->mode, a->uid,
           a->gid, a->nlink, a->rdev, a->size_bytes, a->blocks * BLOCK_BYTES, a->mtime_ns);
    int status = a->has_xattrs ? print_xattrs(e, a->ino) : 0;
    return status ? status : print_data(e, a);
}

/* Any writer of the file can make its checksums, and a name such as ".." leads elsewhere. */
static bool is_valid_name(const char *name, size_t bytes)
{
    return bytes > 0 && !memchr(name, '/', bytes) && !memchr(name, '\0', bytes) &&
           (bytes > 2 || memcmp(name, "..", bytes) != 0);
}

static bool add_pending(void *ctx, const char *name, size_t name_bytes, uint64_t cookie,
                        const struct store_attr *attr)
{
    struct export *e = ctx;
    struct array path = {0};
    (void)cookie;
    text_append(&path, "%s%s%.*s", e->dir, *e->dir ? "/" : "", (int)name_bytes, name);
    if (!is_valid_name(name, name_bytes))
        e->listing_error = -EUCLEAN;
    const struct name_to_print next = {memory_strdup(path.data), *attr};
    array_append(&e->pending, &next, sizeof(next));
    array_free(&path);
    return e->listing_error == 0;
}

/* It ends at a depth that fits under no path, which raftfsctl then refuses by its name. */
static int print_tree(struct export *e, const char *path, const struct store_attr *attr)
{
    struct name_to_print next = {memory_strdup(path), *attr};
    int status = 0;
    array_append(&e->pending, &next, sizeof(next));
    while (e->pending.bytes) {
        e->pending.bytes -= sizeof(next);
        memcpy(&next, e->pending.data + e->pending.bytes, sizeof(next));
        e->dir = next.path;
        if (status == 0)
            status = print_entry(e, next.path, strlen(next.path), &next.attr);
        if (status == 0 && S_ISDIR(next.attr.mode) && strlen(next.path) - strlen(path) < PATH_MAX)
            status = store_readdir(e->store, next.attr.ino, 0, add_pending, e);
        status = status ? status : e->listing_error;
        memory_free(next.path);
    }
    return status;
}

/* One that is empty, or starts with zeros as journal_mode=persist leaves it, is out of use. */
static int print_journal(struct export *e, uint64_t dir, const char *path, const char *suffix)
{
    struct array journal = {0};
    struct store_attr attr;
    text_append(&journal, "%s%s", path, suffix);
    const char *name = basename(journal.data);
    int status =
        strlen(name) > NAME_MAX ? -ENOENT : store_lookup(e->store, dir, name, strlen(name), &attr);
    if (status == 0 && S_ISREG(attr.mode) && attr.size_bytes > 0) {
        status = read_piece(e, attr.ino, 0, 1);
        if (status == 0 && e->piece[0])
            print_word(e, "\njournal /", journal.data, journal.bytes);
    }
    array_free(&journal);
    return status == -ENOENT ? 0 : status;
}

static int print_file(struct export *e, uint64_t dir, const char *path,
                      const struct store_attr *attr)
{
    static const char *const suffixes[] = {EXPORT_JOURNAL_SUFFIXES, NULL};
    int status = print_entry(e, path, strlen(path), attr);
    for (const char *const *suffix = suffixes; status == 0 && *suffix; suffix++)
        status = print_journal(e, dir, path, *suffix);
    return status;
}

/* `path` is normalized. If it does not exist, the last entry is the nearest that does. */
static int print_path(struct export *e, const char *path)
{
    struct store_attr attr;
    uint64_t dir = STORE_ROOT_INO;
    int status = store_getattr(e->store, dir, &attr);
    for (size_t done = 0; status == 0 && path[done];) {
        const char *name = path + done + (done > 0);
        size_t bytes = strcspn(name, "/");
        status = print_entry(e, path, done, &attr);
        if (status || !S_ISDIR(attr.mode))
            return status;
        dir = attr.ino;
        status =
            is_valid_name(name, bytes) ? store_lookup(e->store, dir, name, bytes, &attr) : -EINVAL;
        if (status == -ENOENT)
            return 0;
        done = (size_t)(name - path) + bytes;
    }
    if (status)
        return status;
    return S_ISREG(attr.mode) ? print_file(e, dir, path, &attr) : print_tree(e, path, &attr);
}

static int print_listing(struct export *e, const char *path)
{
    fwrite(EXPORT_GREETING, 1, strlen(EXPORT_GREETING) - 1, stdout); /* each line ends the last */
    print_origin(&e->found);
    int status = store_list_volumes(e->store, print_volume, e);
    if (status == 0)
        status = print_path(e, path + (*path == '/'));
    if (status == 0)
        status = check_unchanged(e);
    fputs(status ? "\n" : "\nend\n", stdout);
    return status;
}

/* ---- Requests ---- */

static int find_range(struct export *e, uint64_t ino, uint64_t offset, uint64_t range[2])
{
    struct store_attr attr;
    int status = store_seek(e->store, ino, offset, false, &range[0]);
    if (status != -ENXIO)
        return status ? status : store_seek(e->store, ino, range[0], true, &range[1]);
    status = store_getattr(e->store, ino, &attr);
    range[0] = range[1] = status ? 0 : attr.size_bytes;
    return status;
}

static int answer(struct export *e, char *request)
{
    const char *verb = strsep(&request, " ");
    bool seeks = strcmp(verb, "seek") == 0;
    if (!request || (!seeks && strcmp(verb, "read") != 0))
        return -EPROTO;
    uint64_t ino = strtoull(request, &request, 10), offset = strtoull(request, &request, 10);
    uint64_t bytes = strtoull(request, &request, 10), range[2] = {0};
    if (*request != '\n' || bytes > EXPORT_READ_BYTES)
        return -EPROTO;
    int status = seeks ? find_range(e, ino, offset, range) : read_piece(e, ino, offset, bytes);
    if (status == 0)
        status = check_unchanged(e);
    if (status == 0 && seeks)
        printf("%" PRIu64 " %" PRIu64 "\n", range[0], range[1]);
    else if (status == 0)
        fwrite(e->piece, 1, bytes, stdout);
    return status;
}

static int serve(struct export *e, const char *path)
{
    char request[REQUEST_BYTES];
    int status = print_listing(e, path);
    while (status == 0) {
        if (fflush(stdout) != 0 || ferror(stdout))
            return -EPIPE;
        if (!fgets(request, sizeof(request), stdin))
            break;
        status = answer(e, request);
    }
    return status;
}

int export_serve(const char *file, const char *path, char why[STORE_WHY_BYTES])
{
    struct export *e = memory_zalloc(sizeof(*e));
    why[0] = '\0';
    int status = open_checked(e, file, why);
    if (status == 0)
        status = serve(e, path);
    if (status && !why[0])
        snprintf(why, STORE_WHY_BYTES, "%s: %s", file,
                 status == -ETXTBSY        ? "it was overwritten while it was being read"
                 : status == -ENAMETOOLONG ? "a path is limited to 4095 bytes, and each name to 255"
                                           : strerror(-status));
    if (e->store)
        store_close(e->store);
    if (e->fd >= 0)
        close(e->fd);
    array_free(&e->word);
    array_free(&e->pending);
    memory_free(e);
    return status;
}
