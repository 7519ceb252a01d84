/* SPDX-License-Identifier: Apache-2.0
 *
 * Shows anti-entropy to operators, and carries their `repair` to all loops of all members.
 *
 * Each loop surveys its partitions and tells its siblings the result in its share. Peers get the
 * sum in pongs, so gossip carries none of it, and a healthy cluster sends no extra message. */
#pragma once

#include "node/background/survey_report.h"

struct message;
struct node;
struct peer;

/* A good copy is on an owner that answers and is not behind in that partition. */
struct survey_copies {
    uint64_t partitions_degraded, partitions_below_quorum; /* of the whole cluster */
    uint64_t keys_degraded, keys_below_quorum; /* one owner counts the keys of each partition */
};

/* The last survey of one loop. */
struct survey_share {
    struct survey_report report;           /* without the ages, so that it rarely changes */
    uint64_t behind_since_ms, compared_ms; /* as in struct repair_status */
    struct survey_copies copies;
    uint64_t demanded_ms; /* the last `repair` that this loop has begun */
    uint64_t valid;       /* 0: the loop does not serve yet */
};

struct survey {
    struct survey_share own;
    struct buffer behind; /* a bit for each partition without a good copy here */
    uint64_t taken_ms;
    bool outdated;                          /* a peer has reported a change since */
    uint64_t demanded_ms;                   /* the last `repair` that came to this loop */
    uint64_t fetched_before, failed_before; /* the counters when it began */
    uint64_t fetched_settled;               /* the counter before the present catch-up */
    uint64_t settles_ms;
};

/* What one loop of another node said in its last pong. */
struct survey_peer {
    struct survey_report report; /* of its whole node */
    struct buffer behind;        /* of that loop */
    uint64_t link, at_ms;
};

/* A `repair` that this loop passes on to another member. */
struct survey_demand {
    enum { SURVEY_DONE, SURVEY_WANTED, SURVEY_SENT, SURVEY_RUNNING } stage;
    uint64_t link; /* on which it was sent */
};

void survey_tick(struct node *node);
void survey_demand_all(struct node *node); /* the node must have a layout */

bool survey_ping_due(const struct node *node, const struct peer *peer);
void survey_ping(struct node *node, const struct peer *peer, struct message *ping);
struct bytes survey_answer(struct node *node, const struct message *ping); /* in node->scratch */
void survey_pong(struct node *node, struct peer *peer, const struct message *pong);

/* Of this loop alone. */
struct survey_report survey_of_loop(const struct node *node);
/* Of all loops. */
struct survey_copies survey_copies(const struct node *node);
/* Appends the two entries of a member's map in `status`. */
void survey_pack_member(const struct node *node, uint64_t id, struct buffer *buffer);
