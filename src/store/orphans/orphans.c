/* SPDX-License-Identifier: MIT */
#include "store/orphans/orphans.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/map.h"
#include "base/memory.h"
#include "store/apply/acl.h"
#include "store/apply/permit.h"
#include "store/handover_attr.h"
#include "store/orphans/orphan_data.h"
#include "store/tables/content.h"
#include "store/tables/xattrs.h"
#include "store/waiting.h"

struct orphan {
    struct map_link link; /* by inode number */
    struct buf *acl;
    atomic_bool expired;
    atomic_bool marked;
    unsigned users;         /* the table, and each thread that is at its content */
    bool needs_rows;        /* a part of its content is in the database */
    struct store_attr attr; /* changed under both locks */

    pthread_mutex_t content_lock; /* taken before the table's */
    struct orphan_data content;
};

struct orphans {
    pthread_mutex_t lock;
    int dir_fd;
    struct map table;
};

/* ---- The directory of private files ---- */

static int empty_dir(int dir_fd)
{
    int fd = dup(dir_fd);
    DIR *d = fd < 0 ? NULL : fdopendir(fd);
    if (!d) {
        int error = -errno;
        if (fd >= 0)
            close(fd);
        return error;
    }
    for (struct dirent *e; (e = readdir(d));)
        if (e->d_name[0] != '.')
            unlinkat(dir_fd, e->d_name, 0);
    closedir(d);
    return 0;
}

static void restore(struct orphans *o, const struct handover *h);

int orphans_open(struct orphans **out, const char *dir, const struct handover *handover)
{
    if (mkdir(dir, 0700) != 0 && errno != EEXIST)
        return -errno;
    int dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0)
        return -errno;
    int error = handover ? 0 : empty_dir(dir_fd);
    if (error) {
        close(dir_fd);
        return error;
    }
    struct orphans *o = memory_zalloc(sizeof(*o));
    pthread_mutex_init(&o->lock, NULL);
    o->dir_fd = dir_fd;
    map_init(&o->table);
    if (handover)
        restore(o, handover);
    *out = o;
    return 0;
}

/* ---- The table ---- */

/* Under the lock. */
static struct orphan *find(struct orphans *o, uint64_t ino)
{
    return map_entry(map_find(&o->table, ino), struct orphan, link);
}

/* NULL: there is none. Otherwise it stays until it is given back. */
static struct orphan *take(struct orphans *o, uint64_t ino)
{
    if (!o)
        return NULL;
    pthread_mutex_lock(&o->lock);
    struct orphan *orphan = find(o, ino);
    if (orphan)
        orphan->users++;
    pthread_mutex_unlock(&o->lock);
    return orphan;
}

static void give_back(struct orphans *o, struct orphan *orphan)
{
    pthread_mutex_lock(&o->lock);
    bool last = --orphan->users == 0;
    pthread_mutex_unlock(&o->lock);
    if (!last)
        return;
    orphan_data_free(&orphan->content);
    buf_unref(orphan->acl);
    pthread_mutex_destroy(&orphan->content_lock);
    memory_free(orphan);
}

void orphans_release(struct orphans *o, uint64_t ino)
{
    pthread_mutex_lock(&o->lock);
    struct orphan *orphan = find(o, ino);
    if (orphan)
        map_remove(&o->table, &orphan->link);
    pthread_mutex_unlock(&o->lock);
    if (orphan)
        give_back(o, orphan);
}

void orphans_close(struct orphans *o)
{
    if (!o)
        return;
    for (struct map_link *link; (link = map_any(&o->table));)
        orphans_release(o, link->key);
    map_close(&o->table);
    close(o->dir_fd);
    pthread_mutex_destroy(&o->lock);
    memory_free(o);
}

bool orphans_need_rows(struct orphans *o, uint64_t ino)
{
    if (!o)
        return false; /* a store that is being restored */
    pthread_mutex_lock(&o->lock);
    const struct orphan *orphan = find(o, ino);
    bool needs = orphan && orphan->needs_rows;
    pthread_mutex_unlock(&o->lock);
    return needs;
}

bool orphans_getattr(struct orphans *o, uint64_t ino, struct store_attr *attr)
{
    if (!o)
        return false;
    pthread_mutex_lock(&o->lock);
    const struct orphan *orphan = find(o, ino);
    if (orphan)
        *attr = orphan->attr;
    pthread_mutex_unlock(&o->lock);
    return orphan != NULL;
}

