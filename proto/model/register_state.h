/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of a register, and what requests do to it. Only the proposer, the owner that
 * coordinates those requests, changes a state.
 *
 *     state     flags u8 (1: has a value, 2: ahead, 4: packed) | version u64 | expires_ms u64
 *               | forgotten_ms u64 | u8 count, receipts | if packed: u32 size, packed receipts
 *               | u32 size, value
 *
 * A receipt stores a write's outcome for its retries (receipts.h). The receipt with the latest id
 * is never packed. */
#pragma once

#include "proto/model/register.h"

enum {
    REGISTER_RECEIPTS_MAX = 128, /* longer lists are packed; nodes before 0.5 cannot read that */
    REGISTER_PACKED_RECEIPTS_MAX = 4000, /* enough for 40 s at 100 writes a second */
    REGISTER_EPOCH_VERSIONS = 1 << 24,
    REGISTER_ID_AHEAD_MS = 60000,
};
#define REGISTER_VERSION_MAX       ((UINT64_C(1) << 53) - 1) /* exact as a double */
#define REGISTER_AFTER_VERSION_MAX (UINT64_C(1) << 52)
#define REGISTER_IMPORT_GAP        (UINT64_C(1) << 32)

enum register_action {
    REGISTER_GET,
    REGISTER_PUT,
    REGISTER_DELETE,
    REGISTER_TOUCH,
    REGISTER_ADD,
};

enum register_condition { REGISTER_ALWAYS, REGISTER_IF_EXISTS, REGISTER_IF_MATCH };

struct register_request {
    enum register_action action;
    enum register_condition condition;
    uint64_t match;       /* REGISTER_IF_MATCH: the version; 0: the register must be absent */
    struct request_id id; /* its last 8 bytes name the caller */
    bool retry;           /* another attempt may have been applied, or may still be */
    struct bytes value;
    uint64_t ttl_ms; /* 0: the value never expires */
    bool keep_ttl;   /* a put leaves the expiry of the old value, as an add always does */
    uint64_t after_version;
    int64_t amount, min, max;
};

enum register_verdict {
    /* Receipts store these numbers. */
    REGISTER_DONE = 0,
    REGISTER_CONFLICT,
    REGISTER_OUT_OF_BOUNDS, /* the sum would pass `min` or `max` */
    REGISTER_NO_NUMBER,
    REGISTER_OVERFLOW,
    REGISTER_NO_VERSION, /* it would pass REGISTER_VERSION_MAX */
    /* No receipt stores these. */
    REGISTER_ID_TOO_OLD, /* an earlier attempt's receipt may have been dropped */
    REGISTER_ID_AHEAD,
};

struct register_outcome {
    enum register_verdict verdict;
    bool changed;      /* this attempt has changed the state */
    uint64_t version;  /* the new version after a write, else the current one; 0: absent */
    int64_t sum;       /* of an add */
    uint64_t after_ms; /* REGISTER_ID_TOO_OLD: a new id must be later than this */
};

/* When and within which limits a group of requests is applied. */
struct register_rules {
    uint64_t wall_ms, purge_delay_ms;
    uint64_t epoch, epoch_versions;
    unsigned receipts_max;
};

/* All zeroes at first. Loading another state reuses the memory. */
struct register_state {
    bool has_value;
    bool ahead;   /* the version is above the first one of the next epoch */
    bool changed; /* since it was loaded */
    uint64_t version;
    uint64_t expires_ms;    /* Unix time; 0: never */
    uint64_t forgotten_ms;  /* the receipts of ids up to this time may be gone */
    struct buffer receipts; /* struct receipt, one for each caller, unsorted */
    struct bytes value;     /* a view into the record, a request or `digits` */
    char digits[24];
};

/* Views into an encoded state. */
struct register_view {
    bool has_value, ahead;
    uint64_t version, expires_ms, forgotten_ms;
    struct bytes receipts, packed_receipts, value;
};
MUST_CHECK bool register_view_of(struct bytes encoded, struct register_view *ret_view);

static inline bool register_view_is_live(const struct register_view *view, uint64_t wall_ms)
{
    return view->has_value && (view->expires_ms == 0 || view->expires_ms > wall_ms);
}

/* These read only the flags, so they are for a state that is known to be well-formed. */
bool register_state_has_value(struct bytes encoded);
bool register_state_has_packed_receipts(struct bytes encoded);
/* Appends all its receipts, unpacked. False: some are malformed, and were left out. */
MUST_CHECK bool register_view_receipts(const struct register_view *view, struct buffer *receipts);
void register_view_encode(const struct register_view *view, struct buffer *buffer);
/* Returns the `after_version` for importing a register whose exported version is `version`. */
uint64_t register_import_floor(uint64_t version, uint64_t wall_ms);
/* The time of the latest request id that the state has seen. */
uint64_t register_latest_id_ms(uint64_t forgotten_ms, struct bytes receipts);

/* Loads the record's state. It removes an expired value, which counts as a change. */
void register_state_load(struct register_state *state, const struct register_record *record,
                         const struct register_rules *rules);
/* After a get, the state has the value that was read. */
struct register_outcome register_state_apply(struct register_state *state,
                                             const struct register_request *request,
                                             const struct register_rules *rules);
/* Forgets the receipts that are too old or too many, and appends the state. */
void register_state_save(struct register_state *state, const struct register_rules *rules,
                         struct buffer *buffer);
void register_state_fini(struct register_state *state);
