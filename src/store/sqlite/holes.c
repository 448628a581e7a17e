/* SPDX-License-Identifier: MIT */
#include "store/sqlite/holes.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/number.h"
#include "disk/keep_free.h"
#include "disk/space.h"
#include "store/sqlite/vfs.h"

/* SQLite's format: in page 1, and in each trunk page of the free list. Numbers are big-endian. */
enum {
    HEADER_FIRST_TRUNK_AT = 32,
    HEADER_FREE_PAGES_AT = 36,
    TRUNK_NEXT_AT = 0,
    TRUNK_COUNT_AT = 4,
    TRUNK_LEAVES_AT = 8,
    TRUNK_MOST_LEAVES = (VFS_PAGE_BYTES - VFS_RESERVED_BYTES - TRUNK_LEAVES_AT) / 4,
};

enum { PIECE_PAGES = 64 * 1024 * 1024 / VFS_PAGE_BYTES };

/* A bit for each page of the file: it may become a hole. */
struct map {
    uint8_t *bits;
    uint32_t pages;
};

static int read_page(int fd, uint32_t number, uint8_t page[VFS_PAGE_BYTES])
{
    ssize_t n = pread(fd, page, VFS_PAGE_BYTES, (off_t)(number - 1) * VFS_PAGE_BYTES);
    if (n != VFS_PAGE_BYTES)
        return n < 0 ? -errno : -EUCLEAN;
    return vfs_page_is_good(page, number) ? 0 : -EUCLEAN;
}

bool holes_need_small_extents(int fd)
{
    struct statfs fs;
    return fstatfs(fd, &fs) == 0 && (uint32_t)fs.f_type == BTRFS_SUPER_MAGIC;
}

bool holes_are_due(int fd)
{
    uint8_t header[VFS_PAGE_BYTES];
    struct stat st;
    if (fstat(fd, &st) != 0 || read_page(fd, 1, header) != 0)
        return false;
    int64_t used = st.st_size - (int64_t)vfs_u32(header + HEADER_FREE_PAGES_AT) * VFS_PAGE_BYTES;
    uint64_t kept_bytes = space_free_pages_kept(disk_space_unreserved(fd));
    if (keep_free_room(KEEP_FREE_LOG) < (int64_t)kept_bytes)
        kept_bytes = min_of(kept_bytes, SPACE_MIB);
    return (int64_t)st.st_blocks * 512 - used > (int64_t)kept_bytes;
}

/* ---- The free list ---- */

static int add_leaves(struct map *map, const uint8_t trunk[VFS_PAGE_BYTES])
{
    uint32_t count = vfs_u32(trunk + TRUNK_COUNT_AT);
    if (count > TRUNK_MOST_LEAVES)
        return -EUCLEAN;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t page = vfs_u32(trunk + TRUNK_LEAVES_AT + 4 * i);
        if (page < 2 || page > map->pages)
            return -EUCLEAN;
        map->bits[page / 8] |= (uint8_t)(1 << page % 8);
    }
    return 0;
}

/* A corrupt list may have a cycle: a valid one has no more trunks than the file has pages. */
static int read_free_list(int fd, struct map *map)
{
    uint8_t page[VFS_PAGE_BYTES];
    int status = read_page(fd, 1, page);
    uint32_t next = vfs_u32(page + HEADER_FIRST_TRUNK_AT);
    for (uint32_t trunks = 0; status == 0 && next != 0; trunks++) {
        status = next > map->pages || trunks == map->pages ? -EUCLEAN : read_page(fd, next, page);
        if (status == 0)
            status = add_leaves(map, page);
        next = vfs_u32(page + TRUNK_NEXT_AT);
    }
    return status;
}

/* ---- Holes ---- */

static bool is_free(const struct map *map, uint32_t page)
{
    return page <= map->pages && (map->bits[page / 8] & 1 << page % 8);
}

/* The pages from `first` to before `end`, unless they are a hole already. */
static int make_hole(int fd, uint32_t first, uint32_t end)
{
    off_t from = (off_t)(first - 1) * VFS_PAGE_BYTES, to = (off_t)(end - 1) * VFS_PAGE_BYTES;
    off_t data = lseek(fd, from, SEEK_DATA);
    if (data >= to || (data < 0 && errno == ENXIO))
        return 0;
    int flags = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    return fallocate(fd, flags, from, to - from) < 0 ? -errno : 0;
}

static int make_all(int fd, const struct map *map, const atomic_bool *stop)
{
    int status = 0;
    for (uint32_t first = 2; status == 0 && first <= map->pages;) {
        uint32_t end = first;
        while (is_free(map, end) && end - first < PIECE_PAGES)
            end++;
        if (end > first)
            status = *stop ? -EAGAIN : make_hole(fd, first, end);
        first = end > first ? end : end + 1;
    }
    return status;
}

int holes_make(int fd, const atomic_bool *stop)
{
    struct stat st;
    if (fstat(fd, &st) != 0)
        return -errno;
    struct map map = {.pages = (uint32_t)(st.st_size / VFS_PAGE_BYTES)};
    map.bits = memory_zalloc(map.pages / 8 + 1);
    int status = read_free_list(fd, &map);
    if (status == 0)
        status = make_all(fd, &map, stop);
    memory_free(map.bits);
    return status;
}
