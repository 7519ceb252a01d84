/* SPDX-License-Identifier: Apache-2.0
 *
 * Work that no client waits for: delivering hints, comparing with other owners, handing over former
 * partitions, purging, reclaiming expired values, scrubbing the log and surveying the copies. The
 * pure machines in repair/ decide what to do and how fast. This module owns the reads and calls
 * that carry it out. node/node.c and receive_peer.c call it. */
#pragma once

#include "node/background/compacting.h"
#include "node/background/rescue.h"
#include "node/base/countdown.h"
#include "node/replica/replica.h"
#include "repair/purge.h"

struct handoff_item;

struct fetch_rate {
    /* The store's size, and when it was measured. Both are 0 while the loop fetches nothing. */
    uint64_t bytes, at_ms;
    double grown, took_ms; /* sums in which each earlier step counts less */
};

struct reporting {
    struct loop_report own;
    struct buffer behind; /* the bits for this loop's partitions, as in repair_report.h */
    bool lacks_votes;     /* some of them do not vote on registers, or some record is damaged */
    struct map told;      /* link: what the peer said in its last pong */
    uint64_t taken_ms;
    bool was_behind;                        /* some partition was behind at `taken_ms` */
    bool outdated;                          /* a peer has reported a change since */
    uint64_t demanded_ms;                   /* the last `repair` that came to this loop */
    uint64_t give_up_ms;                    /* when the last `repair` with `lost` came */
    uint64_t fetched_before, failed_before; /* the counters when it began */
    uint64_t fetched_settled;               /* the counter before the present catch-up */
    uint64_t settles_ms;
    uint64_t resume_until_ms; /* until then, a peer may be in a pause of the former limit */
    struct countdown fetching, handing_over;
    struct fetch_rate rate;
    struct buffer figures;  /* of this node, for the peers that ask */
    struct buffer findings; /* of this node, for all peers (node/status/advice.h) */
    uint64_t watched_ms;    /* when a dashboard last wanted the members' figures; 0: never */
};

/* The figures of a member for the dashboard. Only the admin port can read them. */
struct member_figures {
    struct buffer bytes;
    uint64_t clock_offset_ms; /* this node's monotonic clock minus the member's, modulo 2^64 */
};

/* An owner's copy of a partition, from the worst to the best. */
enum copy { COPY_AWAY, COPY_BEHIND, COPY_GOOD };

/* A `repair` that this loop passes on to another member. */
struct repair_status_demand {
    enum { REPORT_DONE, REPORT_WANTED, REPORT_SENT, REPORT_RUNNING } stage;
    uint64_t link; /* on which it was sent */
    bool gives_up; /* it also gives up damaged keys; that is sent only once */
};

/* Another member of the layout. */
struct partner {
    uint64_t links[LOOPS_MAX]; /* the links to its loops that repair/ knows to be up */
    uint64_t hints_since_ms;   /* 0: no hints wait for it */
    struct repair_status_demand demand;
};

/* A question of anti-entropy that is under way. */
struct question {
    struct call *call;   /* NULL: there is none with this number */
    struct epoch *epoch; /* in which it was asked */
    bool old_damage;     /* the markers in its answer may stand for purged keys */
    bool skips_pause;    /* a limit has risen since, so the pause in its answer may be outdated */
};

/* What a pass over the ring does with the records that are left. The last one is repeated. */
enum handover_pass { HANDOVER_COMPARE, HANDOVER_SEND_TO_ONE, HANDOVER_SEND_TO_ALL };

enum { HANDOVER_PORTIONS_NEAR = 4, HANDOVER_PORTIONS = 64 };

struct handover {
    struct handover_portion *portions[HANDOVER_PORTIONS]; /* under way, or NULL */
    uint64_t position;                                    /* where the next one begins */
    uint64_t wake_ms;
    enum handover_pass pass;
    bool pass_ends; /* all of its portions have begun */
    bool done;      /* the store has nothing of partitions that this loop does not own */
};

