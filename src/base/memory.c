/* SPDX-License-Identifier: MIT */
#include "base/memory.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "base/report.h"
#include "base/spare_blocks.h"

void memory_init(void)
{
    /* Setting it also stops glibc from raising it to the size of what was freed last. */
    mallopt(M_MMAP_THRESHOLD, MEMORY_LARGE_BYTES);
}

static void *present(void *p, size_t bytes)
{
    if (!p && bytes)
        report_fatal("out of memory allocating %zu bytes: raise the memory limit or stop other "
                     "processes, then restart",
                     bytes);
    return p;
}

void *memory_alloc(size_t bytes)
{
    void *spare = spare_blocks_take(bytes);
    return spare ? spare : present(malloc(bytes), bytes);
}

void *memory_zalloc(size_t bytes)
{
    return present(calloc(1, bytes), bytes);
}

void *memory_alloc_pages(size_t bytes)
{
    return present(aligned_alloc(MEMORY_PAGE_BYTES, bytes), bytes);
}

/* A block moves if a spare one fits, or if that leaves a large one for reuse. */
void *memory_realloc(void *p, size_t bytes)
{
    size_t old_bytes = malloc_usable_size(p);
    bool shrinks = old_bytes >= MEMORY_LARGE_BYTES && bytes && bytes < MEMORY_LARGE_BYTES;
    void *moved = shrinks             ? memory_alloc(bytes)
                  : bytes > old_bytes ? spare_blocks_take(bytes)
                                      : NULL;
    if (!moved)
        return present(realloc(p, bytes), bytes);
    if (p)
        memcpy(moved, p, shrinks ? bytes : old_bytes);
    memory_free(p);
    return moved;
}

char *memory_strdup(const char *s)
{
    return present(strdup(s), strlen(s) + 1);
}

void memory_free(void *p)
{
    if (!spare_blocks_keep(p))
        free(p);
}
