/* SPDX-License-Identifier: MIT */
/* stubs_restart.c - a daemon has no keeper, no record of its locks, and no successor. */
#include <sys/types.h>

#include "daemon/successor.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

/* clang-format off */
WRAP(void *, supervisor_start, const void *options) { return NULL; }
WRAP(void *, mount_take_over, const void *options, void *given_up) { return NULL; }
WRAP(void *, planned_stop_open_deposit, const void *options, uint64_t key, void *h) { return NULL; }
WRAP(void, mount_abandon, const char *dir, const char *mountpoint, const void *h) {}
WRAP(void *, lock_record_open, const char *mountpoint, dev_t device) { return NULL; }
WRAP(uint32_t, lock_record_add, void *record, const void *entry) { return 0; }
WRAP(void, lock_record_read_earlier, const char *mountpoint, void *found, void *ctx) {}
WRAP(int, posix_spawn, void) { fail("simulator: posix_spawn() is not modelled"); }

int successor_ask(struct handover *h, const struct handover_reread *reread,
                  char answer[SUCCESSOR_TEXT_BYTES]) { fail("simulator: there is no successor"); }
void successor_exec(struct handover *h) { fail("simulator: there is no successor"); }
void successor_go_back(struct handover *predecessor, const char *why) {}
void successor_note_failure(const char *why) {}
/* clang-format on */
