/* SPDX-License-Identifier: Apache-2.0
 *
 * The decisions of one lock: which request to send when, and what its outcome means. A lease has
 * one request under way at a time. It knows neither the client machine nor a clock. */
#pragma once

#include "proto/base/prng.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"

enum { LEASE_PAUSE_US_MAX = 250 * 1000, LEASE_EXPIRIES_MAX = 3 };

enum lease_outcome {
    LEASE_DONE,     /* a write was applied, or a get found this holder */
    LEASE_CONFLICT, /* or a get found another holder */
    LEASE_ABSENT,   /* a get found none */
    LEASE_TROUBLE,  /* a failure that may pass */
    LEASE_REFUSED,  /* a failure that will not */
};

struct lease_answer {
    enum lease_outcome outcome;
    uint64_t version; /* LEASE_DONE; of another holder with LEASE_CONFLICT, if it is known */
    bool may_apply;   /* a write that failed */
};

struct lease {
    enum shoal_lock_state state;
    uint64_t ttl_us;
    uint64_t wait_until_us;
    struct prng prng;

    uint64_t version;  /* of the register, while it is known to name this holder; else 0 */
    uint64_t token;    /* the version of the put */
    uint64_t since_us; /* the register lives at least a ttl from then on */
    bool queued;       /* it sends nothing before lease_take_turn, or the end of its wait */
    bool granted;      /* it has been SHOAL_LOCK_HELD */
    bool reached;      /* a node has answered */
    bool must_read;    /* the next request is a get */
    bool in_doubt;     /* a write with an unknown outcome may still change the version */
    uint64_t rival;    /* not 0: its get waits until the register leaves this version */
    uint32_t wait_ms;  /* of that get */
    /* How often its own put has expired before the first renewal arrived. */
    unsigned expiries;
    bool too_short; /* it has failed because of these expiries */

    enum shoal_method asked; /* the request under way; 0: none */
    uint64_t asked_us;
    uint64_t due_us; /* of the next one */
    unsigned pauses; /* since the last success */
};

void lease_init(struct lease *lease, uint64_t ttl_ms, int64_t wait_ms, uint64_t seed,
                uint64_t now_us);

/* Marks a held lock as lost if its time has run out. lease_ask, lease_answer and lease_release do
 * that too. */
void lease_check(struct lease *lease, uint64_t now_us);
/* Sets the method, condition and ttl of the request to send now. False: there is none. */
MUST_CHECK bool lease_ask(struct lease *lease, uint64_t now_us,
                          struct shoal_register_request *request);
void lease_answer(struct lease *lease, const struct lease_answer *answer, uint64_t now_us);
void lease_release(struct lease *lease, uint64_t now_us);
/* A queued lease goes on with what the one before it has learned. */
void lease_take_turn(struct lease *lease, const struct lease *before);

uint64_t lease_until_us(const struct lease *lease); /* as shoal_lock_until_us */
uint64_t lease_wake_us(const struct lease *lease);  /* UINT64_MAX: only an answer changes it */

/* A random pause, whose bound doubles with each earlier one, up to LEASE_PAUSE_US_MAX. */
uint64_t lease_pause_us(struct prng *prng, unsigned earlier);
