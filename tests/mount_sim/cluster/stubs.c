/* SPDX-License-Identifier: MIT */
/*
 * stubs.c - the parts of a node that it calls, and that a mount does not need: they do nothing.
 *
 * These are its identity, history, repairs, status and clients. A new call from the node's wiring
 * into one of them needs a line here or in unreached.c.
 */
#include <stdio.h>

#include "base/build.h"
#include "daemon/directory_lock.h"
#include "daemon/signals.h"
#include "daemon/stop_deadline.h"
#include "node/advertising.h"
#include "node/clients/clients.h"
#include "node/clients/survey.h"
#include "node/history/recorder.h"
#include "node/identity/belonging.h"
#include "node/identity/boot_ids.h"
#include "node/identity/datadir.h"
#include "node/identity/directory_check.h"
#include "node/identity/joining.h"
#include "node/identity/keyed.h"
#include "node/identity/listened.h"
#include "node/identity/rollback.h"
#include "node/repair/integrity.h"
#include "node/repair/scrubber.h"
#include "node/repair/store_repair.h"
#include "node/repair/verdict.h"
#include "node/snapshot/fetching.h"
#include "node/snapshot/rescue.h"
#include "node/snapshot/snapshots.h"
#include "node/status/event_lines.h"
#include "node/status/status.h"
#include "node/status/status_facts.h"
#include "node/status/status_files.h"
#include "node/status/watches/clock_watch.h"
#include "node/status/watches/fleet_watch.h"
#include "node/status/watches/health_watch.h"
#include "node/status/watches/progress_watch.h"
#include "node/status/watches/recall_watch.h"
#include "raft/driver/driver.h"
#include "raft/log/log.h"
#include "raft/net/keyring.h"
#include "raft/net/net.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

const char build_text[] = "simulated";

/* clang-format off */
void directory_lock_announce_exit(const char *path) {}
bool signals_await_stop(unsigned ms) { return false; }
void signals_block(void) {}
void stop_deadline_init(uint32_t timeout_ms) {}
void stop_deadline_start(void) {}
void advertising_resume(struct node_options *options, const char *recorded) {}
void advertising_start(struct node *node) {}
void clients_advertised(const struct node_options *options, char out[RAFT_ADDRESS_BYTES]) {}
uint64_t survey_pump(struct node *node, uint64_t now_us) { return UINT64_MAX; }
void survey_take_note(struct node *node, raft_id from, const uint8_t *data, size_t bytes) {}
bool recorder_lacks_name(struct recorder *recorder, uint64_t node) { return false; }
struct recorder *recorder_open(const struct recorder_options *options) { return NULL; }
void recorder_check_disk(struct recorder *recorder, bool takes_snapshot) {}
void recorder_close(struct recorder *recorder, uint64_t most_us) {}
void node_adopt_config(struct node *node, const struct buf *encoded) {}
void node_check_join_option(struct node *node) {}
int boot_ids_load(struct boot_ids *boot_ids, struct store *store) { return 0; }
void boot_ids_close(struct boot_ids *boot_ids) {}
void boot_ids_init(struct boot_ids *boot_ids) {}
int datadir_clear(const struct datadir *dir) { return 0; }
void datadir_close(struct datadir *dir) {}
void node_check_directory(struct node *node) {}
void node_handle_missing_file(struct node *node) {}
bool joining_start(struct joining *joining, struct node *node, bool in_place) { return false; }
int joining_check_refusal(struct joining *joining, char why[RAFT_DRIVER_WHY_BYTES]) { return 0; }
void joining_close(struct joining *joining) {}
void joining_init(struct joining *joining) {}
void joining_note_members(struct joining *joining, uint32_t member_count) {}
void keyed_record(const char *data_dir, struct keyring *keyring) {}
bool listened_load(const char *data_dir, const char *address, char numeric[RAFT_ADDRESS_BYTES])
{ return false; }
void listened_save(const char *data_dir, const char *address, const char *numeric) {}
int node_load_boot_ids(struct node *node) { return 0; }
void node_note_boot_id(struct node *node, uint64_t incarnation, uint64_t boot_id) {}
void node_note_stored_boot_ids(struct node *node) {}
void node_integrity_restored(struct node *node) {}
void node_open_integrity(struct node *node) {}
void scrubber_close(struct scrubber *scrubber) {}
void scrubber_store_replaced(struct scrubber *scrubber) {}
bool store_repair_is_running(const struct node *node) { return false; }
bool store_repair_is_sound(const struct node *node) { return true; }
void store_repair_check(struct node *node) {}
void store_repair_finish(struct node *node) {}
int verdict_load(struct verdict *verdict, struct node *node) { return 0; }
bool fetching_has_advanced(const struct fetching *fetching, uint64_t since_us, bool disk_advanced,
                           uint64_t now_us) { return false; }
