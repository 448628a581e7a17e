/* SPDX-License-Identifier: MIT */
#include "kernel/rw_lock.h"

#include "machine/fiber.h"

static void take(struct rw_lock *lock, bool writes)
{
    const unsigned ticket = lock->arrived++;
    while (ticket != lock->admitted || lock->has_writer || (writes && lock->readers))
        fiber_wait(lock, NEVER);
    lock->admitted++;
    lock->has_writer = writes;
    lock->readers += !writes;
    if (!writes && lock->arrived != lock->admitted)
        fiber_wake(lock);
}

void rw_lock_read(struct rw_lock *lock)
{
    take(lock, false);
}

void rw_lock_write(struct rw_lock *lock)
{
    take(lock, true);
}

void rw_lock_release(struct rw_lock *lock)
{
    lock->readers -= !lock->has_writer;
    lock->has_writer = false;
    if (lock->arrived != lock->admitted)
        fiber_wake(lock);
}

bool rw_lock_blocks_readers(const struct rw_lock *lock)
{
    return lock->has_writer || lock->arrived != lock->admitted;
}
