/* SPDX-License-Identifier: MIT */
/* values.c - keeps each content once, until the run's process ends. */
#include "oracle/values.h"

#include <xxhash.h>

#include "base/array_items.h"
#include "base/map.h"
#include "base/number.h"

struct content {
    struct map_link link;
    value_id id;
    size_t bytes;
    char data[];
};

static struct map by_hash;
static struct array by_id; /* of struct content *, from 1 */
static struct array scratch;

value_id value_of(const char *data, size_t bytes)
{
    if (!bytes)
        return 0;
    if (!by_id.bytes)
        map_init(&by_hash);
    const uint64_t hash = XXH3_64bits(data, bytes);
    for (struct map_link *link = map_find(&by_hash, hash); link; link = map_next(link)) {
        const struct content *known = map_entry(link, struct content, link);
        if (known->bytes == bytes && memcmp(known->data, data, bytes) == 0)
            return known->id;
    }
    struct content *content = memory_alloc(sizeof(*content) + bytes);
    *array_add(void *, &by_id) = content;
    content->id = (value_id)array_count(void *, &by_id);
    content->bytes = bytes;
    memcpy(content->data, data, bytes);
    map_insert(&by_hash, hash, &content->link);
    return content->id;
}

static const struct content *content_of(value_id value)
{
    return array_items(void *, &by_id)[value - 1];
}

const char *value_data(value_id value)
{
    return value ? content_of(value)->data : "";
}

size_t value_bytes(value_id value)
{
    return value ? content_of(value)->bytes : 0;
}

static char *copy_with_size(value_id value, size_t bytes)
{
    scratch.bytes = 0;
    char *copy = memset(array_extend(&scratch, bytes), 0, bytes);
    return memcpy(copy, value_data(value), min_of(bytes, value_bytes(value)));
}

value_id value_written(value_id value, size_t offset, value_id data)
{
    const size_t bytes = max_of(value_bytes(value), offset + value_bytes(data));
    char *copy = copy_with_size(value, bytes);
    memcpy(copy + offset, value_data(data), value_bytes(data));
    return value_of(copy, bytes);
}

value_id value_resized(value_id value, size_t bytes)
{
    return value_of(copy_with_size(value, bytes), bytes);
}
