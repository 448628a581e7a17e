/* SPDX-License-Identifier: MIT */
/*
 * service.h - notifies the service manager, as sd_notify(3) does: one datagram of NAME=VALUE lines
 * to the socket that NOTIFY_SOCKET names.
 *
 * Without NOTIFY_SOCKET nothing is sent. Nothing waits for a full socket. Any thread.
 */
#ifndef RAFTFS_HOST_SERVICE_H
#define RAFTFS_HOST_SERVICE_H

#include <stdint.h>

enum { SERVICE_NAME_BYTES = 256 };

/* The mount serves: units that are ordered after this one may start. */
void service_ready(void);

/* Sends that again if the socket was full. To be called now and then. */
void service_resend(void);

/* How often to call service_alive(). 0: there is no watchdog. */
uint64_t service_alive_ms(void);

/* Resets the watchdog, which otherwise kills and restarts the daemon. */
void service_alive(void);

/* The watchdog's limit, if there is no service manager to enforce it; else 0. */
uint64_t service_own_watchdog_s(void);

/* Counts a second, and returns their number since service_alive(); 0 before its first call. */
unsigned service_count_silence(void);

/* Whether systemd runs this process as raftfs@NAME. */
bool service_instance(char name[SERVICE_NAME_BYTES]);

/* Sends the data directory to raftfs-keeper@NAME.socket. 0, or a negative errno. */
int service_start_keeper(const char *name, const char *dir);

#endif
