/* SPDX-License-Identifier: MIT */
#include "fuse/lock/wal_sets.h"

#include "fuse/file/handle.h"

uint8_t wal_set_of_byte(uint64_t byte)
{
    return (uint8_t)(1u << (byte - WAL_FIRST_BYTE));
}

uint64_t wal_set_first_byte(uint8_t bits)
{
    return WAL_FIRST_BYTE + (uint64_t)__builtin_ctz(bits);
}

uint8_t wal_set_of_lock(const struct command *lock)
{
    uint8_t bits = 0;
    for (uint64_t byte = WAL_FIRST_BYTE; byte <= WAL_LAST_BYTE; byte++)
        if (lock->offset <= byte && byte <= lock->size)
            bits |= wal_set_of_byte(byte);
    return lock->mode & COMMAND_LOCK_WHOLE ? 0 : bits;
}

bool wal_set_is_all_of(const struct command *lock)
{
    return wal_set_of_lock(lock) && wal_bytes_contain(lock->offset, lock->size);
}

static uint8_t held_bits(const struct lock_owner *o)
{
    uint8_t bits = 0;
    for (uint64_t byte = WAL_FIRST_BYTE; !o->whole && byte <= WAL_LAST_BYTE; byte++)
        if (byte_ranges_contain(&o->bytes, byte))
            bits |= wal_set_of_byte(byte);
    return bits;
}

uint8_t wal_set_local(const struct lock_owner *o)
{
    return o->wal.shared | o->wal.exclusive;
}

static uint8_t asked_bits(const struct lock_owner *o)
{
    return o->asking || o->unsure ? o->wal.asked : 0;
}

uint8_t wal_set_in_cluster(const struct lock_owner *o)
{
    return (uint8_t)(held_bits(o) & ~wal_set_local(o)) | asked_bits(o);
}

void wal_sets_clear_local(struct lock_owner *o, uint8_t bits)
{
    o->wal.shared &= (uint8_t)~bits;
    o->wal.exclusive &= (uint8_t)~bits;
}

struct store_lock wal_sets_describe(const struct lock_owner *o, uint64_t byte)
{
    const bool exclusive = o->wal.exclusive & wal_set_of_byte(byte);
    const uint8_t alike = exclusive ? o->wal.exclusive : o->wal.shared;
    struct store_lock lock = {
        .first = byte, .last = byte, .exclusive = exclusive, .pid = o->wal.pid};
    while (lock.first > WAL_FIRST_BYTE && (alike & wal_set_of_byte(lock.first - 1)))
        lock.first--;
    while (lock.last < WAL_LAST_BYTE && (alike & wal_set_of_byte(lock.last + 1)))
        lock.last++;
    return lock;
}

void wal_sets_expect(struct lock_owner *o, const struct command *lock)
{
    o->wal.asked = asked_bits(o) | wal_set_of_lock(lock);
}

bool wal_sets_unlock_is_local(const struct lock_owner *o, const struct command *unlock)
{
    return o->wal.has_claim && wal_set_is_all_of(unlock) &&
           !(wal_set_in_cluster(o) & wal_set_of_lock(unlock));
}

void wal_sets_release(struct mount *m, struct lock_owner *o, const struct command *unlock)
{
    wal_sets_clear_local(o, wal_set_of_lock(unlock));
    if (wal_users_byte_is_in(unlock->offset, unlock->size))
        lock_owner_set_claim(m, o, false);
}

/* A process that dies in a transaction may leave a change in flight. */
void wal_sets_note_close(const struct inode *inode, const struct lock_owner *o)
{
    if (held_bits(o) && (o->wal.has_claim || inode->shared_memory))
        inode->mount->files->unknown_changes++;
}