struct buf *orphans_acl(struct orphans *o, uint64_t ino)
{
    struct orphan *orphan = take(o, ino);
    if (!orphan)
        return NULL;
    struct buf *acl = orphan->acl ? buf_ref(orphan->acl) : NULL;
    give_back(o, orphan);
    return acl;
}

void orphans_note_expired(struct orphans *o, uint64_t ino)
{
    struct orphan *orphan = take(o, ino);
    if (!orphan)
        return;
    orphan->expired = true;
    give_back(o, orphan);
}

void orphans_mark(struct orphans *o, uint64_t ino, bool marked)
{
    pthread_mutex_lock(&o->lock);
    struct orphan *orphan = find(o, ino);
    if (orphan)
        orphan->marked = marked;
    pthread_mutex_unlock(&o->lock);
}

/* ---- New ones ---- */

static struct buf *read_acl(struct sql *sql, uint64_t ino)
{
    uint8_t bytes[XATTRS_VALUE_BYTES];
    ssize_t got = xattrs_get(sql, ino, xattrs_name(ACL_ACCESS), bytes, sizeof(bytes));
    return got < 0 ? NULL : buf_copy(bytes, (uint32_t)got);
}

static struct orphan *make(struct orphans *o, struct sql *sql, const struct inode *inode,
                           int64_t ctime_ns)
{
    struct orphan *orphan = memory_zalloc(sizeof(*orphan));
    orphan->users = 1;
    orphan->attr = inode->attr;
    orphan->attr.nlink = 0;
    orphan->attr.rewriting = false;
    orphan->acl = inode->attr.has_xattrs ? read_acl(sql, inode->attr.ino) : NULL;
    orphan->attr.ctime_ns = ctime_ns;
    orphan->needs_rows = inode->attr.size_bytes > TREE_HEAD_BYTES;
    pthread_mutex_init(&orphan->content_lock, NULL);
    orphan_data_init(&orphan->content, o->dir_fd, sql, inode);
    return orphan;
}

static void add(struct orphans *o, struct orphan *orphan)
{
    uint64_t ino = orphan->attr.ino;
    orphans_release(o, ino); /* the batch was rolled back and is applied again */
    pthread_mutex_lock(&o->lock);
    map_insert(&o->table, ino, &orphan->link);
    pthread_mutex_unlock(&o->lock);
}

void orphans_add(struct orphans *o, struct sql *sql, const struct inode *inode, int64_t ctime_ns)
{
    add(o, make(o, sql, inode, ctime_ns));
}

/* Each chunk under the lock for itself: who reads it meanwhile waits for one. */
static int move(struct orphans *o, struct orphan *orphan, struct sql *sql)
{
    int status = 0;
    for (uint64_t n = 0; n < orphan->content.chunks && status == 0;) {
        pthread_mutex_lock(&orphan->content_lock);
        status = orphan_data_move_next(&orphan->content, sql, &n);
        pthread_mutex_unlock(&orphan->content_lock);
    }
    pthread_mutex_lock(&o->lock);
    orphan->needs_rows = false;
    pthread_mutex_unlock(&o->lock);
    return status;
}

void orphans_add_moved(struct orphans *o, struct sql *sql, const struct inode *inode,
                       int64_t ctime_ns)
{
    struct orphan *orphan = make(o, sql, inode, ctime_ns);
    if (!orphan->needs_rows || move(o, orphan, sql) == 0)
        add(o, orphan);
    else
        give_back(o, orphan);
}

/* The numbers of those that need rows, up to a 0. */
static uint64_t *list_unmoved(struct orphans *o)
{
    size_t count = 0;
    pthread_mutex_lock(&o->lock);
    uint64_t *numbers = memory_zalloc((o->table.count + 1) * sizeof(*numbers));
    map_for_each (link, &o->table)
        if (map_entry(link, struct orphan, link)->needs_rows)
            numbers[count++] = link->key;
    pthread_mutex_unlock(&o->lock);
    return numbers;
}

