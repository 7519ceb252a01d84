/* SPDX-License-Identifier: Apache-2.0
 *
 * The private state of gossip. It is shared by gossip.c (the public calls, merging and spreading
 * records), forget.c, gate.c, probe.c (failure detection) and push_pull.c (push-pull, payloads,
 * seeds, reconnection). */
#pragma once

#include "gossip/member.h"

enum {
    PROBE_INTERVAL_MS = 600,
    /* The timeout decides how fast a death is detected, and the interval how much an idle node
     * sends. */
    PROBE_TIMEOUT_MS = 500,
    GOSSIP_INTERVAL_MS = 50,
    GOSSIP_FANOUT = 3,
    LEAVE_TOLD_MAX = 32,
    PROBE_HELPERS = 3,
    PROBE_STAGES = 5, /* two direct pings, two also through other members, then failure */
    /* A probe of a member at another site lasts this many round trips. Indirect pings use the last
     * two. */
    PROBE_ROUND_TRIPS = 5,
    RELAYS_MAX = 64,
    HEALTH_MAX = 8,
    PUSH_PULL_INTERVAL_MS = 10000,
    COMPARE_INTERVAL_MS = 250,    /* the least time between push-pulls that acks trigger */
    RECONNECT_INTERVAL_MS = 2000, /* between attempts to reach a dead member */
    SEED_ALONE_INTERVAL_MS = 1000,
    SEED_INTERVAL_MS = 10000, /* between attempts to reach a seed that is no known member */
    SEEDS_AT_ONCE = 3,
    PUSH_PULL_AGAIN_MS = 500, /* the least pause after a comparison found a difference */
    /* The timeout of a request for a payload is this plus two round trips. */
    ASK_RETRY_MS = 30,
    ASK_RETRIES_FAST = 4, /* after these, the wait doubles with each retry */
    ASK_TRIES_MAX = 9,
    ASK_COPIES_MAX = 3, /* a retry is sent several times, as packets are being lost */
    /* The least time between two messages that tell a node its own state, such as suspect or
     * dead. */
    TELL_INTERVAL_MS = 200,
    LATE_MS = 200, /* a tick that is this late means that the process was paused */
};

/* Members at other sites (far ones) are probed separately, so that they delay no local probe. */
enum { PROBE_NEAR, PROBE_FAR, PROBES };

struct probe {
    struct member *target; /* NULL: none under way */
    uint64_t next_ms;      /* the earliest start of the next probe */
    /* The number in the first ping and in PING_REQs. Later pings count up from it. */
    uint32_t sequence;
    uint64_t pinged_ms[PROBE_STAGES - 1];
    uint32_t window_ms;
    unsigned stage; /* the next stage */
    uint64_t started_ms;
    struct member *helpers[PROBE_HELPERS];
    bool nacked[PROBE_HELPERS];
    unsigned helpers_count, nacks;
};

/* A ping that this node sends on behalf of another node. */
struct relay {
    uint64_t nack_ms; /* when to report that the target is silent; 0: unused slot */
    uint64_t repeat_ms;
    bool repeated;
    uint32_t sequence;       /* of our ping */
    uint32_t their_sequence; /* of the request */
    struct address requester;
    struct member *target;
};

struct gossip {
    struct gossip_config config; /* with the defaults filled in */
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
    uint64_t expected_ms; /* when the next step is due; a much later one reveals a pause */
    uint64_t gossip_ms;   /* the earliest time for a datagram with only rumours */
    uint64_t push_pull_ms, reconnect_ms, seed_ms, ask_ms;
    uint64_t compare_ms; /* the earliest time at which an ack may start a push-pull */
    struct probe probes[PROBES];
    struct relay relays[RELAYS_MAX];
    unsigned relays_count;
    uint32_t round_trip_ms; /* the moving average for members at this site */
    unsigned wanted_count;  /* members whose newer payload is still to be fetched */
    uint32_t sequence;

    const struct gossip_effects *effects; /* set only during a call */
    struct buffer out;
};

/* gossip.c */

/* Merges a received record into the member table. */
void gossip_merge(struct gossip *gossip, const struct record *record, const struct address *from,
                  bool push_pull);
void gossip_suspect(struct gossip *gossip, struct member *member, uint32_t accuser);
void gossip_health(struct gossip *gossip, int change);

/* Starts a datagram in `out`. gossip_add appends records, and gossip_send sends it. */
void gossip_begin(struct gossip *gossip, struct datagram *datagram);
bool gossip_add(struct gossip *gossip, const struct member *member, bool with_payload);
void gossip_send(struct gossip *gossip, const struct address *to);

/* Sends the datagram with the record of `first` (if not NULL) and as many rumours as fit. */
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
/* Whether a probe or relayed ping in progress holds a pointer to the member. */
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
/* Starts comparing member tables with the peer, if the digest in its ack differs from ours. */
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

/* Notes that `from` has a newer payload of the member, which is then requested. */
void push_pull_want(struct gossip *gossip, struct member *member, uint64_t version,
                    const struct address *from);
void push_pull_got(struct gossip *gossip, struct member *member); /* a payload has arrived */
