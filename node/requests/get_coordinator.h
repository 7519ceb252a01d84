/* SPDX-License-Identifier: Apache-2.0
 *
 * Get coordinator: gathers what replicas hold of one key until the request's quorum is met
 * (R-read), then waits for the remaining replies, and names the owners that were behind.
 *
 * Pure: the caller feeds one event, sends what `asks` lists, answers when `answered` turns true,
 * repairs and frees when `finished` does. Reads that come before a put or delete use the same
 * machine. PROTOCOL.md, "Get". */
#pragma once

#include "proto/model/object.h"
#include "ring/layout.h"

enum get_outcome {
    GET_OK = 0,        /* `merged` is the answer, `shown` says whether it has a value */
    GET_E_UNAVAILABLE, /* fewer than r (or pr) can answer */
    GET_E_INCOMPLETE,  /* nothing found, but fewer than r owners said so */
    GET_E_STALE,       /* no answer covers the given context */
    GET_E_TOO_LARGE,   /* what replicas hold is together more than an object may be */
    GET_E_TIMEOUT,
    GET_E_DAMAGED, /* nothing found, and an owner has a damaged record or a damage marker */
};

enum get_state {
    GET_UNASKED = 0,
    GET_ASKED,    /* a digest or the object */
    GET_DIGEST,   /* answered with a digest that there is nothing to compare with yet */
    GET_FETCHING, /* its digest differed: the object is on its way */
    GET_MERGED,   /* its object is part of `merged` (or its digest equals one that is) */
    GET_ABSENT,   /* it has nothing for the key */
    GET_REFUSED,  /* believed down, unreadable, stale, overloaded */
};

struct get_target {
    bool owner;
    bool down;         /* owners: believed down when the read began or since */
    bool slow;         /* owners: silent for half of the time */
    bool caught_up;    /* its reply says so */
    bool had_context;  /* it has received all that the context covers */
    bool damaged;      /* GET_REFUSED: its record is; GET_ABSENT: it has a damage marker */
    bool digest_asked; /* a digest would do */
    bool is_item_hash; /* `digest.low` is the tree_hash of its object */
    uint8_t state;     /* enum get_state */
    uint8_t outcome;   /* GET_REFUSED: enum message_outcome */
    uint32_t cost;     /* owners are asked in this order */
    struct hash128 digest;
    struct bytes reply; /* GET_MERGED from an object or item hash: one of `replies` */
    uint64_t asked_us, answered_us;
};

struct get_options {
    struct bytes bucket, key; /* outlive the coordinator, as the next one does */
    const uint8_t *tree_key;
    uint64_t position; /* on the ring */
    unsigned n, r, pr;
    bool sloppy, notfound_ok;
    bool ask_all;   /* everyone within n at once (retries, contexts, read_repair_chance) */
    bool want_full; /* objects rather than digests */
    bool lww;
    uint64_t wall_ms;              /* for expiry */
    const struct context *context; /* the answer must cover it; may be NULL; outlives this */
};

/* No owner covers the context. Hints may, or purging has removed what it names. */
enum get_search {
    SEARCH_OWNERS,
    SEARCH_FALLBACKS,
    SEARCH_OWNERS_AGAIN, /* a hint may have gone home meanwhile */
    SEARCH_EXHAUSTED,    /* nothing newer exists */
};

/* All zeroes before the first init. */
struct get_coordinator {
    struct get_options options;
    unsigned count, owner_count;
    bool answered, finished;
    enum get_outcome outcome;
    enum get_search search;
    bool has_merged; /* someone's object is in `merged`, which is within its limits */
    bool too_large;  /* it would not be: then there is nothing to answer or repair with */
    bool applied;    /* some replica whose object is in `merged` knows the request id asked for */
    bool damaged;    /* some owner is */
    bool partial;    /* some replica has more than it showed */
    bool forgotten;  /* one of these may have known it, and does not any more */
    bool unpurged;   /* an owner knows of no purge since that id was drawn */
    bool digests;    /* a digest came: from then on `digest` is that of merged */
    struct hash128 digest;
    uint64_t date; /* all `replies` were stored in this epoch or earlier */
    unsigned reply_count;
    struct {
        unsigned owners, fallbacks, unknown;
    } answers;                 /* as of the answer; unknown: owners that had not answered */
    struct object merged;      /* views into `replies`; grows by what comes after the answer */
    struct buffer first_reply; /* memory of replies[0] */
    struct bytes replies[PREFLIST_MAX + LAYOUT_OWNERS_MAX]; /* copies */
    struct get_target targets[PREFLIST_MAX]; /* owners first, then fallbacks in order */
};

struct get_event {
    enum {
        GET_START,
        GET_REPLY,  /* target; object (or digest, or absent) */
        GET_FAILED, /* target, outcome: it refused or its link broke */
        GET_DOWN,   /* target: now believed down; it may still answer */
        GET_HEDGE,  /* ask one more */
        GET_HALF,   /* half of the time is gone */
        GET_DEADLINE,
    } kind;
    unsigned target;
    bool absent, is_digest, is_item_hash, caught_up, applied, forgotten, unpurged, partial;
    bool damaged;        /* as in struct get_target */
    struct bytes object; /* REPLY: encoded, borrowed */
    struct hash128 digest;
    uint64_t date;    /* of the object, as above */
    uint64_t horizon; /* the replica has received all records from before this epoch */
    unsigned outcome;
    uint64_t now_us;
};

struct get_effects {
    unsigned ask_count;
    struct {
        unsigned target;
        bool digest;
    } asks[PREFLIST_MAX * 2];
    bool answer; /* the outcome is there: answer now */
};

/* `down[i]` and `costs[i]` describe target i of the preference list. */
void get_coordinator_init(struct get_coordinator *get, const struct get_options *options,
                          const struct preflist *list, const bool *down, const uint32_t *costs);
void get_coordinator_step(struct get_coordinator *get, const struct get_event *event,
                          struct get_effects *ret_effects);

/* How many answers the quorum counts, those of owners among them, and whether the answer shows a
 * value. */
unsigned get_coordinator_counted(const struct get_coordinator *get);
unsigned get_coordinator_owners(const struct get_coordinator *get);
bool get_coordinator_shows(const struct get_coordinator *get);

/* Every owner has answered, none with a readable copy, and some with damage. */
bool get_coordinator_lost(const struct get_coordinator *get);
/* After GET_E_DAMAGED: a delete has read enough to go on. */
bool get_coordinator_may_delete(const struct get_coordinator *get);

/* `merged`, encoded: a view, or in `buffer`. Only if there is one. */
struct bytes get_coordinator_bytes(const struct get_coordinator *get, struct buffer *buffer);

/* Fills `ret_targets` with the owners that answered with less than `merged`, or whose record is
 * unreadable; only once finished. `merged_bytes` is merged, encoded. */
unsigned get_coordinator_behind(const struct get_coordinator *get, struct bytes merged_bytes,
                                unsigned ret_targets[static PREFLIST_MAX]);
/* Ends it; keeps some memory for the next init. */
void get_coordinator_clear(struct get_coordinator *get);
void get_coordinator_fini(struct get_coordinator *get);
