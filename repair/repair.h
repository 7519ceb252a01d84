/* SPDX-License-Identifier: Apache-2.0
 *
 * Anti-entropy, which makes the replicas equal even if nobody reads the keys and hints were lost.
 * Each event loop regularly compares its Merkle tree (merkle.h) with that of another owner, its
 * *partner*, and fetches the records that differ. The same comparisons refill a node that has lost
 * its disk, and copy partitions to new owners. So this module also knows which partitions *vote*:
 * those that are complete enough for this node's answers to count toward a quorum. It does no I/O;
 * node/background/anti_entropy.c carries out its effects.
 *
 * A *pass* with a partner compares the roots, and then each sixteenth of the ring that differs. The
 * partners take *turns*, one sixteenth at a time, so a record that two of them have is fetched only
 * once. Within a turn, several questions are in flight. Among the partitions that lack data here,
 * those with the fewest good copies get their turns first.
 *
 * Partners in other regions take turns among themselves, so that repair within a region never waits
 * for a long round trip. Such a turn compares all differing sixteenths, in two rounds. In the
 * first, each owner here fetches only the partitions of which it is this region's first owner, and
 * passes the records on. The second fetches whatever is still missing. Later turns with the same
 * remote region need only one round.
 *
 * Source: section 4.7 of the Dynamo paper. */
#pragma once

#include "repair/budget.h"
#include "repair/exchange.h"

enum {
    REPAIR_INTERVAL_MS = 4000,      /* The time between two passes with one partner. */
    REPAIR_FAR_INTERVAL_MS = 20000, /* The same for a partner in another region. */
    /* The most questions in flight, within this region and to other regions together. */
    REPAIR_QUESTIONS_MAX = 2 * EXCHANGE_QUESTIONS_MAX,
};

struct repair_config {
    /* The old and the new owners. `next` is NULL if no partitions are moving. */
    const struct layout *layout, *next;
    bool copying; /* The loop must fetch the partitions that it owns only in `next`. */
    /* Other members may still act on the previous epoch. So until REPAIR_SETTLED, no comparison
     * restores a partition's vote or completes its copy. */
    bool unsettled;
    /* The state from the previous epoch, or NULL. A partition that was behind there stays
     * behind. */
    struct repair *former;
    struct merkle_owner self;
    struct merkle_source source; /* The caller keeps this and the pointers below alive. */
    struct budget *budget;
    const uint8_t *good_copies; /* For each partition, how many intact replicas are known. */
    const uint64_t *appended; /* Points to the number of the store's last write. It may be NULL. */
    uint64_t far_bytes_per_s; /* The limit on fetching from other regions, or 0 for none. */
    uint64_t seed;
};

enum repair_event_kind {
    /* Only these four events can have effects. Each comment begins with the fields that the event
     * uses. */
    REPAIR_TICK = 1, /* The time of repair_wake_ms has come. */
    /* number, bytes, recovering, pause_ms: the partner has answered, and may ask for a pause. */
    REPAIR_ANSWER,
    REPAIR_NO_ANSWER, /* number: the question was refused or lost */
    /* number, changed: the fetched `records` were merged, and `changed` of them were new here. */
    REPAIR_MERGED,
    /* These events only change the state. */
    REPAIR_NOT_MERGED, /* partition: a fetched record could not be read or stored. */
    REPAIR_UP,         /* partner: there is a new link to it. */
    REPAIR_DOWN,       /* partner: it cannot be reached. */
    REPAIR_LOST,       /* partition: it has lost data here. */
    REPAIR_LOST_ALL,
    REPAIR_DISTRUST,  /* The store may be an old copy. */
    REPAIR_AWAY,      /* This node may have missed writes. */
    REPAIR_DEMAND,    /* An operator wants everything compared now. */
    REPAIR_SETTLED,   /* Every member has announced the epoch. */
    REPAIR_AUDIT,     /* An audit (enum repair_audit) should begin. */
    REPAIR_HURRY,     /* The next comparisons should begin now. */
    REPAIR_ROOM,      /* The disk has space again. */
    REPAIR_RESUME,    /* A rate limit has risen, here or at a partner, so the pauses end. */
    REPAIR_PASSED_ON, /* Another owner in this region has passed on records that it fetched. */
    REPAIR_WANTED,    /* partner, since_ms: it wants a comparison that begins after that time */
};

