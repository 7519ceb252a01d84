/* SPDX-License-Identifier: Apache-2.0
 *
 * The read quorum: gathers the replicas' copies of one key until `r` nodes have answered, `pr`
 * caught-up owners among them. It then waits for the remaining replies, and names the owners that
 * were behind.
 *
 * Pure: the caller feeds one event, sends what `asks` lists, answers when `answered` turns true,
 * repairs and frees when `finished` does. Reads that come before a put or delete use the same
 * machine. See deploy/manual/reference/node-protocol.md. */
#pragma once

#include "proto/model/object.h"
#include "ring/layout.h"

enum read_outcome {
    READ_OK = 0,        /* `merged` is the answer, `shown` says whether it has a value */
    READ_E_UNAVAILABLE, /* fewer than r (or pr) can answer */
    READ_E_INCOMPLETE,  /* nothing found, but fewer than r owners said so */
    READ_E_STALE,       /* no answer covers the given context */
    READ_E_TOO_LARGE,   /* what replicas hold is together more than an object may be */
    READ_E_TIMEOUT,
    READ_E_DAMAGED, /* nothing found, and an owner has a damaged record or a damage marker */
};

enum read_state {
    READ_UNASKED = 0,
    READ_ASKED,    /* a digest or the object */
    READ_DIGEST,   /* answered with a digest that there is nothing to compare with yet */
    READ_FETCHING, /* its digest differed: the object is on its way */
    READ_MERGED,   /* its object is part of `merged` (or its digest equals one that is) */
    READ_ABSENT,   /* it has nothing for the key */
    READ_REFUSED,  /* believed down, unreadable, stale, overloaded */
};

struct read_target {
    bool owner;
    bool down;         /* owners: believed down when the read began or since */
    bool slow;         /* owners: silent for half of the time */
    bool caught_up;    /* its reply says so */
    bool had_context;  /* it has received all that the context covers */
    bool damaged;      /* READ_REFUSED: its record is; READ_ABSENT: it has a damage marker */
    bool digest_asked; /* a digest would do */
    bool is_item_hash; /* `digest.low` is the merkle_hash of its object */
    uint8_t state;     /* enum read_state */
    uint8_t outcome;   /* READ_REFUSED: enum message_outcome */
    uint32_t cost;     /* owners are asked in this order */
    struct hash128 digest;
    struct bytes reply; /* READ_MERGED from an object or item hash: one of `replies` */
    uint64_t asked_us, answered_us;
};

struct read_options {
    struct bytes bucket, key; /* outlive the coordinator, as the next one does */
    const uint8_t *tree_key;
    uint64_t position; /* on the ring */
    unsigned n, r, pr;
    bool sloppy, notfound_ok;
    bool ask_all;   /* everyone within n at once (retries, contexts, read_repair_chance) */
    bool want_full; /* objects rather than digests */
    bool lww;
    bool has_far_owners;           /* other regions have copies, too */
    uint64_t wall_ms;              /* for expiry */
    const struct context *context; /* the answer must cover it; may be NULL; outlives this */
};

/* No owner covers the context. Hints may, or purging has removed what it names. */
enum read_search {
    SEARCH_OWNERS,
    SEARCH_FALLBACKS,
    SEARCH_OWNERS_AGAIN, /* a hint may have gone home meanwhile */
    SEARCH_EXHAUSTED,    /* nothing newer exists */
};

/* All zeroes before the first init. */
struct read_quorum {
    struct read_options options;
    unsigned count, owner_count;
    bool answered, finished;
    enum read_outcome outcome;
    enum read_search search;
    bool has_merged;  /* someone's object is in `merged`, which is within its limits */
    bool too_large;   /* it would not be: then there is nothing to answer or repair with */
    bool applied;     /* some replica whose object is in `merged` knows the request id asked for */
    bool damaged;     /* some owner is */
    bool partial;     /* some replica has more than it showed */
    bool forgotten;   /* one of these may have known it, and does not any more */
    bool unpurged;    /* an owner knows of no purge since that id was drawn */
    bool elsewhere;   /* the caller says: other regions may have more than was added */
    bool had_context; /* the caller says: an owner in one of them has received all that it covers */
    bool borrows;     /* replies[0] is a lent object, not a copy */
    bool digests;     /* a digest came: from then on `digest` is that of merged */
    struct hash128 digest;
    uint64_t date;       /* all `replies` were stored in this epoch or earlier */
    uint64_t first_hash; /* the item hash of replies[0]; 0: not known */
    unsigned reply_count;
    struct {
        unsigned owners, fallbacks, unknown;
    } answers;                 /* as of the answer; unknown: owners that had not answered */
    struct object merged;      /* views into `replies`; grows by what comes after the answer */
    struct buffer first_reply; /* memory of replies[0] */
    struct bytes replies[PREFLIST_MAX + LAYOUT_OWNERS_MAX + REGIONS_MAX]; /* copies */
    struct read_target targets[PREFLIST_MAX]; /* owners first, then fallbacks in order */
};

