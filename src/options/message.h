/* SPDX-License-Identifier: MIT */
/* message.h - what the parser of the command line tells the user. */
#ifndef RAFTFS_OPTIONS_MESSAGE_H
#define RAFTFS_OPTIONS_MESSAGE_H

#include "options/options.h"

/* Prints one line on standard error, and returns `status`. */
__attribute__((format(printf, 2, 3))) int options_fail(int status, const char *format, ...);

/* Ends the answer to --help or its like. OPTIONS_DONE; OPTIONS_FAILED if any of it was lost. */
__attribute__((format(printf, 1, 2))) int options_print(const char *format, ...);

#endif
