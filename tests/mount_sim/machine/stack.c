/* SPDX-License-Identifier: MIT */
#include "machine/stack.h"

#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "schedule/outcome.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#include <sanitizer/lsan_interface.h>
enum { STACK_BYTES = 1024 * 1024 };
#else
enum { STACK_BYTES = 256 * 1024 };
#endif

enum { GUARD_BYTES = 64 * 1024 };

#ifdef __x86_64__

enum { SAVED_REGISTERS = 6 };

/* Pushes the registers that a callee must save, and pops those of the other stack. */
void stack_jump(void **from, void **to);
__asm__(".pushsection .text\n"
        ".type stack_jump, @function\n"
        "stack_jump:\n"
        "    push %rbp; push %rbx; push %r12; push %r13; push %r14; push %r15\n"
        "    mov %rsp, (%rdi)\n"
        "    mov (%rsi), %rsp\n"
        "    pop %r15; pop %r14; pop %r13; pop %r12; pop %rbx; pop %rbp\n"
        "    ret\n"
        ".size stack_jump, . - stack_jump\n"
        ".popsection\n");

static void set_entry(struct stack *stack, void (*begin)(void))
{
    uintptr_t *top = (uintptr_t *)((char *)stack->bottom + stack->bytes);
    *--top = 0; /* where `begin` would return to: it ends a backtrace */
    *--top = (uintptr_t)begin;
    for (int i = 0; i < SAVED_REGISTERS; i++)
        *--top = 0;
    stack->saved = top;
}

#else

static ucontext_t *context_in(void **saved)
{
    if (!*saved)
        *saved = calloc(1, sizeof(ucontext_t));
    return *saved;
}

static void stack_jump(void **from, void **to)
{
    swapcontext(context_in(from), context_in(to));
}

static void set_entry(struct stack *stack, void (*begin)(void))
{
    ucontext_t *context = context_in(&stack->saved);
    getcontext(context);
    context->uc_stack = (stack_t){.ss_sp = (void *)stack->bottom, .ss_size = stack->bytes};
    makecontext(context, begin, 0);
}

#endif

#ifdef __SANITIZE_ADDRESS__

/* LSan cannot see the fibers' stacks, and an ended daemon frees nothing. */
int __lsan_is_turned_off(void)
{
    return 1;
}

static struct stack *left; /* ASan says where it is, which is news for the thread's own */

static void note_leaving(struct stack *from, const struct stack *to, void **fake_stack)
{
    left = from;
    __sanitizer_start_switch_fiber(fake_stack, to->bottom, to->bytes);
}

static void note_arrived(void *fake_stack)
{
    __sanitizer_finish_switch_fiber(fake_stack, &left->bottom, &left->bytes);
}

/* Only what lies above the point at which its last fiber stopped can be poisoned. */
static void clean(const struct stack *stack)
{
    const char *top = (const char *)stack->bottom + stack->bytes;
    const char *from = stack->saved;
    if (from < (const char *)stack->bottom || from > top)
        from = stack->bottom;
    __asan_unpoison_memory_region(from, (size_t)(top - from));
}

#else

#define note_leaving(from, to, fake_stack) ((void)(fake_stack))
#define note_arrived(fake_stack)           ((void)(fake_stack))
#define clean(stack)                       ((void)(stack))

#endif

void stack_prepare(struct stack *stack, void (*begin)(void))
{
    if (stack->bottom) {
        clean(stack);
    } else {
        char *memory = mmap(NULL, GUARD_BYTES + STACK_BYTES, PROT_READ | PROT_WRITE,
                            MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
        if (memory == MAP_FAILED || mprotect(memory, GUARD_BYTES, PROT_NONE) < 0)
            fail("simulator: no memory for a stack");
        *stack = (struct stack){.bottom = memory + GUARD_BYTES, .bytes = STACK_BYTES};
    }
    set_entry(stack, begin);
}

void stack_note_begun(void)
{
    note_arrived(NULL);
}

void stack_switch(struct stack *from, struct stack *to)
{
    void *fake_stack = NULL;
    note_leaving(from, to, &fake_stack);
    stack_jump(&from->saved, &to->saved);
    note_arrived(fake_stack);
}
