/* SPDX-License-Identifier: Apache-2.0
 *
 * The files beside the log. store/FORMAT says whose store this is, and store/state what has
 * happened to it. */
#pragma once

#include "node/base/loop_message.h"
#include "node/store/store.h"

struct replica;

struct store_files {
    uint32_t features;    /* the features that store/FORMAT names */
    bool has_state;       /* the store is not new */
    bool has_served;      /* the node has served, so store/state has the layout */
    bool recovered;       /* the store has caught up once */
    bool lost_history;    /* the store has lost records that peers may have */
    bool machine_crashed; /* the boot id changed without a clean stop */
    bool crash_unnoted;   /* the log does not record that crash yet (store_options) */
    bool log_noted;       /* store/state names a segment of this run */
    uint64_t note_ms;     /* when a failed store next tries to save store/state */
    /* This field and the next three are as store/state had them at the start. */
    uint64_t stored_incarnation;
    struct store_log_end log_end;
    struct store_scrub_place scrub;
    uint64_t stored_epoch;
    uint64_t purged_below, outdated_below;      /* as in struct store_options */
    struct buffer withheld_runs, member_stores; /* as in struct state_file */
};

/* Reads store/FORMAT and store/state. NODE_E_CONFIG: they do not fit this node. */
MUST_CHECK int replica_load(struct replica *replica, char ret_error[static NODE_ERROR_SIZE]);
void replica_start_serving(struct replica *replica);
void replica_save_state(struct replica *replica, bool clean);
/* Saves the state, now that the loop has confirmed its epoch. */
void replica_save_epoch(struct replica *replica);
/* Saves the state if gossip shows that this member has refilled a new store. */
void replica_note_member(struct replica *replica, uint64_t id);
/* Records in store/state that keys whose records lie below this sequence number may now be
 * purged. */
void replica_note_purge_mark(struct replica *replica, uint64_t mark);
