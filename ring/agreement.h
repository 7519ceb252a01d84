/* SPDX-License-Identifier: Apache-2.0
 *
 * How all members reach the same next epoch without a leader. Each announces its epoch and the
 * changes that it wants, and adopts the changes of others. A member *stays* unless those changes
 * remove it. A member enters the next epoch when all that stay have agreed to exactly its changes,
 * or when one of them has entered it.
 *
 * This code has no I/O and no clock. The caller delivers announcements, and fetches the epochs and
 * changes that they name. It syncs `epoch` and `wanted` before it announces them. ring/README.md
 * has the rules; `test_agreement COUNT` explores COUNT random schedules of commands, splits and
 * crashes. */
#pragma once

#include "ring/capacity.h"
#include "ring/epoch.h"

enum announcement_flag {
    ANNOUNCES_EPOCH = 1 << 0,     /* the sender has finished its work of earlier epochs */
    ANNOUNCES_CHANGES = 1 << 1,   /* it agrees to `wanted`, and ignores the members removed there */
    ANNOUNCES_READY = 1 << 2,     /* the epoch may end without changes */
    ANNOUNCES_ALL = 1 << 3,       /* it knows that every member has announced the epoch */
    ANNOUNCES_YOU = 1 << 4,       /* the receiver is a member in the epoch */
    ANNOUNCES_OLD_STORE = 1 << 5, /* it has just kept a store from an old backup */
    ANNOUNCES_NAMESAKE = 1 << 6,  /* a member in the epoch has the receiver's name */
    ANNOUNCES_RETURN = 1 << 7,    /* the receiver was given up automatically, and may return */
};

enum absence_flag {
    ABSENCE_CONFIRMED = 1 << 0, /* it alone has been away, long enough to be given up */
    ABSENCE_OVERDUE = 1 << 1,   /* it has been away for `give_up_after` */
    ABSENCE_URGENT = 1 << 2,    /* waiting tombstones threaten the sender's memory or disk */
};

/* The member that the sender finds away (node/control/give_up.c). */
struct absence {
    uint64_t id;    /* 0: none */
    unsigned flags; /* enum absence_flag */
};

struct announcement {
    uint64_t cluster, number, digest; /* of the sender's epoch; all 0: it has none */
    uint64_t wanted;                  /* the digest of its changes */
    unsigned flags;                   /* enum announcement_flag */
    struct capacity capacity;         /* used by the planner, not by the agreement */
    struct absence absence;           /* not used by the agreement either */
};

struct agreement {
    uint64_t self;
    struct epoch *epoch; /* NULL: none */
    /* False for a new node, and for one whose data directory was lost or is old. Its `epoch` is
     * only a candidate, until enough members have confirmed it. */
    bool certain;
    uint64_t removed_in; /* the epoch that removed this node for good; 0: none */
    /* For a returning node, the epoch that gave it up; otherwise 0. The caller sets it. */
    uint64_t returns_from;
    /* Set if the caller cannot sync. The node then adopts no changes, and does not enter the next
     * epoch. It still learns that it was removed, or that its data directory is old. */
    bool read_only;
    struct changes wanted;
    bool needs_force;   /* `wanted` removes too many members */
    bool all_announced; /* every member has announced `epoch` */
    /* The digest of the only set with removals that this node may agree to: the latest one that all
     * staying members have wanted, in this epoch and since this node started. 0: none. */
    uint64_t backed;

    /* Progress of the rest of the node, which the caller reports here. */
    uint64_t ended;    /* the epoch that this node may announce */
    uint64_t ready;    /* the epoch that this node is ready to leave */
    uint64_t ignored;  /* the result of agreement_ignored, once it is in force */
    bool awaits_links; /* a node that `wanted` adds is not connected yet */

    unsigned heard_count;
    struct heard *heard; /* private */
};

/* An epoch or a set of changes that this node must fetch from a peer. */
struct agreement_need {
    uint64_t peer, digest;
    bool is_epoch; /* false: the peer's changes */
};

/* A new agreement is all zeroes except for `self`. This gives it a stored or first epoch. */
void agreement_resume(struct agreement *agreement, struct epoch *epoch);
void agreement_fini(struct agreement *agreement);

/* The peer must already have forgotten what this node announced before its last restart. */
void agreement_hear(struct agreement *agreement, uint64_t peer, const struct announcement *said);
void agreement_forget(struct agreement *agreement, uint64_t peer);
const struct announcement *agreement_heard(const struct agreement *agreement, uint64_t peer);

void agreement_want(struct agreement *agreement, const struct changes *changes);

/* Acts on all input so far. Enters at most one epoch. */
void agreement_step(struct agreement *agreement);

/* Says what to fetch next, or returns false. `turn` chooses among the peers that have it. */
bool agreement_need(const struct agreement *agreement, unsigned turn,
                    struct agreement_need *ret_need);
/* These deliver what was fetched, and ignore it if it is no longer needed. */
void agreement_got_epoch(struct agreement *agreement, struct epoch *epoch);
void agreement_got_changes(struct agreement *agreement, const struct changes *changes);

/* The caller adds ANNOUNCES_YOU, ANNOUNCES_NAMESAKE, ANNOUNCES_RETURN, ANNOUNCES_OLD_STORE,
 * `capacity` and `absence`. */
struct announcement agreement_announcement(const struct agreement *agreement);

bool agreement_stays(const struct agreement *agreement,
                     uint64_t id); /* a member, and not removed by `wanted` */
bool agreement_heard_all(const struct agreement *agreement);  /* all members that stay */
bool agreement_some_ready(const struct agreement *agreement); /* another member that stays */
/* Whether this node may want CHANGE_KEEP: it has agreed to no removal in this epoch. */
bool agreement_may_keep(const struct agreement *agreement);
/* Appends the ids of the other members that `wanted` removes. Returns their digest, or 0 if
 * none. */
uint64_t agreement_ignored(const struct agreement *agreement, struct buffer *ids);

/* For a former member that is not certain of its epoch. True: a member has just told it that it was
 * removed meanwhile. */
bool agreement_notice_removal(struct agreement *agreement);
