/* SPDX-License-Identifier: Apache-2.0
 *
 * First formation: how nodes that have no layout come to have one, without a leader.
 *
 * `expect` lists names, the same on all nodes. When a node knows a member record for each, it
 * computes the first layout from these records; all compute the same, store it, ack it in their
 * own records, and serve once every member acked. Without `expect` a node is a cluster of one,
 * unless it has seeds: then it waits for a layout. Lists or layouts that differ are refused, and
 * the message says whose and how. A node that has any layout never acks another as its first, and
 * one that has none makes none beside somebody who serves, or while the caller has an `objection`.
 *
 * A pure function of what is known: the node calls it whenever a record or its layout changed. */
#pragma once

#include "ring/layout.h"

enum { FORMATION_WHY_SIZE = 256 };

/* What a member says about itself. */
struct formation_member {
    uint64_t id;
    const char *name;
    const char *zone;
    const char *region; /* NULL or "": the default one */
    uint32_t weight;
    uint64_t store_id;
    uint64_t expect_digest;     /* formation_expect_digest of its list; 0: none */
    uint64_t layout_digest;     /* of the layout that it has stored and acks; 0: none */
    uint32_t partitions, n_max; /* its settings; 0: it does not say */
    uint32_t primary_key;       /* id of the key that seeds the ring; 0: it does not say */
    bool serving;               /* it knows that all acked that layout */
    bool lacks_regions;         /* its version is older than regions */
    bool gone;                  /* dead or left: its ack counts, nothing else of it does */
};

struct formation_input {
    const struct layout_parameters *parameters;
    struct bytes expect; /* as formation_expect makes it; empty: no list */
    bool seeds;          /* this node was given seeds */
    uint64_t self_id;
    const struct formation_member *members; /* this node among them; those removed are not */
    unsigned member_count;
    const struct layout *layout; /* stored already; NULL: none */
    bool formed;                 /* stored, too: `layout` was once acked by all */
    const char
        *objection; /* why the cluster may exist already: no layout is made; NULL: no reason */
};

struct formation {
    enum {
        FORMATION_WAITING,  /* for member records, or for a layout */
        FORMATION_CONFLICT, /* someone must act; nothing is acked meanwhile */
        FORMATION_ACK,      /* has a layout, and waits for the acks of others */
        FORMATION_SERVING,  /* store this fact as `formed` */
    } state;
    struct layout *layout; /* not NULL: new; store it durably, then ack it. The caller's to TAKE */
    char why[FORMATION_WHY_SIZE]; /* what is waited for or wrong; "" when serving */
};

/* Appends the list as it is compared and digested: sorted, each name once and ended by a newline.
 */
void formation_expect(const char *const *names, unsigned count, struct buffer *buffer);
uint64_t formation_expect_digest(struct bytes expect); /* never 0, but for an empty list */

/* The caller ends the result with formation_fini. */
void formation_init(struct formation *formation, const struct formation_input *input);
void formation_fini(struct formation *formation);
