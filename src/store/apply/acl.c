/* SPDX-License-Identifier: MIT */
#include "store/apply/acl.h"

#include <errno.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "store/apply/permit.h"

enum { VERSION = 2, NO_ID = UINT32_MAX };

enum tag { USER_OBJ = 1, USER = 2, GROUP_OBJ = 4, GROUP = 8, MASK = 16, OTHER = 32 };

/* Entries come in the order of their tags; the mask may only be left out if it masks nothing. */
static bool is_valid(const struct acl *acl)
{
    unsigned seen = 0, last = 0;
    for (uint32_t i = 0; i < acl->count; i++) {
        const struct acl_entry *e = &acl->entries[i];
        bool many = e->tag == USER || e->tag == GROUP;
        bool known = e->tag && e->tag <= OTHER && (e->tag & (e->tag - 1)) == 0;
        if (!known || e->permissions > 7 || e->tag < last || (e->tag == last && !many) ||
            (many && e->id == NO_ID))
            return false;
        last = e->tag;
        seen |= e->tag;
    }
    const unsigned needed = USER_OBJ | GROUP_OBJ | OTHER;
    return acl->count == 0 ||
           ((seen & needed) == needed && ((seen & MASK) || !(seen & (USER | GROUP))));
}

bool acl_decode(struct acl *acl, const void *value, size_t bytes)
{
    struct bytes_reader r = bytes_reader(value, bytes);
    acl->count = 0;
    if (bytes == 0)
        return true;
    if (bytes > ACL_BYTES || bytes % 8 != 4 || bytes_get_u32(&r) != VERSION)
        return false;
    while (bytes_left(&r)) {
        struct acl_entry *e = &acl->entries[acl->count++];
        e->tag = bytes_get_u16(&r);
        e->permissions = bytes_get_u16(&r);
        e->id = bytes_get_u32(&r);
    }
    return is_valid(acl);
}

size_t acl_encode(const struct acl *acl, uint8_t value[ACL_BYTES])
{
    struct bytes_writer w = bytes_writer(value, ACL_BYTES);
    bytes_put_u32(&w, VERSION);
    for (uint32_t i = 0; i < acl->count; i++) {
        bytes_put_u16(&w, acl->entries[i].tag);
        bytes_put_u16(&w, acl->entries[i].permissions);
        bytes_put_u32(&w, acl->entries[i].id);
    }
    return bytes_written(&w);
}

/* NULL: there is none. */
static struct acl_entry *find(const struct acl *acl, enum tag tag)
{
    for (uint32_t i = 0; i < acl->count; i++)
        if (acl->entries[i].tag == tag)
            return (struct acl_entry *)&acl->entries[i];
    return NULL;
}

/* The entry that the mode's group bits stand for. */
static struct acl_entry *find_group_class(const struct acl *acl)
{
    struct acl_entry *mask = find(acl, MASK);
    return mask ? mask : find(acl, GROUP_OBJ);
}

/* ---- Access ---- */

/*
 * A Bloom filter of a caller's groups. Comparing 500 entries with 1,000 groups takes 0.2 ms, and
 * one command may check 100,000 directories. The sender cannot predict the hash function.
 */
enum { FILTER_HASH_BITS = 16 };

struct group_filter {
    uint64_t multiplier;
    uint8_t bits[(1 << FILTER_HASH_BITS) / 8];
};

static unsigned hash_group(const struct group_filter *filter, uint32_t gid)
{
    return (unsigned)(gid * filter->multiplier >> (64 - FILTER_HASH_BITS));
}

static void fill_filter(struct group_filter *filter, const struct command_caller *caller)
{
    *filter = (struct group_filter){.multiplier = clock_mono_us() * 0x9e3779b97f4a7c15u | 1};
    for (uint16_t i = 0; i < caller->group_count; i++) {
        unsigned hash = hash_group(filter, caller->groups[i]);
        filter->bits[hash / 8] |= 1u << hash % 8;
    }
}

static bool is_member(const struct group_filter *filter, const struct command_caller *caller,
                      uint32_t gid)
{
    unsigned hash = hash_group(filter, gid);
    return gid == caller->gid ||
           ((filter->bits[hash / 8] >> hash % 8 & 1) && permit_in_group(caller, gid));
}

int acl_access(const struct acl *acl, const struct command_caller *caller, uint32_t gid,
               unsigned want)
{
    const struct acl_entry *mask = find(acl, MASK);
    unsigned most = mask ? mask->permissions : 7;
    bool in_group = false;
    struct group_filter filter;
    fill_filter(&filter, caller);
    for (uint32_t i = 0; i < acl->count; i++) {
        const struct acl_entry *e = &acl->entries[i];
        if (e->tag == USER && e->id == caller->uid)
            return want & ~(e->permissions & most) ? -EACCES : 0;
        bool grants = (want & ~(unsigned)e->permissions) == 0;
        if ((e->tag == GROUP_OBJ || e->tag == GROUP) && (grants || !in_group) &&
            is_member(&filter, caller, e->tag == GROUP ? e->id : gid)) {
            in_group = true;
            if (grants)
                return want & ~most ? -EACCES : 0;
        }
        if (e->tag == OTHER && !in_group)
            return grants ? 0 : -EACCES;
    }
    return -EACCES;
}

/* ---- The mode ---- */

static bool is_minimal(const struct acl *acl)
{
    return acl->count == 3;
}

bool acl_to_mode(const struct acl *acl, uint32_t *mode)
{
    *mode = (*mode & ~0777u) | (uint32_t)find(acl, USER_OBJ)->permissions << 6 |
            (uint32_t)find_group_class(acl)->permissions << 3 | find(acl, OTHER)->permissions;
    return is_minimal(acl);
}

void acl_from_mode(struct acl *acl, uint32_t mode)
{
    find(acl, USER_OBJ)->permissions = mode >> 6 & 7;
    find_group_class(acl)->permissions = mode >> 3 & 7;
    find(acl, OTHER)->permissions = mode & 7;
}

bool acl_inherit(struct acl *acl, uint32_t *mode)
{
    uint32_t granted = 0;
    acl_to_mode(acl, &granted);
    *mode &= ~0777u | granted;
    acl_from_mode(acl, *mode);
    return is_minimal(acl);
}
