/* SPDX-License-Identifier: MIT */
#include "machine/memory_file.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array_items.h"
#include "base/map.h"
#include "base/memory.h"
#include "base/number.h"
#include "machine/descriptor.h"
#include "machine/special_file.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"

#define SHARED_MEMORY "/dev/shm/raftfs-locks."

enum { SIX_DIGITS = 1000000 };

struct memory_file {
    struct description description;
    struct array *content; /* that of a memfd is a mapping, and cannot grow */
    size_t position;
};

static struct array mappings; /* their addresses */

static size_t read_at(const struct memory_file *file, void *out, size_t bytes, size_t offset)
{
    const size_t count = min_of(bytes, excess_of(file->content->bytes, offset));
    if (count)
        memcpy(out, file->content->data + offset, count);
    return count;
}

static ssize_t read_file(struct description *self, const struct iovec *parts, int count)
{
    struct memory_file *file = map_entry(self, struct memory_file, description);
    const size_t start = file->position;
    for (int i = 0; i < count; i++)
        file->position += read_at(file, parts[i].iov_base, parts[i].iov_len, file->position);
    return (ssize_t)(file->position - start);
}

static void close_file(struct description *self)
{
    memory_free(map_entry(self, struct memory_file, description));
}

static const struct description_type file_type = {.read = read_file, .close = close_file};

static struct memory_file *find(int fd)
{
    return map_entry(descriptor_find(fd, &file_type), struct memory_file, description);
}

static int open_content(struct array *content, int flags)
{
    struct memory_file *file = memory_alloc(sizeof(*file));
    *file = (struct memory_file){.description = {.type = &file_type}, .content = content};
    return descriptor_open(&file->description, flags);
}

bool memory_file_exists(const char *path)
{
    return special_file_find(path, S_IFREG) != NULL;
}

int memory_file_open(const char *path, int flags)
{
    return open_content(special_file_find(path, S_IFREG), flags);
}

bool memory_file_is_open(int fd)
{
    return find(fd) != NULL;
}

ssize_t memory_file_read(int fd, void *out, size_t bytes, off_t offset)
{
    return (ssize_t)read_at(find(fd), out, bytes, (size_t)offset);
}

/* Any other simulated descriptor counts as a socket. */
WRAP(int, fstat64, int fd, struct stat *out)
{
    if (!descriptor_find(fd, NULL))
        return __real_fstat64(fd, out);
    const struct memory_file *file = find(fd);
    *out = (struct stat){.st_mode = file ? S_IFREG : S_IFSOCK,
                         .st_uid = geteuid(),
                         .st_size = file ? (off_t)file->content->bytes : 0};
    return 0;
}

/* ---- /dev/shm ---- */

WRAP(int, mkostemp64, char *path, int flags)
{
    static unsigned last_number;
    if (strncmp(path, SHARED_MEMORY, strlen(SHARED_MEMORY)) != 0)
        return __real_mkostemp64(path, flags);
    struct array *content = memory_zalloc(sizeof(*content));
    snprintf(strstr(path, "XXXXXX"), sizeof("XXXXXX"), "%06u", ++last_number % SIX_DIGITS);
    special_file_add(path, S_IFREG, content);
    return open_content(content, flags);
}

WRAP(ssize_t, pwrite64, int fd, const void *data, size_t bytes, off_t offset)
{
    const struct memory_file *file = find(fd);
    if (!file)
        return __real_pwrite64(fd, data, bytes, offset);
    const size_t more = excess_of((size_t)offset + bytes, file->content->bytes);
    if (more)
        memset(array_extend(file->content, more), 0, more);
    memcpy(file->content->data + offset, data, bytes);
    return (ssize_t)bytes;
}

/* ---- memfd ---- */

WRAP(int, memfd_create, const char *name, unsigned flags)
{
    (void)name;
    return open_content(memory_zalloc(sizeof(struct array)), flags & MFD_CLOEXEC ? O_CLOEXEC : 0);
}

WRAP(void *, mmap64, void *at, size_t bytes, int protection, int flags, int fd, off_t offset)
{
    const struct memory_file *file = find(fd);
    return file ? file->content->data + offset
                : __real_mmap64(at, bytes, protection, flags, fd, offset);
}

WRAP(int, munmap, void *at, size_t bytes)
{
    array_for_each (void *const, mapping, &mappings)
        if (*mapping == at)
            return 0;
    return __real_munmap(at, bytes);
}

WRAP(int, ftruncate64, int fd, off_t bytes)
{
    const struct memory_file *file = find(fd);
    if (!file)
        return __real_ftruncate64(fd, bytes);
    void *data = __real_mmap64(NULL, (size_t)bytes, PROT_READ | PROT_WRITE,
                               MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (data == MAP_FAILED || file->content->bytes)
        fail("simulator: a memfd cannot get its size");
    madvise(data, (size_t)bytes, MADV_NOHUGEPAGE); /* it is sparse */
    array_append(&mappings, &data, sizeof(data));
    *file->content = (struct array){.data = data, .bytes = (size_t)bytes};
    return 0;
}

/* Only a daemon's children lock the ledger, and it has none. */
WRAP(int, flock, int fd, int operation)
{
    return find(fd) ? 0 : __real_flock(fd, operation);
}
