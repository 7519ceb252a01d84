/* SPDX-License-Identifier: Apache-2.0
 *
 * A lease is the state machine of one lock. It decides which request to send when, and what each
 * outcome means. It has one request under way at a time, and uses neither the client machine nor a
 * clock. */
#pragma once

#include "proto/base/prng.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"

enum { LEASE_PAUSE_US_MAX = 250 * 1000, LEASE_EXPIRIES_MAX = 3 };

enum lease_outcome {
    LEASE_DONE,     /* a write was applied, or a get found this holder */
    LEASE_CONFLICT, /* a write's condition has failed, or a get found another holder */
    LEASE_ABSENT,   /* a get found no holder */
    LEASE_TROUBLE,  /* the request has failed, and a retry may succeed */
    LEASE_REFUSED,  /* the request has failed permanently */
};

struct lease_answer {
    enum lease_outcome outcome;
    /* The register's version. With LEASE_CONFLICT, it is that of the other holder, or 0 if
     * unknown. */
    uint64_t version;
    bool may_apply; /* a write has failed, but may still take effect */
};

struct lease {
    enum shoal_lock_state state;
    uint64_t ttl_us;
    uint64_t wait_until_us;
    struct prng prng;

    uint64_t version;  /* the register's version while it is known to name this holder; else 0 */
    uint64_t token;    /* the fencing token: the version that the acquiring put has got */
    uint64_t since_us; /* the register does not expire before this time plus the ttl */
    /* The lease waits behind another lock of its handle. It sends nothing until lease_take_turn is
     * called or its wait ends. */
    bool queued;
    bool granted;   /* it has been SHOAL_LOCK_HELD */
    bool reached;   /* a node has answered */
    bool must_read; /* the next request is a get */
    bool in_doubt;  /* a write with an unknown outcome may still change the version */
    /* The version under which another client holds the lock, or 0. While it is set, the lease sends
     * gets that wait for the register to change. */
    uint64_t rival;
    uint32_t wait_ms; /* how long such a get waits */
    /* How often the lease has acquired the register, but lost it to expiry before its first
     * renewal. */
    unsigned expiries;
    bool too_short; /* the lease has failed because its ttl is too short to renew it */

    enum shoal_method asked; /* the request under way; 0: none */
    uint64_t asked_us;
    uint64_t due_us; /* when the next request is due */
    unsigned pauses; /* the number of pauses since the last successful write */
};

void lease_init(struct lease *lease, uint64_t ttl_ms, int64_t wait_ms, uint64_t seed,
                uint64_t now_us);

/* Marks a held lock as lost if its time has run out. lease_ask, lease_answer and lease_release do
 * that too. */
void lease_check(struct lease *lease, uint64_t now_us);
/* Sets the method, condition and ttl of the request to send now. Returns false if no request is
 * due. */
MUST_CHECK bool lease_ask(struct lease *lease, uint64_t now_us,
                          struct shoal_register_request *request);
void lease_answer(struct lease *lease, const struct lease_answer *answer, uint64_t now_us);
void lease_release(struct lease *lease, uint64_t now_us);
/* Lets a queued lease begin. It takes over what the lease `before` has learned about the register's
 * holder. */
void lease_take_turn(struct lease *lease, const struct lease *before);

uint64_t lease_until_us(const struct lease *lease); /* as shoal_lock_until_us */
/* Returns when the lease next needs attention, or UINT64_MAX if it has no timer. */
uint64_t lease_wake_us(const struct lease *lease);

/* Returns a random pause. Its upper bound doubles with each of the `earlier` pauses, up to
 * LEASE_PAUSE_US_MAX. */
uint64_t lease_pause_us(struct prng *prng, unsigned earlier);
