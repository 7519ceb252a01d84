/* SPDX-License-Identifier: Apache-2.0
 *
 * What store/state holds. */
#pragma once

#include "node/base/feature.h"
#include "node/base/small_file.h"
#include "node/store/store.h"
#include "ring/epoch.h"

enum { STORE_BOOT_SIZE = 64 };
#define STORE_STATE_MAGIC        UINT64_C(0x3165746174737331) /* "1sstate1" */
/* This magic keeps versions that know no purging from opening a log with purge records. */
#define STORE_STATE_MAGIC_PURGED UINT64_C(0x3265746174737331)

struct state_file {
    uint64_t store_id, incarnation;
    uint64_t purged_below;    /* as in struct store_options */
    uint64_t outdated_below;  /* likewise */
    uint64_t horizon;         /* the store has received all records from before this epoch */
    uint64_t entered_wall_ms; /* when the loop last entered an epoch; 0: not known */
    struct store_log_end log_end;
    unsigned loops; /* parts of the store; 0: a node before 0.2 did not say */
    bool clean, lost_history;
    bool recovered; /* it was compared with all other owners: the layout need not name its id */
    struct bytes layout; /* encoded: under which the node served from this store; empty: none */
    struct bytes epoch;  /* encoded: the last one that the loop confirmed; empty: none */
    bool trusted;        /* no start since the last comparison may have been a restore */
    uint64_t starts;     /* those in which the loop met a member */
    struct bytes peer_starts; /* as peers_save_starts encodes them */
    struct bytes sorted;    /* the buckets that have a sorted index, as sorted_save encodes them */
    struct bytes solo_runs; /* as in proto/model/solo.h */
    struct bytes bookmarks; /* as bookmarks_save encodes them; empty unless the stop was clean */
    struct bytes moments;   /* as in struct kept_deletes */
    struct bytes withheld_runs; /* solo runs of the store of which this one is a copy */
    struct bytes member_stores; /* as in node/cluster/member_stores.h */
    struct store_scrub_place scrub;
    char boot_id[STORE_BOOT_SIZE];
};

/* Versions without epochs stored none. They served in the first one. */
static inline uint64_t state_file_epoch_number(const struct state_file *file)
{
    return file->epoch.size > 0 ? epoch_encoded_number(file->epoch) : 1;
}

/* Beside the features of clusters, FORMAT can name this one, which concerns only its own store. */
#define STORE_FEATURE_COMPRESSION (UINT32_C(1) << 31)

/* The last line of store/FORMAT may be "features" and names. Takes it off `*format`, and adds these
 * features to the set. False: this version does not know one, and must not open the store. */
MUST_CHECK bool store_format_take_features(struct bytes *format, uint32_t *features,
                                           char ret_error[static NODE_ERROR_SIZE]);
void store_format_append_features(struct buffer *format, uint32_t features);

/* Appends everything but the digest at the end (small_file_end). */
void state_file_encode(const struct state_file *file, struct buffer *buffer);
enum state_file_outcome { STATE_FILE_E_DAMAGED = 1, STATE_FILE_E_CUT };
MUST_CHECK int state_file_decode(struct bytes bytes, struct state_file *ret_file);
