/* SPDX-License-Identifier: Apache-2.0
 *
 * A gather asks the owners of some partitions one question, until each partition has `r` answers
 * that vote. It runs in the loop that has these partitions, because only that loop has links to the
 * owners' loops. gather.c chooses owners, hedges and words the errors. A `struct gather_kind` has
 * all that depends on the question.
 *
 * With a wide `r`, the gather asks the owners of every region, and counts each region by itself. It
 * needs this region, and as many others as a get would. */
#pragma once

#include "node/listing/merge.h"
#include "node/listing/private.h"

enum { GATHER_WHOLE_LOOP = -1 };

/* `question` is always the payload that the gather began with. */
struct gather_kind {
    enum message_kind question, answer;
    const char *too_old; /* the trouble of an owner that does not know the question */
    /* The cheapest owners are asked first. The peer is usable. */
    uint32_t (*cost)(const struct listing *listing, const struct peer *peer);
    /* Makes the question about these partitions. NULL: owners get the question as it is. */
    void (*narrow)(struct bytes question, struct bytes partitions, struct buffer *ret_question);
    /* Decodes the answer of an owner that was asked about these partitions. False: malformed. */
    bool (*open)(struct bytes question, struct bytes partitions, struct bytes answer,
                 struct scan_part *ret_part);
    /* False: `why` says why there is no result. NULL: the gather is a probe. It then asks no
     * further owners, waits for no late ones, and returns the partitions that have `r` votes. */
    bool (*merge)(struct bytes question, struct merge_parts parts, struct buffer *ret_result,
                  struct rpc_refusal *why);
};

struct gather_scope {
    const struct gather_kind *kind;
    int32_t r;     /* a number, an enum rpc_quorum or QUORUM_EVERY_OWNER */
    int partition; /* or GATHER_WHOLE_LOOP */
};

/* `message` is from a loop of this node, which gets the result as its reply. If the gather fails,
 * the reply's payload is a struct gather_failure. */
void gather_begin(struct listing *listing, uint64_t link, const struct message *message,
                  struct gather_scope scope);
void gather_reply(struct listing *listing, const struct call_for *call,
                  const struct message *reply);
void gathers_wake(struct listing *listing);
void gathers_fini(struct listing *listing);

/* gather_kinds.c: the scope of a `list` or `scan` message that this node has made. */
struct gather_scope gather_scope_of(const struct listing *listing, const struct message *message);
