/* SPDX-License-Identifier: Apache-2.0
 *
 * The method `touched`, which tells a backup what transactions have touched since it last asked
 * (proto/tool/backup/whole/README.md). The client's loop *polls* every loop of every member.
 *
 *     poll.c      in the client's loop: checks the request, asks the loops, and answers
 *     roll.c      the loops of one poll, and whether they make up a quorum
 *     serve.c     in each loop: answers a question, or passes it on
 *     payloads.c  the questions, their answers, and the client's cursor */
#pragma once

#include "node/requests/requests.h"

struct touched {
    struct requests *requests;
    struct map polls; /* struct poll, by its address */
    unsigned poll_counts[HOLDERS];
    struct map relays; /* struct relay, by its address */
    uint64_t run;      /* tells this start of the loop from others; drawn at the first question */
    uint64_t asked_ms; /* when this loop last got a question; 0: never */
    /* When a backup last read from this loop without a watch, although transactions are in use. The
     * next question sets it to 0. */
    uint64_t unwatched_ms;
};

void touched_begin(struct touched *touched, struct client *client,
                   const struct rpc_request *request);
/* Call it for each request of the method `changes`. */
void touched_note_backup(struct touched *touched);
void touched_serve(struct touched *touched, uint64_t link, const struct message *request);
void touched_end_call(struct touched *touched, const struct arrival *end);
void touched_tick(struct touched *touched);
void touched_fini(struct touched *touched);

/* For poll.c: takes the end of a call, and returns true, if serve.c has made it. */
bool touched_end_relay(struct touched *touched, const struct arrival *end);
