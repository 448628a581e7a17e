/* SPDX-License-Identifier: MIT */
/*
 * unit_conf.h - checks /etc/raftfs/NAME.conf, the environment file of the systemd unit.
 *
 * The daemon gets its options from systemd, which drops in silence what it does not understand. A
 * node could so start without -key, or bootstrap a cluster of its own. So the daemon reads the file
 * too, and names whatever has no effect in the log and in `health:` (host/misconfig.h): a wrapped
 * line, a setting or option that a later one replaces, an unknown variable, an edit since the
 * start. It never quotes a value, which may be a key.
 *
 * raftfs-http checks its own file likewise, but only at its start.
 *
 * The unit names the file in $RAFTFS_UNIT_CONF. Without that, or if only systemd can read the file,
 * nothing is checked. The state belongs to the process. Thread: the main one.
 */
#ifndef RAFTFS_HOST_UNIT_CONF_H
#define RAFTFS_HOST_UNIT_CONF_H

#include "formats/handover.h"

enum unit_conf_verdict {
    UNIT_CONF_GOOD,
    UNIT_CONF_PARTLY_IGNORED, /* stops a first start; a member is of more use running */
    UNIT_CONF_UNUSABLE,       /* all of OPTIONS or MOUNTPOINT is lost, as after `export` */
};

bool unit_conf_is_used(void);

/* At an ordinary start, before the arguments are parsed, which changes them. */
enum unit_conf_verdict unit_conf_open(char **argv);

/* Likewise after a restart in place. */
void unit_conf_resume(char **argv, const struct handover *predecessor);
void unit_conf_save(struct handover *successor);

/*
 * For --check-conf, after unit_conf_open(). Prints each line of that file that would have
 * no effect, and then returns false. Otherwise appends the words of `$OPTIONS $MOUNTPOINT`, each
 * with its NUL.
 */
bool unit_conf_read_words(const char *path, struct array *words);

/* Reads the file again. */
void unit_conf_check(void);

/*
 * For a restart in place with the file's options. Appends to `next` the command line `words` with
 * today's OPTIONS= in place of those in effect; in both, each word ends with a NUL. Adds the new
 * settings to `h`, for unit_conf_resume(). False, with a line in `why`, if any of the file would
 * have no effect.
 */
bool unit_conf_reread(const struct array *words, struct array *next, struct handover *h, char *why,
                      size_t why_bytes);

#endif
