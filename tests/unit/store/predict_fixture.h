/* SPDX-License-Identifier: MIT */
/*
 * predict_fixture.h - two volumes whose commands are predicted first, and applied later.
 *
 * Predicted commands wait in one queue. Each gets the time that will be its entry's stamp, so
 * nothing else may be applied while they wait, except by enqueue().
 */
#ifndef RAFTFS_TESTS_STORE_PREDICT_FIXTURE_H
#define RAFTFS_TESTS_STORE_PREDICT_FIXTURE_H

#include "volume_fixture.h"

#include "store/predict/overlay.h"
#include "store/predict/predict.h"

enum { DELEGATED = 2, MOST_QUEUED = 64 };

extern struct delegated {
    uint64_t root;
    struct store_volume row; /* as of its last retirement */
    struct predictor *predictor;
    uint64_t accepted;
    uint64_t applied;
} delegated[DELEGATED];

extern struct sender holder;         /* this node's session */
extern struct prediction prediction; /* the last one */
extern unsigned queued;

int predict_setup(void **state);
int predict_setup_in_store(void); /* the part after harness_setup() */
int predict_teardown(void **state);

struct command command_of_name(enum command_op op, uint64_t parent, const char *name);

/* If the command is predicted, it is accepted and queued. */
bool predict(struct delegated *volume, struct command c);

/* Queues a command of this session that is not predicted, and must succeed. */
void enqueue(struct sender *sender, struct command c);

/* The result of the last queued command will have this mtime, and not the predicted one. */
void expect_mtime(int64_t mtime_ns);

/* Applies the first of the queued commands. Each result must be the predicted one. */
void apply_queued(unsigned count);

/* Retires what is applied, and reads the volumes' rows again. */
void retire(void);
void drain(void);

/* Drains the queue, and applies the command in the usual way. */
int apply_unpredicted(struct command c);

/* A version may be higher than predicted. */
void assert_as_predicted(const struct store_attr *predicted, const struct store_attr *applied);

#endif