void orphans_move_all(struct orphans *o, struct sql *sql)
{
    uint64_t *numbers = list_unmoved(o);
    for (const uint64_t *ino = numbers; *ino; ino++) {
        struct orphan *orphan = take(o, *ino);
        if (!orphan)
            continue;
        if (move(o, orphan, sql) < 0)
            orphans_release(o, *ino);
        give_back(o, orphan);
    }
    memory_free(numbers);
}

/* ---- A restart in place ---- */

void orphans_save(struct orphans *o, struct handover *h)
{
    map_for_each (link, &o->table) {
        struct orphan *orphan = map_entry(link, struct orphan, link);
        struct orphan_data *content = &orphan->content;
        const struct handover_orphan record = {.attr = handover_attr_save(&orphan->attr),
                                               .expired = orphan->expired,
                                               .marked = orphan->marked,
                                               .needs_rows = orphan->needs_rows,
                                               .old_bytes = content->old_bytes,
                                               .chunks = content->chunks,
                                               .has_file = content->has_file,
                                               .head_bytes = content->head_bytes,
                                               .acl_bytes = orphan->acl ? orphan->acl->bytes : 0,
                                               .moved_bytes =
                                                   content->moved ? content->chunks / 8 + 1 : 0};
        handover_add(h, HANDOVER_ORPHAN, record);
        handover_add_data(h, content->head, record.head_bytes);
        handover_add_data(h, orphan->acl ? orphan->acl->data : NULL, record.acl_bytes);
        handover_add_data(h, content->moved, record.moved_bytes);
        content->has_file = false;
    }
}

static void restore(struct orphans *o, const struct handover *h)
{
    struct handover_orphan record;
    handover_for_each (cursor, h, HANDOVER_ORPHAN, record) {
        struct orphan *orphan = memory_zalloc(sizeof(*orphan));
        const char *acl = cursor.data + record.head_bytes;
        orphan->users = 1;
        orphan->attr = handover_attr_restore(&record.attr);
        orphan->acl = record.acl_bytes ? buf_copy(acl, (uint32_t)record.acl_bytes) : NULL;
        orphan->expired = record.expired;
        orphan->marked = record.marked;
        orphan->needs_rows = record.needs_rows;
        pthread_mutex_init(&orphan->content_lock, NULL);
        orphan->content = (struct orphan_data){.dir_fd = o->dir_fd,
                                               .ino = record.attr.ino,
                                               .old_bytes = record.old_bytes,
                                               .chunks = record.chunks,
                                               .has_file = record.has_file,
                                               .head_bytes = (uint16_t)record.head_bytes};
        memcpy(orphan->content.head, cursor.data, record.head_bytes);
        if (record.moved_bytes)
            orphan->content.moved = memcpy(memory_alloc(record.moved_bytes), acl + record.acl_bytes,
                                           record.moved_bytes);
        add(o, orphan);
    }
}

/* ---- Content and attributes ---- */

static int begin(struct orphans *o, uint64_t ino, struct orphan **orphan)
{
    if (!waiting_is_allowed())
        return -EAGAIN;
    *orphan = take(o, ino);
    if (!*orphan)
        return -ESTALE;
    pthread_mutex_lock(&(*orphan)->content_lock);
    return 0;
}

/* With what the attributes are now. */
static void end(struct orphans *o, struct orphan *orphan, const struct store_attr *attr)
{
    pthread_mutex_lock(&o->lock);
    orphan->attr = *attr;
    orphan->attr.rewriting = false;
    pthread_mutex_unlock(&o->lock);
    pthread_mutex_unlock(&orphan->content_lock);
    give_back(o, orphan);
}

int orphans_read(struct orphans *o, struct sql *sql, uint64_t ino, uint64_t offset, size_t bytes,
                 void *out, size_t *got, struct store_attr *attr)
{
    struct orphan *orphan;
    *got = 0;
    int status = begin(o, ino, &orphan);
    if (status < 0)
        return status;
    *attr = orphan->attr;
    attr->rewriting = orphan->marked;
    uint64_t left = attr->size_bytes > offset ? attr->size_bytes - offset : 0;
    size_t n = left < bytes ? (size_t)left : bytes;
    status =
        S_ISDIR(attr->mode) ? -EISDIR : orphan_data_read(&orphan->content, sql, offset, n, out);
    if (status == 0)
        *got = n;
    end(o, orphan, attr);
    return status;
}

