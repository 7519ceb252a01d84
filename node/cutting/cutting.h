/* SPDX-License-Identifier: Apache-2.0
 *
 * The method `cut`, with which a backup gets all its registers as they were at one moment
 * (node/CUTS.md). The client's loop *polls* every loop of every member.
 *
 *     request.c   checks the client's request, and answers it
 *     poll.c      asks the loops, and takes their replies
 *     roll.c      the loops of one poll, and whether they make up a quorum
 *     serve.c     in each loop: replies to a question, or passes it on
 *     payloads.c  the questions, their replies, and the client's cursor */
#pragma once

#include "node/requests/requests.h"

struct cutting {
    struct requests *requests;
    struct map polls; /* struct poll, by its address */
    unsigned poll_counts[CUT_KINDS];
    struct map relays; /* struct relay, by its address */
    uint64_t asked_ms; /* when this loop last got a question; 0: never */
    /* When a backup last read from this loop without any question, although transactions are in
     * use. The next question sets it to 0. */
    uint64_t unasked_ms;
};

/* It also takes the method `touched`. */
void cutting_begin(struct cutting *cutting, struct client *client,
                   const struct rpc_request *request);
/* Call it for each request of the method `changes`. */
void cutting_note_backup(struct cutting *cutting);
void cutting_serve(struct cutting *cutting, uint64_t link, const struct message *request);
void cutting_end_call(struct cutting *cutting, const struct arrival *end);
void cutting_wake(struct cutting *cutting);
uint64_t cutting_wake_ms(const struct cutting *cutting);
void cutting_fini(struct cutting *cutting);
