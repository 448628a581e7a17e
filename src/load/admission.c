/* SPDX-License-Identifier: MIT */
#include "load/admission.h"

#include <assert.h>

#include "base/memory.h"
#include "formats/deadlines.h"

enum {
    PRICE = 2,                 /* of work, in time */
    SMALL_DEBT_US = 50 * 1000, /* up to this an account keeps its window, */
    CREDIT_US = 250 * 1000,    /* and up to this one ticket */

    COSTLY_US = 10 * 1000, /* of processor time */
    OVERLOAD_US = 2 * 1000 * 1000,
    BACKLOG_GAP_US = 10 * 1000 * 1000, /* without a costly command: the backlog has ended */
};

struct admission_account {
    struct map_link by_sender;
    struct list_link link; /* in `waiting` while it has a queue, in `idle` without tickets */
    struct list queue;
    uint32_t tickets;
    uint64_t admitted_weight;
    uint64_t paid_us; /* when its debt will be */

    uint64_t backlog_us; /* the work of its costly commands, since it last had no ticket */
    uint64_t costly_us;  /* when the last of them was charged */
};

static struct admission_account *account_at(struct list_link *link)
{
    return list_entry(link, struct admission_account, link);
}

/* ---- Accounts ---- */

static void free_account(struct admission_control *a, struct admission_account *account)
{
    assert(account->tickets == 0 && account->admitted_weight == 0);
    list_remove(&account->link);
    map_remove(&a->accounts, &account->by_sender);
    memory_free(account);
}

static void free_paid(struct admission_control *a, uint64_t now_us)
{
    struct admission_account *oldest;
    while ((oldest = account_at(list_first(&a->idle))) && oldest->paid_us <= now_us)
        free_account(a, oldest);
}

static struct admission_account *get_account(struct admission_control *a, uint64_t sender,
                                             uint64_t now_us)
{
    struct admission_account *account =
        map_entry(map_find(&a->accounts, sender), struct admission_account, by_sender);
    assert(sender != 0);
    if (account)
        return account;
    free_paid(a, now_us);
    account = memory_zalloc(sizeof(*account));
    list_init(&account->queue);
    list_push_back(&a->idle, &account->link);
    map_insert(&a->accounts, sender, &account->by_sender);
    return account;
}

/* Puts it last in the list that it belongs in, if any. */
static void file_account(struct admission_control *a, struct admission_account *account)
{
    list_unlink(&account->link);
    if (!list_is_empty(&account->queue))
        list_push_back(&a->waiting, &account->link);
    else if (account->tickets == 0)
        list_push_back(&a->idle, &account->link);
}

void admission_init(struct admission_control *a)
{
    map_init(&a->accounts);
    list_init(&a->waiting);
    list_init(&a->idle);
    a->heavy_weight = 0;
}

void admission_close(struct admission_control *a)
{
    free_paid(a, UINT64_MAX);
    assert(a->accounts.count == 0 && a->heavy_weight == 0);
    map_close(&a->accounts);
}

/* ---- Tickets ---- */

static uint64_t heavy_weight(const struct ticket *ticket)
{
    return ticket->weight > ADMISSION_LIGHT ? ticket->weight : 0;
}

static bool fits(uint64_t admitted, uint64_t weight, uint64_t most)
{
    return admitted == 0 || admitted + weight <= most;
}

static bool account_allows(const struct ticket *ticket, uint64_t now_us)
{
    const struct admission_account *account = ticket->account;
    uint64_t window = account->paid_us <= now_us + SMALL_DEBT_US ? ADMISSION_WINDOW : 0;
    return account->paid_us <= now_us + CREDIT_US &&
           fits(account->admitted_weight, ticket->weight, window);
}

static void admit(struct admission_control *a, struct ticket *ticket)
{
    ticket->state = TICKET_ADMITTED;
    ticket->account->admitted_weight += ticket->weight;
    a->heavy_weight += heavy_weight(ticket);
    file_account(a, ticket->account);
}

static bool total_allows(const struct admission_control *a, const struct ticket *ticket)
{
    return fits(a->heavy_weight, ticket->weight, (uint64_t)2 * ADMISSION_WINDOW);
}

bool admission_ask(struct admission_control *a, struct ticket *ticket, uint64_t sender,
                   uint64_t now_us)
{
    struct admission_account *account = get_account(a, sender, now_us);
    bool had_queue = !list_is_empty(&account->queue);
    assert(ticket->state == TICKET_NONE);
    ticket->account = account;
    account->tickets++;
    if (!had_queue && account_allows(ticket, now_us) &&
        (!heavy_weight(ticket) || (!admission_has_waiters(a) && total_allows(a, ticket)))) {
        admit(a, ticket);
        return true;
    }
    ticket->state = TICKET_WAITING;
    (ticket->is_retry ? list_push_front : list_push_back)(&account->queue, &ticket->link);
    if (!had_queue)
        file_account(a, account);
    return false;
}

/* No heavy ticket passes one that waits for the total, or the heaviest would starve. */
struct ticket *admission_next(struct admission_control *a, uint64_t now_us)
{
    bool total_is_full = false;
    list_for_each_entry (struct admission_account, account, &a->waiting, link) {
        struct ticket *ticket = list_entry(list_first(&account->queue), struct ticket, link);
        if (!account_allows(ticket, now_us))
            continue;
        if (heavy_weight(ticket) && (total_is_full || !total_allows(a, ticket))) {
            total_is_full = true;
            continue;
        }
        list_remove(&ticket->link);
        admit(a, ticket);
        return ticket;
    }
    return NULL;
}

void admission_end(struct admission_control *a, struct ticket *ticket)
{
    struct admission_account *account = ticket->account;
    if (ticket->state == TICKET_NONE)
        return;
    if (ticket->state == TICKET_WAITING) {
        list_remove(&ticket->link);
    } else {
        account->admitted_weight -= ticket->weight;
        a->heavy_weight -= heavy_weight(ticket);
    }
    ticket->state = TICKET_NONE;
    ticket->account = NULL;
    if (--account->tickets == 0)
        account->backlog_us = 0;
    if (list_is_empty(&account->queue))
        file_account(a, account);
}

/* ---- Work ---- */

static uint64_t backlog_us(const struct admission_account *account, uint64_t now_us)
{
    return now_us < account->costly_us + BACKLOG_GAP_US ? account->backlog_us : 0;
}

void admission_charge(struct admission_control *a, uint64_t sender, struct work work,
                      uint64_t now_us)
{
    struct admission_account *account = get_account(a, sender, now_us);
    uint64_t debt_us =
        (account->paid_us > now_us ? account->paid_us - now_us : 0) + PRICE * work.elapsed_us;
    account->paid_us =
        now_us + (debt_us < ADMISSION_MOST_DEBT_US ? debt_us : ADMISSION_MOST_DEBT_US);
    if (work.cpu_us < COSTLY_US || account->tickets < 2)
        return;
    account->backlog_us = backlog_us(account, now_us) + work.elapsed_us;
    account->costly_us = now_us;
}

uint64_t admission_overloader(const struct admission_control *a, uint64_t now_us)
{
    uint64_t sender = 0, most_us = OVERLOAD_US;
    map_for_each (link, &a->accounts) {
        uint64_t us = backlog_us(map_entry(link, struct admission_account, by_sender), now_us);
        if (us >= most_us) {
            most_us = us;
            sender = link->key;
        }
    }
    return sender;
}
