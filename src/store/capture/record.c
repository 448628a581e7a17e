/* SPDX-License-Identifier: MIT */
#include "store/capture/record.h"

void record_append(struct array *out, const struct record *r)
{
    const char *other = r->other ? r->other : "";
    struct record_head head = r->head;
    head.path_bytes = (uint16_t)(strlen(r->path) + 1);
    head.other_bytes = (uint16_t)(strlen(other) + 1);
    const bool is_labeled = r->label && r->label[0];
    head.flags = (uint16_t)((head.flags & ~RECORD_LABELED) | (is_labeled ? RECORD_LABELED : 0));
    array_append(out, &head, sizeof(head));
    array_append(out, r->path, head.path_bytes);
    array_append(out, other, head.other_bytes);
    if (is_labeled)
        array_append(out, r->label, strlen(r->label) + 1);
    array_append(out, r->before.data, head.before.data_bytes);
    array_append(out, r->before.xattrs, head.before.xattr_bytes);
    array_append(out, r->after.data, head.after.data_bytes);
    array_append(out, r->after.xattrs, head.after.xattr_bytes);
}

static const char *take_string(struct bytes_reader *in, size_t bytes)
{
    const char *text = (const char *)bytes_take(in, bytes);
    if (!text || bytes == 0 || text[bytes - 1] != '\0')
        in->bad = true;
    return text;
}

static const char *take_terminated(struct bytes_reader *in)
{
    return take_string(in, strnlen((const char *)in->at, bytes_left(in)) + 1);
}

bool record_next(struct bytes_reader *in, struct record *r)
{
    const void *head = bytes_left(in) ? bytes_take(in, sizeof(r->head)) : NULL;
    if (!head)
        return false;
    memcpy(&r->head, head, sizeof(r->head));
    r->path = take_string(in, r->head.path_bytes);
    r->other = take_string(in, r->head.other_bytes);
    r->label = r->head.flags & RECORD_LABELED ? take_terminated(in) : "";
    r->before.data = bytes_take(in, r->head.before.data_bytes);
    r->before.xattrs = bytes_take(in, r->head.before.xattr_bytes);
    r->after.data = bytes_take(in, r->head.after.data_bytes);
    r->after.xattrs = bytes_take(in, r->head.after.xattr_bytes);
    return !in->bad;
}

bool record_next_xattr(struct bytes_reader *in, const char **name, const void **value,
                       size_t *value_bytes)
{
    if (bytes_left(in) == 0)
        return false;
    *name = take_terminated(in);
    *value_bytes = bytes_get_u32(in);
    *value = bytes_take(in, *value_bytes);
    return !in->bad;
}

void *record_add_xattr(struct array *xattrs, const char *name, size_t name_bytes,
                       size_t value_bytes)
{
    uint32_t size = htole32((uint32_t)value_bytes);
    array_append(xattrs, name, name_bytes);
    array_append(xattrs, "", 1);
    array_append(xattrs, &size, sizeof(size));
    return array_extend(xattrs, value_bytes);
}
