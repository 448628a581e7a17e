/* SPDX-License-Identifier: MIT */
/*
 * stack.h - a fiber's stack, and the switch from one to another.
 *
 * On x86-64 a switch makes no system call. Elsewhere swapcontext(3) does it. ASan is told of both.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_MACHINE_STACK_H
#define RAFTFS_TESTS_MOUNT_SIM_MACHINE_STACK_H

#include <stddef.h>

/* All zero at first, also for the thread's own stack. */
struct stack {
    const void *bottom;
    size_t bytes;
    void *saved; /* where it goes on */
};

/* The next switch to it calls `begin`, which must not return. Its memory is reused. */
void stack_prepare(struct stack *stack, void (*begin)(void));

/* `begin` calls this first. */
void stack_note_begun(void);

void stack_switch(struct stack *from, struct stack *to);

#endif
