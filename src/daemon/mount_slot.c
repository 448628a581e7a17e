/* SPDX-License-Identifier: MIT */
#include "daemon/mount_slot.h"

static struct mount *mount_in(void *slot)
{
    return *(struct mount * _Atomic *)slot;
}

static bool is_open(void *slot, uint64_t ino)
{
    struct mount *mount = mount_in(slot);
    return mount && mount_is_open(mount, ino);
}

static bool may_open(void *slot, uint64_t ino)
{
    struct mount *mount = mount_in(slot);
    return mount && mount_may_open(mount, ino);
}

static bool has_descriptor(void *slot, uint64_t ino)
{
    struct mount *mount = mount_in(slot);
    return mount && mount_has_descriptor(mount, ino);
}

static bool has_readers(void *slot, uint64_t ino)
{
    struct mount *mount = mount_in(slot);
    return mount && mount_has_readers(mount, ino);
}

static void on_premature_end_pending(void *slot, uint64_t ino, uint64_t index)
{
    struct mount *mount = mount_in(slot);
    if (mount)
        mount_premature_end_pending(mount, ino, index);
}

static void on_rewrite_ended(void *slot, const struct store_rewrite_end *end)
{
    struct mount *mount = mount_in(slot);
    if (mount)
        mount_rewrite_ended(mount, end);
}

static void on_changes_pending(void *slot, const struct store_change *items, uint32_t count)
{
    struct mount *mount = mount_in(slot);
    if (mount)
        mount_changes_pending(mount, items, count);
}

static void on_changes_visible(void *slot, const struct store_change *items, uint32_t count)
{
    struct mount *mount = mount_in(slot);
    if (mount)
        mount_changes_visible(mount, items, count);
}

/* The installation may take long yet, or fail to sync: the kernel's permissions must not wait. */
void mount_slot_tree_replaced(void *slot)
{
    struct mount *mount = mount_in(slot);
    if (mount)
        mount_tree_replaced(mount);
}

void mount_slot_connect(struct mount *_Atomic *slot, struct store_options *options)
{
    options->ctx = (void *)slot;
    options->is_open = is_open;
    options->may_open = may_open;
    options->has_descriptor = has_descriptor;
    options->has_readers = has_readers;
    options->premature_end_pending = on_premature_end_pending;
    options->rewrite_ended = on_rewrite_ended;
    options->changes_pending = on_changes_pending;
    options->changes_visible = on_changes_visible;
    options->tree_replaced = mount_slot_tree_replaced;
}
