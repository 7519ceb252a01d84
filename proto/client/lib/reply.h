/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns a node's answer into the struct shoal_reply that the program gets. */
#pragma once

#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/wire/rpc.h"

/* Sets all fields to unknown or empty. The reply is then ready for reply_fail, reply_fill or
 * shoal_reply_fini. */
void reply_init(struct shoal_reply *reply, enum shoal_method method);

/* FITNESS_CUT_OFF is an unfit node that cannot reach most other nodes, or has a broken link to
 * one. */
enum fitness { FITNESS_FIT, FITNESS_UNFIT, FITNESS_CUT_OFF };

/* Classifies the word in an answer's `unfit`. */
static inline enum fitness fitness_of(struct bytes word)
{
    if (word.size == 0)
        return FITNESS_FIT;
    if (bytes_equal(word, bytes_of_string("cut_off")) ||
        bytes_equal(word, bytes_of_string("broken_link")))
        return FITNESS_CUT_OFF;
    return FITNESS_UNFIT;
}

/* The parts of an answer that the client machine itself needs. A field is 0 if the answer lacks
 * it. */
struct reply_notes {
    uint64_t layout;       /* digest of the layout that the node answered under */
    uint64_t timestamp_us; /* of an lww write */
    uint64_t after_ms;     /* a register refuses request ids up to this time */
    enum fitness fitness;
    bool uncounted;    /* some deletes of this page of a drop may have failed */
    bool is_last_page; /* it is set only if `uncounted` is */
};

/* Fills the reply from a node's decoded answer. It copies the bytes, so `response` may be freed
 * afterwards. Optional fields that are missing or have the wrong type stay unknown. If the values
 * are missing or are not bytes (with `head`, not sizes), the reply becomes the failure
 * `malformed`. */
struct reply_notes reply_fill(struct shoal_reply *reply, const struct rpc_response *response,
                              bool head, const char *node);

/* Checks the result of a change, or of a get with `typed`. If it cannot be read, the reply becomes
 * the failure `malformed`. */
void reply_check_typed(struct shoal_reply *reply, const char *node);

/* The same for a snapshot, which must have exactly `count` registers. */
void reply_check_snapshot(struct shoal_reply *reply, uint64_t count, const char *node);

/* Turns a page of registers into the failure `unavailable` if it has a guess, or may lack some. A
 * node of 0.15 sends such a page where later ones fail. */
void reply_check_page(struct shoal_reply *reply, const char *node);

/* Fills in a failure that the client itself has found. */
void reply_fail(struct shoal_reply *reply, const char *code, enum rpc_reason reason,
                const char *node, const char *message);

/* The reason of a node's error, as a view into the response. Empty: it has none. */
struct bytes reply_reason_in(const struct rpc_response *response);
bool reply_has_reason(const struct shoal_reply *reply, enum rpc_reason reason);

/* Copies the reply to a put. `ret_copy` gets memory of its own. */
void reply_copy(struct shoal_reply *ret_copy, const struct shoal_reply *reply);

/* Whether the failure is temporary, so that a later retry may succeed. */
bool reply_may_pass(const struct shoal_reply *failure);
