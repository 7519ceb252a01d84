/* SPDX-License-Identifier: Apache-2.0
 *
 * The file store/state, which holds what a start must know before it can read the log
 * (node/store/FORMAT.md). */
#pragma once

#include "node/base/feature.h"
#include "node/base/small_file.h"
#include "node/store/store.h"
#include "ring/epoch.h"

enum { STORE_BOOT_SIZE = 64 };
constexpr uint64_t STORE_STATE_MAGIC = 0x3165746174737331; /* "1sstate1" */
/* This magic is used once `purged_below` is set. Releases without purging do not know it, and so
 * refuse to open a log with purge records. */
constexpr uint64_t STORE_STATE_MAGIC_PURGED = 0x3265746174737331;

struct state_file {
    uint64_t store_id, incarnation;
    uint64_t purged_below;    /* as in struct store_options */
    uint64_t outdated_below;  /* as in struct store_options */
    uint64_t horizon;         /* the store has received all records from before this epoch */
    uint64_t entered_wall_ms; /* when the loop last entered an epoch; 0: not known */
    struct store_log_end log_end;
    /* The node's number of event loops, each with its own store. It is 0 in files from before
     * 0.2. */
    unsigned loops;
    bool clean, lost_history;
    /* The store has been compared with all other owners once, so the layout need not name its
     * id. */
    bool recovered;
    /* The encoded layout under which the node last served from this store. It may be empty. */
    struct bytes layout;
    struct bytes epoch; /* The encoded epoch that the loop confirmed last. It may be empty. */
    /* The store may vote on registers without a comparison, because no start since the last
     * comparison can have been a restore. */
    bool trusted;
    uint64_t starts;          /* the number of starts in which this loop has met another member */
    struct bytes peer_starts; /* as peers_save_starts encodes them */
    struct bytes sorted;    /* the buckets that have a sorted index, as sorted_save encodes them */
    struct bytes solo_runs; /* as in proto/model/solo.h */
    struct bytes bookmarks; /* as bookmarks_save encodes them; empty unless the stop was clean */
    struct bytes moments;   /* as in struct kept_deletes */
    /* If this store is a copy of another, these are the solo runs (proto/model/solo.h) of the
     * original. */
    struct bytes withheld_runs;
    struct bytes member_stores; /* as in node/cluster/member_stores.h */
    struct store_scrub_place scrub;
    char boot_id[STORE_BOOT_SIZE];
};

/* Returns the number of the stored epoch. Releases from before epochs stored none, and count as
 * being in epoch 1. */
static inline uint64_t state_file_epoch_number(const struct state_file *file)
{
    return file->epoch.size > 0 ? epoch_encoded_number(file->epoch) : 1;
}

/* The file store/FORMAT lists the cluster's features that the store needs. It can also list
 * compression, which concerns only this store. */
constexpr uint32_t STORE_FEATURE_COMPRESSION = UINT32_C(1) << 31;

/* The last line of store/FORMAT may be the word "features", followed by their names. Cuts that line
 * off `*format`, and adds the features to `*features`. Returns false if this version does not know
 * one of them, and so must not open the store. */
MUST_CHECK bool store_format_take_features(struct bytes *format, uint32_t *features,
                                           char ret_error[static NODE_ERROR_SIZE]);
void store_format_append_features(struct buffer *format, uint32_t features);

/* Appends everything but the digest at the end (small_file_end). */
void state_file_encode(const struct state_file *file, struct buffer *buffer);
enum state_file_outcome { STATE_FILE_E_DAMAGED = 1, STATE_FILE_E_CUT };
MUST_CHECK int state_file_decode(struct bytes bytes, struct state_file *ret_file);