struct reclaiming {
    struct reclaim_portion *portion; /* NULL: none is under way */
    uint64_t next_ms;                /* the next one does not begin earlier */
    bool more;                       /* the search has not ended */
};

struct background {
    struct env *env;
    const struct cluster *cluster;
    struct peers *peers;
    struct replica *replica;
    const struct loop_status *loops; /* what the node's other loops said last */
    struct partner *partners;        /* by index in the layout */
    /* The last write that was synced, and when the syncs last advanced or had nothing left to
     * do. */
    uint64_t synced, synced_ms;
    struct question questions[REPAIR_QUESTIONS_MAX];
    LIST_HEAD(, repair_portion) portions;
    struct map handoffs;    /* peer_key: struct handoff */
    uint64_t hints_wake_ms; /* when a portion may be due; 0: none is */
    struct map redirects;   /* hints that get other targets, by position */
    uint64_t redirect_cursor;
    struct handover handover;
    uint64_t handed_over;    /* keys that handover has erased since the store last shrank */
    uint64_t scrub_saved_ms; /* when store/state was last saved for the scrub; 0: not yet */
    struct reporting reporting;
    struct purge *purge; /* NULL until the node serves */
    LIST_HEAD(, strip_portion) strips;
    uint64_t purged_ms; /* when `purge` had its last tick */
    struct reclaiming reclaiming;
    struct rescue rescue;
    struct compact_steps compact_steps;
    struct compact_lead compact_lead;
};

void background_init(struct background *background, struct replica *replica,
                     const struct loop_status *loops);
/* `gap_ms`: since the last tick. `worked_us`: as in EVENT_TICK. */
void background_tick(struct background *background, uint64_t gap_ms, uint64_t worked_us);
uint64_t background_wake_ms(const struct background *background);
void background_wake(struct background *background);
void background_enter_epoch(struct background *background);
/* A reload has raised a rate limit. Ends this loop's pauses, and those that it has asked of peers.
 */
void background_limit_rose(struct background *background);
void background_fini(struct background *background);

/* Messages of peers. A reply is NULL if its call was lost. */
void anti_entropy_question(struct background *background, uint64_t link,
                           const struct message *message);
void anti_entropy_answer(struct background *background, struct peer *peer, unsigned number,
                         const struct message *message);
void purging_question(struct background *background, uint64_t link, const struct message *message);
void purging_answer(struct background *background, unsigned number, const struct message *message);
void hint_delivery_reply(struct background *background, struct handoff_item *item,
                         const struct message *message);
void handover_reply(struct background *background, const struct call_for *call,
                    const struct message *reply);
/* The payload for the pong, in env->scratch. */
struct bytes repair_status_answer(struct background *background, const struct message *ping);
void repair_status_pong(struct background *background, struct peer *peer,
                        const struct message *pong);
void repair_status_link_gone(struct background *background, uint64_t link);

/* The keys that are left to hand over. Visits all partitions. */
uint64_t handover_keys(const struct background *background);
struct purge_status purging_status(const struct background *background);
/* The method `repair`; needs a layout. `gives_up`: its option `lost`. */
void repair_status_demand_all(struct background *background, bool gives_up);
struct repair_report repair_status_of_loop(const struct background *background);
/* Adds up the loops' reports. False: a loop does not serve yet. */
bool repair_status_of_node(const struct background *background, struct repair_report *ret_report);
/* Adds up the members' reports of the present stage. False: some are missing. */
bool repair_status_of_cluster(const struct background *background, struct repair_report *ret_sum);
/* The partition must be this loop's. */
enum copy repair_status_copy(const struct background *background, unsigned member,
                             unsigned partition);
void repair_status_set_figures(struct background *background, struct bytes figures);
/* NULL: the member is away, or has sent none. */
const struct member_figures *repair_status_figures(const struct background *background,
                                                   uint64_t id);
/* A view of what the member found wrong with itself. Empty: nothing, or it is away. */
struct bytes repair_status_findings(const struct background *background, uint64_t id);
/* Appends three entries to a member's map in `status`. */
void repair_status_pack_member(const struct background *background, uint64_t id,
                               struct buffer *buffer);
