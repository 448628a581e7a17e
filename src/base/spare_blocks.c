/* SPDX-License-Identifier: MIT */
#include "base/spare_blocks.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/memory.h"

enum {
    LARGEST_BYTES = 4 * 1024 * 1024,
    MOST_BYTES = 16 * 1024 * 1024,
    MOST_BLOCKS = MOST_BYTES / MEMORY_LARGE_BYTES,
};

struct block {
    void *p;
    size_t bytes;
    bool is_old;
};

static atomic_bool is_enabled;
static atomic_flag is_locked = ATOMIC_FLAG_INIT; /* guards the rest */
static struct block blocks[MOST_BLOCKS];         /* oldest first */
static size_t count, total_bytes;

static bool try_lock(void)
{
    return !atomic_flag_test_and_set_explicit(&is_locked, memory_order_acquire);
}

static void unlock(void)
{
    atomic_flag_clear_explicit(&is_locked, memory_order_release);
}

static void *remove_at(size_t i)
{
    void *p = blocks[i].p;
    total_bytes -= blocks[i].bytes;
    for (count--; i < count; i++)
        blocks[i] = blocks[i + 1];
    return p;
}

void spare_blocks_age(void)
{
#ifndef __SANITIZE_ADDRESS__
    is_enabled = true;
#endif
    if (!try_lock())
        return;
    while (count && blocks[0].is_old)
        free(remove_at(0));
    for (size_t i = 0; i < count; i++)
        blocks[i].is_old = true;
    unlock();
}

/* The newest one that fits, so that those which are not needed grow old. */
void *spare_blocks_take(size_t bytes)
{
    void *p = NULL;
    if (bytes < MEMORY_LARGE_BYTES || bytes > LARGEST_BYTES || !try_lock())
        return NULL;
    for (size_t i = count; i > 0 && !p; i--)
        if (blocks[i - 1].bytes >= bytes && blocks[i - 1].bytes <= bytes + bytes / 4)
            p = remove_at(i - 1);
    unlock();
    return p;
}

bool spare_blocks_keep(void *p)
{
    size_t bytes = is_enabled ? malloc_usable_size(p) : 0;
    if (bytes < MEMORY_LARGE_BYTES || bytes > LARGEST_BYTES || !try_lock())
        return false;
    while (total_bytes + bytes > MOST_BYTES)
        free(remove_at(0));
    blocks[count++] = (struct block){.p = p, .bytes = bytes};
    total_bytes += bytes;
    unlock();
    return true;
}
