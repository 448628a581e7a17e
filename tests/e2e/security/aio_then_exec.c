/* SPDX-License-Identifier: MIT */
/*
 * aio_then_exec PROGRAM [TEXT] - a request that may outlive its caller, for test_authority.py.
 *
 * A child submits a write of TEXT to standard input by AIO, or a read without TEXT, and then
 * executes `PROGRAM 1000`. It shares its memory with the parent, so execve(2) does not wait for the
 * request. The parent prints its result, and then what a read of the descriptor has returned.
 */
#include <linux/aio_abi.h>
#include <sched.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static aio_context_t context;
static struct iocb request;
static char data[4096];
static alignas(16) char stack[65536];

static int submit_and_execute(void *program)
{
    struct iocb *list[] = {&request};
    if (syscall(SYS_io_submit, context, 1, list) == 1)
        execl(program, program, "1000", NULL);
    _exit(1);
}

int main(int argc, char **argv)
{
    struct io_event event;
    const char *text = argc > 2 ? argv[2] : NULL;
    request = (struct iocb){.aio_lio_opcode = text ? IOCB_CMD_PWRITE : IOCB_CMD_PREAD,
                            .aio_buf = (uintptr_t)(text ? text : data),
                            .aio_nbytes = text ? strlen(text) : sizeof(data) - 1};
    if (argc < 2 || syscall(SYS_io_setup, 1, &context) != 0)
        return 1;
    pid_t child =
        clone(submit_and_execute, stack + sizeof(stack), CLONE_VM | CLONE_VFORK | SIGCHLD, argv[1]);
    if (child < 0 || syscall(SYS_io_getevents, context, 1, 1, &event, NULL) != 1)
        return 1;
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    if (text && read(STDIN_FILENO, data, sizeof(data) - 1) < 0)
        return 1;
    printf("%lld\n%s", (long long)event.res, data);
    return 0;
}
