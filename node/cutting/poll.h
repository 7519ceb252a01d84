/* SPDX-License-Identifier: Apache-2.0
 *
 * A *poll* carries out one request. The node keeps nothing between two requests, because the cursor
 * has the mark of every loop. So the client may go on at another node. Private to node/cutting. */
#pragma once

#include "node/cutting/cutting.h"
#include "node/cutting/roll.h"

struct poll {
    struct epoch *epoch;
    struct roll roll;
    enum cut_step step;
    enum cut_kind kind;
    struct buffer choice;
    uint32_t round_trip_ms; /* the longest one to a member at another site, or 0 */

    /* The present question. */
    enum order order;
    unsigned waiting; /* for so many replies */
    /* From this time on, the replies of a quorum are enough. It is 0 once that time has come. */
    uint64_t patient_until_ms;
    uint64_t deadline_ms;

    /* The homes of the pending intents, while it makes a cut. */
    struct buffer homes;
    struct map home_digests;
    bool has_other_homes; /* some are not in the chosen buckets */
    bool is_busy;         /* see struct cut_reply */

    uint64_t client, begun_us;
    uint32_t id, timeout_ms;
    enum rpc_method method;
    struct cut_answer answer;
    struct buffer formers;
};

/* poll.c: the caller has set the fields for the request. */
void poll_begin(struct cutting *cutting, struct poll *poll, const struct cut_parameter *parameter);
/* request.c: sends `poll->answer`, after it has filled in what follows from the roll. */
void poll_answer(struct cutting *cutting, struct poll *poll);
/* serve.c: takes the end of a call, and returns true, if serve.c has made it. */
bool cutting_end_relay(struct cutting *cutting, const struct arrival *end);
