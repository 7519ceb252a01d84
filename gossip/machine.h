/* SPDX-License-Identifier: Apache-2.0
 *
 * The inside of the gossip machine, for the files that share it: gossip.c (the public calls, the
 * step, what a record changes, spreading), forget.c, gate.c, probe.c (failure detection) and
 * push_pull.c (push-pull, asking for payloads, seeds, reconnection). Nothing outside this folder
 * includes it.
 */
#pragma once

#include "gossip/member.h"

enum {
    PROBE_INTERVAL_MS = 600,
    PROBE_TIMEOUT_MS = 500, /* less: what a death takes hangs on this, what idling costs does not */
    GOSSIP_INTERVAL_MS = 50,
    GOSSIP_FANOUT = 3,
    LEAVE_TOLD_MAX = 32,
    PROBE_HELPERS = 3,
    PROBE_STAGES = 5,      /* of a window: ping, ping, ping and helpers, both again, verdict */
    PROBE_ROUND_TRIPS = 5, /* a window for a far member: helpers need two after the third stage */
    RELAYS_MAX = 64,
    HEALTH_MAX = 8,
    PUSH_PULL_INTERVAL_MS = 10000,
    COMPARE_INTERVAL_MS = 250,    /* between push-pulls started by an ack's digest */
    RECONNECT_INTERVAL_MS = 2000, /* to one of the dead */
    SEED_ALONE_INTERVAL_MS = 1000,
    SEED_INTERVAL_MS = 10000, /* to one that belongs to no known member */
    SEEDS_AT_ONCE = 3,
    PUSH_PULL_AGAIN_MS = 500, /* at least, after one that found a difference */
    ASK_RETRY_MS = 30,        /* and twice the usual round trip */
    ASK_RETRIES_FAST = 4,     /* from then on doubled each time */
    ASK_TRIES_MAX = 9,
    ASK_COPIES_MAX = 3,     /* of a repeated question: something was lost */
    TELL_INTERVAL_MS = 200, /* a sender that others believe silent, or removed, is told */
    LATE_MS = 200,          /* a tick later than that: this node stood still */
};

/* Near and far members are probed side by side, so a silent site delays no probe at this one. */
enum { PROBE_NEAR, PROBE_FAR, PROBES };

struct probe {
    struct member *target; /* NULL: none under way */
    uint64_t next_ms;      /* the next one starts no sooner */
    uint32_t sequence;     /* of the first ping and of requests to helpers; later pings count up */
    uint64_t pinged_ms[PROBE_STAGES - 1];
    uint32_t window_ms;
    unsigned stage; /* the next one */
    uint64_t started_ms;
    struct member *helpers[PROBE_HELPERS];
    bool nacked[PROBE_HELPERS];
    unsigned helpers_count, nacks;
};

/* A ping made for another node. */
struct relay {
    uint64_t nack_ms; /* 0: free */
    uint64_t repeat_ms;
    bool repeated;
    uint32_t sequence;       /* of our ping */
    uint32_t their_sequence; /* of the request */
    struct address requester;
    struct member *target;
};

struct gossip {
    struct gossip_config config; /* no zero intervals */
    struct prng prng;
    struct members members;
    struct member *self;
    struct broadcast broadcast;
    struct gossip_counters counters;
    struct address seeds[GOSSIP_SEEDS_MAX];
    unsigned seeds_count;
    struct gate *gate; /* contacts the seeds; NULL: there is none */

    uint64_t now_ms;
    uint64_t wake_ms;
    uint64_t expected_ms; /* wake_ms as of the last step: a later one means standing still */
    uint64_t gossip_ms;   /* no rumours are sent on their own before */
    uint64_t push_pull_ms, reconnect_ms, seed_ms, ask_ms;
    uint64_t compare_ms; /* no push-pull is started by an ack before */
    struct probe probes[PROBES];
    struct relay relays[RELAYS_MAX];
    unsigned relays_count;
    uint32_t round_trip_ms; /* smoothed, of pings that near members answered at once */
    unsigned wanted_count;  /* members with a wanted_version */
    uint32_t sequence;

    const struct gossip_effects *effects; /* during a call */
    struct buffer out;
};

/* gossip.c */

/* A record from a peer at `from`; `push_pull` as in struct datagram. */
void gossip_merge(struct gossip *gossip, const struct record *record, const struct address *from,
                  bool push_pull);
void gossip_suspect(struct gossip *gossip, struct member *member, uint32_t accuser);
void gossip_health(struct gossip *gossip, int change);

/* Starts a datagram of this node's in `out`; records follow by gossip_add; then send. */
void gossip_begin(struct gossip *gossip, struct datagram *datagram);
/* False: there is no room. */
bool gossip_add(struct gossip *gossip, const struct member *member, bool with_payload);
void gossip_send(struct gossip *gossip, const struct address *to);

/* Sends the datagram with `first` (may be NULL), and then as many rumours as fit. */
void gossip_send_with_rumours(struct gossip *gossip, struct datagram *datagram,
                              const struct member *first, const struct address *to);

static inline bool gossip_is_silent(const struct gossip *gossip)
{
    return gossip->self->is.state == GOSSIP_LEFT || gossip->self->is.state == GOSSIP_REMOVED;
}

static inline bool gossip_is_alone(const struct gossip *gossip)
{
    return members_live(&gossip->members) <= 1;
}

/* forget.c */
bool forget_is_stray(const struct gossip *gossip, uint64_t id, enum gossip_state state);
void forget_run(struct gossip *gossip);

/* gate.c */
void gate_request_seed_table(struct gate *gate, const struct address *seed);

/* probe.c */
void probe_run(struct gossip *gossip);
uint32_t probe_window_ms(const struct gossip *gossip, const struct member *member);
uint64_t probe_wake_ms(const struct gossip *gossip);
/* Whether a probe or relay under way points to the member. */
bool probe_involves(const struct gossip *gossip, const struct member *member);
void probe_shift(struct gossip *gossip, uint64_t late_ms);
void probe_on_ping(struct gossip *gossip, const struct datagram *datagram,
                   const struct address *from);
void probe_on_ack(struct gossip *gossip, const struct datagram *datagram,
                  const struct address *from);
void probe_on_request(struct gossip *gossip, const struct datagram *datagram,
                      const struct address *from);
void probe_on_nack(struct gossip *gossip, const struct datagram *datagram);

/* push_pull.c */
void push_pull_run(struct gossip *gossip);
uint64_t push_pull_wake_ms(const struct gossip *gossip);
void push_pull_open(struct gossip *gossip, const struct address *to);
/* An ack showed the digest of a peer's table. */
void push_pull_compare(struct gossip *gossip, uint32_t digest, const struct address *from);
void push_pull_on_digest(struct gossip *gossip, const struct datagram *datagram,
                         const struct address *from);
/* Answers the digest with a summary of all members. */
void push_pull_send_table(struct gossip *gossip, const struct datagram *digest,
                          const struct address *to);
void push_pull_before_summary(struct gossip *gossip, const struct datagram *datagram,
                              const struct address *from);
void push_pull_on_ask(struct gossip *gossip, const struct datagram *datagram,
                      const struct address *from);

/* The member's payload is older than `version`, which `from` has; or is no longer. */
void push_pull_want(struct gossip *gossip, struct member *member, uint64_t version,
                    const struct address *from);
void push_pull_got(struct gossip *gossip, struct member *member);
