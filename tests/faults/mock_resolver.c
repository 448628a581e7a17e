/* SPDX-License-Identifier: MIT */
/*
 * mock_resolver.c - host names from files, for the process that preloads this. DNS is never asked.
 *
 *     LD_PRELOAD=…/mock_resolver.so  MOCK_RESOLVER=DIR  program…
 *
 *     DIR/NAME        its numeric addresses, separated by white space; without it, NAME is unknown
 *     DIR/NAME.stall  a lookup makes DIR/NAME.stalled, and waits until this file is gone
 *     DIR/NAME.last   the next lookup removes this file and DIR/NAME, after it has read that
 *     DIR/slow        a lookup of a known name makes DIR/slowed, and takes SLOW_S seconds
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { SLOW_S = 6 }; /* as when the first server of resolv.conf is dead */

typedef int lookup_function(const char *name, const char *service, const struct addrinfo *hints,
                            struct addrinfo **found);

static const char *path_of(const char *name, const char *suffix, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%s%s", getenv("MOCK_RESOLVER"), name, suffix);
    return path;
}

static void touch(const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0)
        close(fd);
}

static void delay(void)
{
    char path[PATH_MAX];
    if (access(path_of("slow", "", path), F_OK) < 0)
        return;
    touch(path_of("slowed", "", path));
    sleep(SLOW_S);
}

static void stall(const char *name)
{
    char path[PATH_MAX];
    if (access(path_of(name, ".stall", path), F_OK) < 0)
        return;
    touch(path_of(name, ".stalled", path));
    while (access(path_of(name, ".stall", path), F_OK) == 0)
        nanosleep(&(struct timespec){.tv_nsec = 5000000}, NULL);
}

/* The C library frees a list entry by entry, so lists of its own can be joined. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *req,
                struct addrinfo **pai)
{
    char path[PATH_MAX], address[64];
    lookup_function *real;
    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    const struct addrinfo numeric = {.ai_flags = AI_NUMERICHOST,
                                     .ai_socktype = req ? req->ai_socktype : 0};
    stall(name);
    FILE *file = fopen(path_of(name, "", path), "re");
    if (!file)
        return real(name, service, &numeric, pai);
    delay();
    struct addrinfo **end = pai;
    *pai = NULL;
    while (fscanf(file, "%63s", address) == 1 && real(address, service, &numeric, end) == 0)
        while (*end)
            end = &(*end)->ai_next;
    fclose(file);
    if (unlink(path_of(name, ".last", path)) == 0)
        unlink(path_of(name, "", path));
    return *pai ? 0 : EAI_NONAME;
}
