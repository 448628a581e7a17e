/* SPDX-License-Identifier: MIT */
#include "store/tables/hooks.h"

#include "store/apply/change_set.h"
#include "store/apply/expiry.h"
#include "store/capture/effects.h"
#include "store/locks/shm_names.h"
#include "store/orphans/orphans.h"

const struct table_hooks table_hooks = {
    .inode_added = change_set_new_inode,
    .inode_changed = change_set_inode,
    .name_changed = change_set_name,
    .renamed = change_set_rename,
    .add_effect = effects_add,
    .add_row_effect = effects_add_row,
    .add_name_effect = effects_add_name,
    .add_rename_effect = effects_add_rename,
    .note_volume = effects_note_volume,
    .note_credentials = effects_note_credentials,
    .renew_expiry = expiry_note_change,
    .note_shm_name = shm_names_note,
    .note_all_shm_names = shm_names_note_all,
    .orphan_needs_rows = orphans_need_rows,
};
