/* SPDX-License-Identifier: MIT */
/*
 * signals.h - defers the signals that would kill a command with its work half done.
 *
 * They are blocked and stay pending, so none interrupts a transaction, whose outcome would then be
 * unknown. SIGINT, SIGQUIT and SIGTERM ask the command to stop. SIGHUP does not: no terminal is
 * left to show how far it got. In the end the process dies of the signal, as its parent expects.
 *
 * Only for a process with one thread.
 */
#ifndef RAFTFS_CTL_SIGNALS_H
#define RAFTFS_CTL_SIGNALS_H

/* A signal that was inherited as ignored or blocked stays so. It may be called again. */
void signals_defer(void);

/* Whether one has arrived. */
bool signals_are_pending(void);

/* The name of one that has arrived and asks to stop, such as "SIGINT"; or NULL. */
const char *signals_stop_request(void);

/* Last in main(). It does not return if one has arrived. */
void signals_deliver(void);

#endif
