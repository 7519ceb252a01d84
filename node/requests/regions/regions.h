/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of a request that concerns other regions (node/REGIONS.md). A coordinator talks to one
 * owner in each, its *relay*, which runs the usual quorum there.
 *
 *     relays.c      asks the relays, counts their answers, and decides about wide quorums
 *     wide_read.c   merges what they have read, and searches them for a context or a whole copy
 *
 * operations/relayed.c is the relay's side. */
#pragma once

#include "node/requests/writing.h"

/* A relay's answer. It travels as one byte string in a MessagePack-RPC result: the first four
 * fields as one byte each, and for a read also `date` (8 bytes) and the object. */
struct relay_result {
    uint8_t flags; /* enum relay_flag */
    uint8_t owners, fallbacks, durable;
    uint64_t date;
    struct bytes object; /* empty: there is none */
};

enum relay_flag {
    RELAY_MET = 1 << 0,         /* that region has met its quorum */
    RELAY_SEARCHED = 1 << 1,    /* that region was searched completely */
    RELAY_HAD_CONTEXT = 1 << 2, /* an owner there has received all that the context covers */
    /* Too few owners there have the object for a monotonic read. */
    RELAY_UNSETTLED = 1 << 3,
};

/* The calls to one other region, and their result. */
struct relay {
    struct call *calls[LAYOUT_OWNERS_MAX]; /* by owner */
    unsigned asked;                        /* the owners that were asked or passed over, by bit */
    uint64_t silent_ms;                    /* when the next owner is asked too, or 0 */
    struct relay_result result;            /* its object points into read_quorum.replies */
    char refusal[RPC_MESSAGE_SIZE_MAX];    /* the last owner's reason for failing, or "" */
};

/* The regions that must agree. Each set is a bit mask of regions. */
struct region_quorum {
    int32_t word; /* RPC_QUORUM_GLOBAL or RPC_QUORUM_EACH; 0 for a search, which needs no quorum */
    /* The regions that count, in the old and in the new layout; each set needs a quorum. */
    unsigned voters[2];
    unsigned others; /* the regions that are asked, which need not all be voters */
};

/* A request's calls to other regions. It exists only while the request waits for them. */
struct relays {
    bool writes;
    struct region_quorum quorum;
    /* Bit masks of the regions that may still answer, have met their quorum, were searched
     * completely, and did not answer in time. */
    unsigned open, met, searched, late;
    /* In a write-back, the relays of the preceding read, which the answer reports. */
    struct relays *of_read;
    struct relay at[REGIONS_MAX];
};

/* relays.c */
/* Refuses the request and returns true if the link to a region that it needs is overloaded. */
bool relays_refuse(struct requests *requests, struct request *request);
/* Refuses a write and returns true if too few regions can be reached for its `w`. */
bool relays_refuse_write(struct requests *requests, struct request *request);
enum request_next relays_spread(struct requests *requests, struct request *request,
                                struct write_event *start);
void relays_ask(struct requests *requests, struct request *request, bool writes, int32_t quorum);
/* Whether the results of the read show that enough regions have `merged` (write_back.h). */
bool relays_hold(const struct request *request, struct bytes merged);
/* Ends the read's calls to other regions. Unless enough regions have `merged`, it sends
 * request->object to those that lack it. */
void relays_write_back(struct requests *requests, struct request *request, struct bytes merged);
bool relays_agree(const struct request *request); /* whether enough regions have succeeded */
bool relays_may_agree(const struct request *request);
uint64_t relays_wake_ms(const struct request *request);
enum request_next relays_wake(struct requests *requests, struct request *request);
void relays_expire(struct request *request); /* stops waiting for regions that have not answered */
/* Returns the first region in the bit mask `regions` that has failed, or -1. */
int relays_failed(const struct request *request, unsigned regions);
/* Answers with the error `stale`, which begins with `what`, and says why that region has failed. */
void relays_fail_stale(struct requests *requests, struct request *request, const char *what,
                       unsigned region);
void relays_fail_quorum(struct requests *requests, struct request *request,
                        const struct request *leader);
void relays_pack(const struct request *request, struct map_writer *map); /* packs "regions" */
void relays_end(struct request *request);

/* wide_read.c */
void wide_read_start(struct requests *requests, struct request *request);
/* Merges the result's object into the read, and points the result at the read's copy. False: the
 * object is malformed. */
MUST_CHECK bool wide_read_take(struct requests *requests, struct request *request, unsigned region,
                               struct relay_result *result);
/* Returns true exactly once: when the replies from this region and the others settle the read's
 * outcome. */
bool wide_read_decides(struct requests *requests, struct request *request);
/* Returns true if it has failed the request with an error that names a region. */
bool wide_read_fails(struct requests *requests, struct request *request);

/* operations/relayed.c */
enum rpc_method relayed_method(bool writes); /* the method of the request in a RELAY */
bool relayed_fits(const struct rpc_request *decoded, const struct message *message);
void relayed_init(struct requests *requests, struct request *request,
                  const struct rpc_options *options, const struct message *message);
MUST_CHECK bool relay_result_decode(struct bytes packed, struct relay_result *ret_result);

/* Wrappers that skip the calls above when no other region is involved. */

static inline bool regions_refuse(struct requests *requests, struct request *request)
{
    return request->preflist.epoch->from->region_count > 1 && relays_refuse(requests, request);
}

static inline bool regions_refuse_write(struct requests *requests, struct request *request)
{
    return rpc_quorum_is_wide(request->options.w) && relays_refuse_write(requests, request);
}

/* Starts the write quorum of this region, and sends the write to the others. */
static inline enum request_next regions_spread(struct requests *requests, struct request *request,
                                               struct write_event *start)
{
    if (request->preflist.epoch->from->region_count > 1 && !request->relayed)
        return relays_spread(requests, request, start);
    return writing_step(requests, request, start);
}

static inline bool regions_agree(const struct request *request)
{
    return !request->regions.relays || relays_agree(request);
}

static inline bool regions_hold(const struct request *request, struct bytes merged)
{
    return !request->regions.relays || relays_hold(request, merged);
}

/* Whether the answer to a write must wait for other regions. */
static inline bool regions_pending(const struct request *request)
{
    return !regions_agree(request) && request->write_quorum.outcome == WRITE_OK &&
           relays_may_agree(request);
}

static inline void regions_end(struct request *request)
{
    if (request->regions.relays)
        relays_end(request);
}