void fetching_peer_changed(struct fetching *fetching, raft_id peer) {}
void rescue_applied(struct rescue *rescue) {}
bool snapshots_is_taking(const struct snapshots *snapshots) { return false; }
size_t snapshots_text(struct snapshots *snapshots, char *out, size_t out_bytes) { return 0; }
void snapshots_applied(struct snapshots *snapshots, uint64_t index, uint64_t log_bytes) {}
void snapshots_renew_if_gone(struct snapshots *snapshots) {}
void snapshots_stop(struct snapshots *snapshots) {}
uint64_t clock_watch_pump(struct node *node, uint64_t now_us) { return UINT64_MAX; }
void clock_watch_peer_changed(struct clock_watch *watch, raft_id peer) {}
void clock_watch_take_note(struct node *node, raft_id from, const uint8_t *data, size_t bytes) {}
const char *event_lines_author(const struct node *node, uint64_t incarnation, const char *client)
{ return ""; }
void event_lines_command(struct node *node, struct store_event *events)
{ store_free_events(events); }
void event_lines_leader(struct node *node, const char *name) {}
void event_lines_members(struct node *node, uint64_t index) {}
void event_lines_start(struct node *node) {}
void fleet_watch_check(struct fleet_watch *w, struct store *store) {}
void fleet_watch_close(struct fleet_watch *w) {}
void fleet_watch_init(struct fleet_watch *w) {}
void fleet_watch_log_grant(const struct store_grant *grant, const char *author) {}
void health_watch_line(struct node *node, const struct raft_driver_status *raft,
                       struct health *out) { *out = (struct health){HEALTH_NO_QUORUM, "no quorum"}; }
void health_watch_pump(struct node *node, uint64_t now_us) {}
void progress_watch_close(struct node *node) {}
void progress_watch_pump(struct node *node, uint64_t now_us) {}
void recall_watch_pump(struct recall_watch *watch, struct store *store, bool has_leader,
                       uint64_t now_us) {}
bool status_member(const struct raft_driver_status *raft, unsigned k, char *name,
                   size_t name_bytes, char *text, size_t text_bytes) { return false; }
size_t status_leader(const struct raft_driver_status *raft, char *out, size_t out_bytes)
{ return 0; }
void status_files_pump(struct node *node) {}
void status_files_start(struct node *node) {}
void status_files_stop(struct node *node, bool hands_over) {}
size_t status_facts_metrics(void *ctx, const struct op_stats *op_stats, char *out, size_t out_bytes)
{ return 0; }
size_t status_facts_status(void *ctx, char *out, size_t out_bytes) { return 0; }
int raft_driver_make_log(const char *log_dir, raft_id id, char why[RAFT_DRIVER_WHY_BYTES])
{ return 0; }
bool raft_driver_prepare_stop(struct raft_driver *driver) { return true; }
bool raft_driver_log_is_lost(const struct raft_driver *driver) { return false; }
void raft_log_make_room(const char *dir) {}
void keyring_describe(struct keyring *ring, char out[KEYRING_TEXT_BYTES]) { out[0] = '\0'; }
void raft_net_bound_address(const struct raft_net *net, char out[RAFT_ADDRESS_BYTES])
{ out[0] = '\0'; }
void raft_net_invite_stop(struct raft_net *net) {}
int raft_net_check_listen(const char *listen, char why[RAFT_NET_WHY_BYTES]) { return 0; }
/* clang-format on */
