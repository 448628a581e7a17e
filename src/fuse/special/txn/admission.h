/* SPDX-License-Identifier: MIT */
/*
 * admission.h - keeps one user's transactions from holding up everybody else's requests.
 *
 * Each user has three accounts (load/admission.h): for light commands, for heavy ones, and for
 * heavy queries, which occupy libuv's pool. So a server's cheap transactions never wait behind the
 * costly ones that it runs for other callers.
 *
 * A request that waits here is parked: it has changed nothing, and a restart hands it over.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_TXN_ADMISSION_H
#define RAFTFS_FUSE_TXN_ADMISSION_H

#include "fuse/request/timer.h"
#include "load/admission.h"

struct mount;
struct request;
struct store_result;

/* A mount's. */
struct txn_admission {
    struct admission_control accounts;
    struct timer poll;
    uint32_t admitted; /* counts; the waiters' progress */
};

/* A request's; all zero at first. */
struct txn_ticket {
    struct ticket ticket;
    struct request *request;
    uint64_t sender;
};

/* A large change is heavy at any weight, since it is charged its flight (load/bulk.h). */
enum txn_kind { TXN_CHANGE, TXN_LARGE_CHANGE, TXN_QUERY };

void txn_admission_init(struct txn_admission *all);

/* The flow resumes once it is admitted; or with r->wait_status < 0 at unmount. */
void txn_admission_ask(struct txn_ticket *t, struct request *r, uint32_t uid, uint64_t weight,
                       enum txn_kind kind);

/* With the outcome of its command, if it has sent one. Accepts a ticket in any state. */
void txn_admission_end(struct txn_ticket *t, int status, const struct store_result *result);

/* For mount_overloading_user() of mount.h. */
bool txn_admission_find_overloader(struct mount *m, uint64_t now_us, uint32_t *uid);

#endif
