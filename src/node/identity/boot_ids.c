/* SPDX-License-Identifier: MIT */
#include "node/identity/boot_ids.h"

void boot_ids_init(struct boot_ids *s)
{
    *s = (struct boot_ids){0};
    pthread_mutex_init(&s->lock, NULL);
}

void boot_ids_close(struct boot_ids *s)
{
    array_free(&s->items);
    pthread_mutex_destroy(&s->lock);
}

/* Under the lock. NULL: none is known. */
static struct store_boot_id *find(struct boot_ids *s, uint64_t incarnation)
{
    struct store_boot_id *items = (void *)s->items.data;
    for (size_t i = 0; i < s->items.bytes / sizeof(*items); i++)
        if (items[i].incarnation == incarnation)
            return &items[i];
    return NULL;
}

void boot_ids_note(struct boot_ids *s, uint64_t incarnation, uint64_t boot)
{
    pthread_mutex_lock(&s->lock);
    struct store_boot_id *known = find(s, incarnation);
    if (!known) {
        known = array_extend(&s->items, sizeof(*known));
        *known = (struct store_boot_id){.incarnation = incarnation};
    }
    if (boot > known->boot)
        known->boot = boot;
    pthread_mutex_unlock(&s->lock);
}

static void on_boot_id(void *ctx, const struct store_boot_id *boot_id)
{
    boot_ids_note(ctx, boot_id->incarnation, boot_id->boot);
}

int boot_ids_load(struct boot_ids *s, struct store *store)
{
    return store_boot_ids(store, on_boot_id, s);
}

uint64_t boot_ids_last(struct boot_ids *s, uint64_t incarnation)
{
    pthread_mutex_lock(&s->lock);
    const struct store_boot_id *known = find(s, incarnation);
    uint64_t boot = known ? known->boot : 0;
    pthread_mutex_unlock(&s->lock);
    return boot;
}
