/* SPDX-License-Identifier: MIT */
/*
 * resolver.c - looks host names up, each on a thread of its own.
 *
 * getaddrinfo(3) can take many seconds, and cannot be cancelled. On libuv's pool it would wait
 * behind reads of a stalled disk and delay others in turn, and the loop could not close before it
 * has returned. So its thread is detached, and closing the net abandons the lookup. Each peer and
 * each RPC has at most one lookup in progress.
 *
 * A lookup belongs to the loop, or to its thread once it is abandoned. One lock for all nets guards
 * that, since a thread may outlive its net.
 */
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "raft/net/net_state.h"

struct net_lookup {
    struct net_lookup *next;
    struct raft_net *net; /* NULL: abandoned */
    bool finished;

    char host[RAFT_ADDRESS_BYTES];
    char port[RAFT_ADDRESS_BYTES];
    unsigned nth;
    net_resolved_fn *done;
    uint64_t key;

    int status;
    struct sockaddr_storage address; /* AF_UNSPEC: there is none */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* Through libuv, for its error codes and international names; without a callback it waits. */
int net_getaddrinfo(const char *host, const char *port, struct addrinfo **found)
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

/* A lookup that a thread waits for. Whichever of the two is done with it last frees it. */
struct awaited {
    char host[RAFT_ADDRESS_BYTES];
    char port[RAFT_ADDRESS_BYTES];
    pthread_cond_t ended;
    bool finished;
    bool abandoned;
    int status;
    struct addrinfo *found;
};

static void free_awaited(struct awaited *a)
{
    uv_freeaddrinfo(a->found);
    pthread_cond_destroy(&a->ended);
    memory_free(a);
}

static void *look_up_awaited(void *arg)
{
    struct awaited *a = arg;
    a->status = net_getaddrinfo(a->host, a->port, &a->found);
    pthread_mutex_lock(&lock);
    a->finished = true;
    pthread_cond_signal(&a->ended);
    if (a->abandoned)
        free_awaited(a);
    pthread_mutex_unlock(&lock);
    return NULL;
}

int net_getaddrinfo_within(const char *host, const char *port, unsigned limit_ms,
                           struct addrinfo **found)
{
    if (limit_ms == 0)
        return net_getaddrinfo(host, port, found);
    pthread_t thread;
    uint64_t until_us = clock_mono_us() + (uint64_t)limit_ms * 1000;
    struct awaited *a = memory_zalloc(sizeof(*a));
    snprintf(a->host, sizeof(a->host), "%s", host);
    snprintf(a->port, sizeof(a->port), "%s", port);
    pthread_cond_init(&a->ended, NULL);
    thread_start(&thread, "resolver", look_up_awaited, a);
    pthread_detach(thread);
    pthread_mutex_lock(&lock);
    while (!a->finished && thread_wait_until(&a->ended, &lock, until_us))
        continue;
    int status = a->finished ? a->status : UV_ETIMEDOUT;
    *found = a->finished ? a->found : NULL;
    a->abandoned = true;
    if (a->finished) {
        a->found = NULL;
        free_awaited(a);
    }
    pthread_mutex_unlock(&lock);
    return status;
}

static void *look_up(void *arg)
{
    struct net_lookup *l = arg;
    struct addrinfo *all;
    pthread_setname_np(pthread_self(), "resolver");
    l->status = net_getaddrinfo(l->host, l->port, &all);
    const struct addrinfo *found = all;
    for (unsigned i = 0; found && i < l->nth; i++)
        found = found->ai_next;
    if (found)
        memcpy(&l->address, found->ai_addr, found->ai_addrlen);
    uv_freeaddrinfo(all);
    pthread_mutex_lock(&lock);
    l->finished = true;
    if (l->net)
        uv_async_send(&l->net->resolved);
    else
        memory_free(l);
    pthread_mutex_unlock(&lock);
    return NULL;
}

void net_resolver_start(struct raft_net *net, const char *host, const char *port, unsigned nth,
                        net_resolved_fn *done, uint64_t key)
{
    pthread_t thread;
    struct net_lookup *l = memory_alloc(sizeof(*l));
    *l = (struct net_lookup){.net = net, .nth = nth, .done = done, .key = key};
    snprintf(l->host, sizeof(l->host), "%s", host);
    snprintf(l->port, sizeof(l->port), "%s", port);
    int error = pthread_create(&thread, NULL, look_up, l);
    if (error) {
        memory_free(l);
        done(net, key, NULL, uv_translate_sys_error(error));
        return;
    }
    pthread_detach(thread);
    l->next = net->lookups;
    net->lookups = l;
}

static struct net_lookup *take_finished(struct raft_net *net)
{
    struct net_lookup **at = &net->lookups;
    pthread_mutex_lock(&lock);
    while (*at && !(*at)->finished)
        at = &(*at)->next;
    pthread_mutex_unlock(&lock);
    struct net_lookup *l = *at;
    if (l)
        *at = l->next;
    return l;
}

void net_resolver_deliver(uv_async_t *resolved)
{
    struct raft_net *net = resolved->data;
    for (struct net_lookup *l; (l = take_finished(net));) {
        bool found = l->address.ss_family != AF_UNSPEC;
        l->done(net, l->key, found ? (struct sockaddr *)&l->address : NULL, l->status);
        memory_free(l);
    }
}

void net_resolver_abandon(struct raft_net *net)
{
    pthread_mutex_lock(&lock);
    while (net->lookups) {
        struct net_lookup *l = net->lookups;
        net->lookups = l->next;
        l->net = NULL;
        if (l->finished)
            memory_free(l);
    }
    pthread_mutex_unlock(&lock);
}
