/* SPDX-License-Identifier: Apache-2.0
 *
 * What an unfinished transaction leaves in the states of its registers (node/TRANSACTIONS.md). A
 * guest has its *intent*, and the home has its *decision*. Names are those of register_name.
 *
 *     intent     attempt | age u64 | due_ms u64 | version u64 | expires_ms u64 | action u8
 *                | region u8 | u32 size, home | value
 *     decision   attempt | due_ms u64 | the home's version u64 | u32 size, guests
 *     guest      u32 size, name | version u64
 *
 * A state has at most one intent, and any number of decisions, oldest first. */
#pragma once

#include "proto/model/register_state.h"

struct intent {
    struct request_id attempt;
    uint64_t age;    /* as in struct step */
    uint64_t due_ms; /* from this Unix time on, anybody may end the attempt */
    /* REGISTER_PUT and REGISTER_DELETE are pending changes, which get `version`. REGISTER_GET and
     * REGISTER_CHECK change nothing, and `version` is then the one that they have seen. */
    enum register_action action;
    uint64_t version, expires_ms;
    unsigned region; /* whose proposer has stored it; other regions pass their requests there */
    struct bytes home, value;
};

struct decision {
    struct request_id attempt;
    uint64_t due_ms;  /* from this Unix time on, anybody may unlock the guests */
    uint64_t version; /* that the commit has given the home */
    struct bytes guests;
};

void intent_encode(const struct intent *intent, struct buffer *buffer);
/* Returns false if there is no intent, which `bytes` shows by being empty. */
MUST_CHECK bool intent_decode(struct bytes bytes, struct intent *ret_intent);
/* Whether a get may pass the state's intent, because that changes nothing. A value that has expired
 * beneath such an intent must stay hidden, because the transaction has seen it alive. */
bool intent_allows_gets(const struct register_state *state);

/* Every reader of a stored state must ask this, because the state's own value is only the last one
 * that is known to have committed. Returns true if an intent has a change. That change may have
 * been acknowledged or refused already, and only a get tells which. `ret_pending` is then the
 * register as it is if the change has committed. */
MUST_CHECK bool register_view_pending(const struct register_view *stored,
                                      struct register_view *ret_pending);
bool register_has_pending_change(const struct register_record *record);

void decision_append(struct buffer *decisions, const struct decision *decision);
void guest_append(struct buffer *guests, struct bytes name, uint64_t version);
/* These two return false at the end of their list. */
bool decision_next(struct reader *decisions, struct decision *ret_decision);
bool guest_next(struct reader *guests, struct bytes *ret_name, uint64_t *ret_version);

/* When the intent or the oldest decision counts as abandoned. UINT64_MAX: there is neither. */
uint64_t transaction_due_ms(struct bytes intent, struct bytes decisions);