static void touch(struct store_attr *attr, uint64_t size_bytes)
{
    attr->size_bytes = size_bytes;
    attr->mtime_ns = attr->ctime_ns = (int64_t)clock_real_ns();
    attr->version++;
    attr->ordinal = STORE_ORDINALS - 1; /* the version alone may be another file's */
}

int orphans_write(struct orphans *o, struct sql *sql, uint64_t ino, uint64_t offset, bool append,
                  const void *data, size_t bytes, struct store_attr *attr)
{
    struct orphan *orphan;
    int status = begin(o, ino, &orphan);
    if (status < 0)
        return status;
    *attr = orphan->attr;
    uint64_t at = append ? attr->size_bytes : offset;
    if (orphan->expired)
        status = -ESTALE;
    else if (at > STORE_MAX_FILE_BYTES || bytes > STORE_MAX_FILE_BYTES - at)
        status = -EFBIG;
    else
        status = orphan_data_write(&orphan->content, sql, at, data, bytes);
    if (status == 0)
        touch(attr, at + bytes > attr->size_bytes ? at + bytes : attr->size_bytes);
    end(o, orphan, attr);
    return status;
}

static int allocate(struct orphan *orphan, struct sql *sql, const struct command *c,
                    struct store_attr *attr)
{
    uint64_t end = c->offset + c->size;
    uint64_t kept = end < attr->size_bytes ? end : attr->size_bytes;
    int status = content_check_range(c->mode, c->offset, c->size);
    if (status == 0 && (c->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) &&
        c->offset < kept)
        status = orphan_data_clear(&orphan->content, sql, c->offset, kept);
    bool grows = !(c->mode & FALLOC_FL_KEEP_SIZE) && end > attr->size_bytes;
    if (status == 0)
        touch(attr, grows ? end : attr->size_bytes);
    return status;
}

int orphans_fallocate(struct orphans *o, struct sql *sql, const struct command *c,
                      struct store_attr *attr)
{
    struct orphan *orphan;
    int status = begin(o, c->ino, &orphan);
    if (status < 0)
        return status;
    *attr = orphan->attr;
    status = orphan->expired ? -ESTALE : allocate(orphan, sql, c, attr);
    end(o, orphan, attr);
    return status;
}

static int set_size(struct orphan *orphan, struct store_attr *attr, uint64_t size_bytes)
{
    if (S_ISDIR(attr->mode))
        return -EISDIR;
    if (orphan->expired)
        return -ESTALE;
    if (size_bytes > STORE_MAX_FILE_BYTES)
        return -EFBIG;
    int status = orphan_data_truncate(&orphan->content, size_bytes);
    if (status == 0)
        touch(attr, size_bytes);
    return status;
}

/* Only this node sees an orphan, so the caller's rights are those of its handle. */
static int set_attr(struct orphan *orphan, const struct command *c, struct store_attr *a)
{
    if (permit_setattr(c, a) < 0)
        return -EPERM;
    int status = c->set & COMMAND_SET_SIZE ? set_size(orphan, a, c->size) : 0;
    if (status < 0)
        return status;
    if (c->set & COMMAND_SET_MODE)
        a->mode = (a->mode & S_IFMT) | (c->mode & 07777);
    if (c->set & COMMAND_SET_UID)
        a->uid = c->uid;
    if (c->set & COMMAND_SET_GID)
        a->gid = c->gid;
    int64_t now_ns = (int64_t)clock_real_ns();
    if (c->set & (COMMAND_SET_ATIME | COMMAND_SET_ATIME_NOW))
        a->atime_ns = c->set & COMMAND_SET_ATIME ? c->atime_ns : now_ns;
    if (c->set & (COMMAND_SET_MTIME | COMMAND_SET_MTIME_NOW))
        a->mtime_ns = c->set & COMMAND_SET_MTIME ? c->mtime_ns : now_ns;
    a->ctime_ns = now_ns;
    return 0;
}

int orphans_setattr(struct orphans *o, const struct command *c, struct store_attr *attr)
{
    struct orphan *orphan;
    int status = begin(o, c->ino, &orphan);
    if (status < 0)
        return status;
    *attr = orphan->attr;
    status = set_attr(orphan, c, attr);
    end(o, orphan, attr);
    return status;
}
