/* SPDX-License-Identifier: MIT */
#include "csi/busy.h"

#include <pthread.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct list all = {{&all.head, &all.head}};

bool busy_enter(struct busy *busy, enum busy_kind kind, const char *name, struct reply *reply)
{
    bool taken = false;
    *busy = (struct busy){.kind = kind, .name = name};
    pthread_mutex_lock(&lock);
    list_for_each_entry (struct busy, other, &all, link)
        taken = taken || (other->kind == kind && strcmp(other->name, name) == 0);
    if (!taken)
        list_push_back(&all, &busy->link);
    pthread_mutex_unlock(&lock);
    return !taken || reply_fail(reply, GRPC_ABORTED, "an earlier call for %s still runs", name);
}

void busy_leave(struct busy *busy)
{
    pthread_mutex_lock(&lock);
    list_remove(&busy->link);
    pthread_mutex_unlock(&lock);
}