struct read_event {
    enum {
        READ_START,
        READ_REPLY,  /* target; object (or digest, or absent) */
        READ_FAILED, /* target, outcome: it refused or its link broke */
        READ_DOWN,   /* target: now believed down; it may still answer */
        READ_HEDGE,  /* ask one more */
        READ_HALF,   /* half of the time is gone */
        READ_DEADLINE,
    } kind;
    unsigned target;
    bool absent, is_digest, is_item_hash, caught_up, applied, forgotten, unpurged, partial;
    bool damaged;        /* as in struct read_target */
    struct bytes object; /* REPLY: encoded, borrowed */
    bool lent; /* the caller ends the read, or calls read_quorum_keep, while `object` lives */
    uint64_t item_hash; /* of `object`; 0: not known */
    struct hash128 digest;
    uint64_t date;    /* of the object, as above */
    uint64_t horizon; /* the replica has received all records from before this epoch */
    unsigned outcome;
    uint64_t now_us;
};

struct read_effects {
    unsigned ask_count;
    struct {
        unsigned target;
        bool digest;
    } asks[PREFLIST_MAX * 2];
    bool answer; /* the outcome is there: answer now */
};

/* `down[i]` and `costs[i]` describe target i of the preference list. */
void read_quorum_init(struct read_quorum *read, const struct read_options *options,
                      const struct preflist *list, const bool *down, const uint32_t *costs);
void read_quorum_step(struct read_quorum *read, const struct read_event *event,
                      struct read_effects *ret_effects);

/* While it `borrows`: copies the object. */
void read_quorum_keep(struct read_quorum *read);

/* Only for read_quorum.c. */
void read_replies_merge(struct read_quorum *read, struct read_target *target,
                        const struct read_event *event);
void read_replies_renew_digest(struct read_quorum *read);

/* How many answers the quorum counts, those of owners among them, and whether the answer shows a
 * value. */
unsigned read_quorum_counted(const struct read_quorum *read);
unsigned read_quorum_owners(const struct read_quorum *read);
bool read_quorum_shows(const struct read_quorum *read);

/* Every owner has answered, none with a readable copy, and some with damage. */
bool read_quorum_lost_here(const struct read_quorum *read);
bool read_quorum_lost(const struct read_quorum *read); /* and other regions were searched */
/* No node of this region has more than `merged`: of the context, or else of the key. */
bool read_quorum_searched(const struct read_quorum *read);
bool read_quorum_had_context(const struct read_quorum *read); /* as in struct read_target */
/* Merges another region's object, also after the answer. False: it is malformed. */
MUST_CHECK bool read_quorum_add(struct read_quorum *read, struct bytes object, uint64_t date);
/* After the answer: sets `outcome` anew, with all that other regions have added. */
void read_quorum_reconsider(struct read_quorum *read);
/* After READ_E_DAMAGED: a delete has read enough to go on. */
bool read_quorum_may_delete(const struct read_quorum *read);

/* `merged`, encoded: a view, or in `buffer`. Only if there is one. */
struct bytes read_quorum_bytes(const struct read_quorum *read, struct buffer *buffer);

/* Fills `ret_targets` with the owners that answered with less than `merged`, or whose record is
 * unreadable; only once finished. `merged_bytes` is merged, encoded. */
unsigned read_quorum_behind(const struct read_quorum *read, struct bytes merged_bytes,
                            unsigned ret_targets[static PREFLIST_MAX]);
/* Ends it; keeps some memory for the next init. */
void read_quorum_clear(struct read_quorum *read);
void read_quorum_fini(struct read_quorum *read);
