/* SPDX-License-Identifier: MIT */
/*
 * misconfig.h - files of settings that do not say what is in effect: they were edited after they
 * were read, or a part of them is ignored. The next start would behave differently, or fail, so
 * `health:` must say so.
 *
 * The state belongs to the process. Any thread.
 */
#ifndef RAFTFS_HOST_MISCONFIG_H
#define RAFTFS_HOST_MISCONFIG_H

enum misconfig_file { MISCONFIG_CONF_FILE, MISCONFIG_KEY_FILE, MISCONFIG_FILES };

enum { MISCONFIG_BYTES = 640 };

/* The text names the file, the cause and the remedy; "": all is well. Returns whether it is new. */
bool misconfig_set(enum misconfig_file file, const char *text);

/* One line, or "" and false. */
bool misconfig_get(enum misconfig_file file, char out[MISCONFIG_BYTES]);

#endif
