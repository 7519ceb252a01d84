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
    /* The store's growth and the time it took. In both sums, older steps count less. */
    double grown, took_ms;
};

/* The state of repair_status.c. */
struct reporting {
    struct loop_report own;
    /* Which of this loop's partitions are behind, as the bits in repair_report.h. */
    struct buffer behind;
    bool lacks_votes; /* Some partitions do not vote on registers, or some record is damaged. */
    struct map told;  /* what each peer said in its last pong, by link */
    uint64_t taken_ms;
    bool was_behind;      /* some partition was behind at `taken_ms` */
    bool outdated;        /* a peer has reported a change since `taken_ms` */
    uint64_t demanded_ms; /* when this loop last got a `repair` command */
    uint64_t give_up_ms;  /* when the last `repair` with `lost` came */
    /* The counters of fetched and failed records when the last `repair` began. */
    uint64_t fetched_before, failed_before;
    /* The counter of fetched records before the present catch-up began. */
    uint64_t fetched_settled;
    uint64_t settles_ms;
    /* A rate limit has risen. Until this time, a peer may still be in a pause that the former limit
     * caused. */
    uint64_t resume_until_ms;
    struct countdown fetching, handing_over;
    struct fetch_rate rate;
    struct buffer figures; /* this node's figures for the dashboard, sent to peers that ask */
    /* This node's problems, which all peers are told (node/status/advice.h). */
    struct buffer findings;
    uint64_t watched_ms; /* when a dashboard last wanted the members' figures; 0: never */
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
    uint64_t link; /* the link on which it was sent */
    /* The `repair` has the option `lost`, which gives up damaged keys. That flag is sent only
     * once. */
    bool gives_up;
};

/* Another member of the layout. */
struct partner {
    /* The links to the member's loops that anti-entropy was told are up. The others are 0. */
    uint64_t links[LOOPS_MAX];
    uint64_t hints_since_ms; /* since when hints have been waiting for it; 0: none waits */
    struct repair_status_demand demand;
};

/* A request of anti-entropy to another owner that has no answer yet. */
struct question {
    struct call *call;   /* NULL: this slot is free */
    struct epoch *epoch; /* the epoch in which the request was sent */
    bool old_damage;     /* The damage markers in the answer may stand for keys that were purged. */
    /* A rate limit has risen since the request, so the pause that the answer asks for is
     * ignored. */
    bool skips_pause;
};

/* A handover makes several passes over the ring, which treat the remaining records in these ways.
 * The last kind of pass is repeated until no record is left. */
enum handover_pass { HANDOVER_COMPARE, HANDOVER_SEND_TO_ONE, HANDOVER_SEND_TO_ALL };

enum { HANDOVER_PORTIONS_NEAR = 4, HANDOVER_PORTIONS = 64 };

struct handover {
    struct handover_portion *portions[HANDOVER_PORTIONS]; /* under way, or NULL */
    /* The ring position at which the next portion begins. */
    uint64_t position;
    uint64_t wake_ms;
    enum handover_pass pass;
    bool pass_ends; /* all portions of the present pass have begun */
    bool done;      /* the store has nothing of partitions that this loop does not own */
};

struct reclaiming {
    struct reclaim_portion *portion; /* NULL: none is under way */
    uint64_t next_ms;                /* the earliest time for the next portion */
    bool more;                       /* the search for expired values has not ended */
};

struct background {
    struct env *env;
    const struct cluster *cluster;
    struct peers *peers;
    struct replica *replica;
    const struct loop_status *loops; /* what the node's other loops said last */
    struct partner *partners;        /* by index in the layout */
    /* `synced` is the number of the last synced write. `synced_ms` is the last time at which that
     * number grew, or at which nothing waited for a sync. */
    uint64_t synced, synced_ms;
    struct question questions[REPAIR_QUESTIONS_MAX];
    LIST_HEAD(, repair_portion) portions;
    struct map handoffs;    /* peer_key: struct handoff */
    uint64_t hints_wake_ms; /* when a portion may be due; 0: none is */
    struct map redirects;   /* the hints that are being given other targets, by ring position */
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
/* `gap_ms` is the time since the last tick, and `worked_us` is that of EVENT_TICK. */
void background_tick(struct background *background, uint64_t gap_ms, uint64_t worked_us);
uint64_t background_wake_ms(const struct background *background);
void background_wake(struct background *background);
void background_enter_epoch(struct background *background);
/* A reload has raised a rate limit. Ends this loop's pauses, and those that it has asked of peers.
 */
void background_limit_rose(struct background *background);
void background_fini(struct background *background);

/* These functions take the messages of peers. A reply is NULL if its call was lost. */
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
/* Handles the flags of a ping, and gives its pong the report, and the tally if the ping asks for
 * it. Both lie in env->scratch. */
void repair_status_answer(struct background *background, const struct message *ping,
                          struct message *pong);
void repair_status_pong(struct background *background, struct peer *peer,
                        const struct message *pong);
void repair_status_link_gone(struct background *background, uint64_t link);

/* Counts the keys that are left to hand over. That visits all partitions. */
uint64_t handover_keys(const struct background *background);
struct purge_status purging_status(const struct background *background);
/* Carries out the method `repair` on all members. `gives_up` is its option `lost`. The node must
 * have a layout. */
void repair_start_on_all_members(struct background *background, bool gives_up);
struct repair_report repair_status_of_loop(const struct background *background);
/* Adds up the loops' reports. False: a loop does not serve yet. */
bool repair_status_of_node(const struct background *background, struct repair_report *ret_report);
/* Adds up the members' reports of the present stage. False: some are missing. */
bool repair_status_of_cluster(const struct background *background, struct repair_report *ret_sum);
/* Returns the state of the member's copy of a partition. The partition must belong to this loop. */
enum copy repair_status_copy(const struct background *background, unsigned member,
                             unsigned partition);
void repair_status_set_figures(struct background *background, struct bytes figures);
/* This node's tally, summed over its loops. */
struct repair_tally repair_status_own_tally(const struct background *background);
/* Gives another member's latest tally, and its age. False: it is away, or has sent none. */
MUST_CHECK bool repair_status_tally(const struct background *background, uint64_t id,
                                    struct repair_tally *ret_tally, uint64_t *ret_age_ms);
/* Pings the members whose tally is more than a second old, so that the next `status` is fresh. */
void repair_status_refresh(struct background *background);
/* Returns the member's figures for the dashboard, or NULL if it is away or has sent none. */
const struct member_figures *repair_status_figures(const struct background *background,
                                                   uint64_t id);
/* Returns the problems that the member has reported about itself, without copying them. The result
 * is empty if there are none, or if the member is away. */
struct bytes repair_status_findings(const struct background *background, uint64_t id);
/* Appends the entries `pace`, `repair_unsupported` and `repair` to a member's map in `status`. */
void repair_status_pack_member(const struct background *background, uint64_t id,
                               struct buffer *buffer);
