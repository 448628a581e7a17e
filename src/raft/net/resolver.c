/* SPDX-License-Identifier: MIT */
#include "raft/net/resolver.h"

#include <stdio.h>

#include "base/memory.h"
#include "base/thread.h"
#include "raft/raft.h"

struct lookup {
    char host[RAFT_ADDRESS_BYTES];
    char port[RAFT_ADDRESS_BYTES];
    uv_async_t *wake;
    pthread_cond_t ended;
    bool abandoned;
    int status;
    struct addrinfo *found;
};

/* Of `abandoned` and `status`. One for all lookups, so that either side may free its lookup. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void destroy(struct lookup *l)
{
    uv_freeaddrinfo(l->found);
    pthread_cond_destroy(&l->ended);
    memory_free(l);
}

/* Through libuv, for its error codes and international names; without a callback it waits. */
int lookup_now(const char *host, const char *port, struct addrinfo **found)
{
    static const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    uv_loop_t loop;
    uv_getaddrinfo_t request = {0};
    int status = uv_loop_init(&loop);
    if (status == 0) {
        status = uv_getaddrinfo(&loop, &request, NULL, host, port, &hints);
        uv_loop_close(&loop);
    }
    *found = status == 0 ? request.addrinfo : NULL;
    return status;
}

static void finish(struct lookup *l, int status)
{
    pthread_mutex_lock(&lock);
    l->status = status;
    pthread_cond_signal(&l->ended);
    if (l->abandoned)
        destroy(l);
    else if (l->wake)
        uv_async_send(l->wake);
    pthread_mutex_unlock(&lock);
}

static void *run(void *arg)
{
    struct lookup *l = arg;
    finish(l, lookup_now(l->host, l->port, &l->found));
    return NULL;
}

struct lookup *lookup_start(const char *host, const char *port, uv_async_t *wake)
{
    struct lookup *l = memory_alloc(sizeof(*l));
    *l = (struct lookup){.wake = wake, .status = LOOKUP_PENDING};
    snprintf(l->host, sizeof(l->host), "%s", host);
    snprintf(l->port, sizeof(l->port), "%s", port);
    pthread_cond_init(&l->ended, NULL);
    int error = thread_try_detached("resolver", run, l);
    if (error)
        finish(l, uv_translate_sys_error(error));
    return l;
}

int lookup_result(struct lookup *l, uint64_t until_us, const struct addrinfo **found)
{
    pthread_mutex_lock(&lock);
    while (l->status == LOOKUP_PENDING && until_us && thread_wait_until(&l->ended, &lock, until_us))
        continue;
    int status = l->status;
    pthread_mutex_unlock(&lock);
    *found = status == 0 ? l->found : NULL;
    return status;
}

void lookup_free(struct lookup *l)
{
    if (!l)
        return;
    pthread_mutex_lock(&lock);
    l->abandoned = true;
    if (l->status != LOOKUP_PENDING)
        destroy(l);
    pthread_mutex_unlock(&lock);
}