/* An audit proves that all owners have the same records, which purging needs to know. It is done
 * when every partition has been compared with all its other owners, using full sums instead of
 * digests. It is cancelled if an owner may have lost data meanwhile, because a record could have
 * moved from that owner to one that was already compared. */
enum repair_audit { AUDIT_NONE, AUDIT_RUNNING, AUDIT_DONE };

struct repair_event {
    enum repair_event_kind kind;
    uint64_t now_ms, since_ms;
    /* With ANSWER: how many bytes may be in flight from the partner, or 0 for no limit. */
    uint64_t window;
    struct merkle_owner partner;
    unsigned number, partition, changed, pause_ms;
    bool recovering; /* The partner has lost data. */
    struct bytes bytes;
};

/* At most one of `question` and `records` is set. Their bytes are valid until the next step. */
struct repair_effects {
    /* The caller sends this to `partner`, and later reports ANSWER or NO_ANSWER. */
    struct bytes question;
    /* The caller merges these (exchange_record_next), and then reports MERGED. */
    struct bytes records;
    struct merkle_owner partner;
    /* Identifies the question among those in flight. It is below REPAIR_QUESTIONS_MAX. */
    unsigned number;
    /* The size of the answer to ask for. With 0, the partner's budget decides. */
    uint32_t answer_bytes;
};

struct repair_status {
    /* The partitions that this loop owns. The next fields count some of them. */
    unsigned partitions;
    unsigned recovering; /* Those that do not vote. */
    unsigned behind;     /* Those that do not vote, or may have missed writes. */
    /* Those that are moving to this loop, and those among them that are not complete yet. */
    unsigned incoming, uncopied;
    /* Those that have not been compared with all other owners since the last DEMAND. */
    unsigned demanded;
    uint64_t behind_bytes;    /* An estimate of the missing bytes, from the partners' sums. */
    uint64_t behind_since_ms; /* Since when a partition has been behind, or 0 if none is. */
    /* The time of the oldest comparison, or of the start. It is UINT64_MAX if no comparison is
     * needed. */
    uint64_t compared_ms;
};

struct repair;

struct repair *repair_new(const struct repair_config *config, uint64_t now_ms);
void repair_set_far_rate(struct repair *repair, uint64_t bytes_per_s);
void repair_free(struct repair *repair);
void repair_step(struct repair *repair, const struct repair_event *event,
                 struct repair_effects *ret_effects);
/* Returns when the next TICK is due, or UINT64_MAX if none is. */
uint64_t repair_wake_ms(const struct repair *repair);

/* Answers a partner's question, as exchange_answer does. `bytes` is the size that the partner asks
 * for, or 0. */
MUST_CHECK int repair_answer(const struct repair *repair, struct bytes question, uint32_t bytes,
                             struct exchange_answer *ret_answer);

/* Whether the question with this number goes to another region. */
static inline bool repair_asks_far(unsigned number)
{
    return number >= EXCHANGE_QUESTIONS_MAX;
}

bool repair_votes(const struct repair *repair, unsigned partition);
/* Whether the partition is being refilled, or copied to this loop. */
bool repair_must_fetch(const struct repair *repair, unsigned partition);
bool repair_all_vote(const struct repair *repair);
/* A partition is *untrusted* while its store may be an old copy. This returns true if the partition
 * is trusted, and the records that were fetched to restore that trust are on disk. `synced` is
 * the number of the last write that was synced. */
bool repair_trusts(const struct repair *repair, unsigned partition, uint64_t synced);
/* The same for all partitions. False while the loop has none, or has not copied its new ones. */
bool repair_trusts_all(const struct repair *repair, uint64_t synced);
/* Returns the number of untrusted partitions. */
unsigned repair_untrusted_count(const struct repair *repair);
/* Returns the time up to which this loop has all of the partner's records, or 0 if unknown. */
uint64_t repair_compared_ms(const struct repair *repair, struct merkle_owner partner);
enum repair_audit repair_audit(const struct repair *repair);
/* Whether this loop is ready for reads to switch to the new owners. */
bool repair_copied(const struct repair *repair);
/* Whether the partition may lack writes, so that reads should ask this loop last. The second
 * function checks all partitions. */
bool repair_behind(const struct repair *repair, unsigned partition);
bool repair_any_behind(const struct repair *repair);
/* This visits all partitions, so it is too slow to call for each request. */
void repair_status(const struct repair *repair, struct repair_status *ret_status);
