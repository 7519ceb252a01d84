/* SPDX-License-Identifier: Apache-2.0
 *
 * The stage of a request that reads from a quorum: all of a get, and the start of some writes. */
#pragma once

#include "node/requests/operations/operation.h"

/* A read of this node's own store, for one target of the read quorum. */
struct local_read {
    struct replica_op op;
    uint64_t horizon; /* before the read began */
    unsigned target;
    bool partial;
};

struct request_reading {
    bool started;            /* request->read_quorum is valid */
    bool hedged;             /* the time to ask one more node has passed */
    bool expired;            /* its time is over, so no other region is asked any more */
    bool decided;            /* it has its outcome, and waits for no other region any more */
    bool seeks_copy;         /* it is relayed from a region whose copies are all damaged */
    uint32_t silent_leavers; /* drained members that could not be asked, by bit */
    uint64_t hint_for;       /* the read renews a damaged hint for this owner; 0: it does not */
    struct local_read own;
};

enum request_next reading_start(struct requests *requests, struct request *request);
enum request_next reading_step(struct requests *requests, struct request *request,
                               struct read_event *event);
/* After news of any kind. `answer`: this region's read quorum has just decided. */
enum request_next reading_go_on(struct requests *requests, struct request *request, bool answer);
enum request_next reading_reply(struct requests *requests, struct request *request, unsigned target,
                                const struct message *message);
enum request_next reading_own_copy(struct requests *requests, struct request *request, int outcome,
                                   const struct store_record *record);
/* `over`: the deadline has passed. `half`: half of the timeout has just passed. */
enum request_next reading_timer(struct requests *requests, struct request *request, bool over,
                                bool half);

/* operations/get_version.c: packs the entries that node/waiting needs in the answer to a get. */
void get_pack_version(const struct requests *requests, const struct request *request,
                      struct buffer *answer);

/* read_repair.c */
void read_repair(struct requests *requests, struct request *request);

/* explain.c: packs an entry of the answer's map. */
void explain_read(const struct requests *requests, const struct request *request,
                  struct buffer *buffer);
