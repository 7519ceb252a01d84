/* SPDX-License-Identifier: Apache-2.0
 *
 * The bytes of gossip: little-endian, fixed layout, one datagram a message.
 *
 *     header  version u8 (1), kind u8, flags u8 (1: part of a push-pull), 0 u8, sequence u32,
 *             cluster u64 (a digest of what must agree), from u64
 *     body    PING, PING_REQ, ACK, NACK: target u64; PING_REQ: window_ms u16 more;
 *             ACK: digest u32 more
 *             DIGEST: DATAGRAM_BUCKETS x u32, by the top five bits of the ids
 *             SUMMARY: low u64, high u64
 *             ASK: count u8, count x id u64; GOSSIP: nothing
 *             MESSAGE: target u64, then the caller's bytes until the end
 *     records until the end, each: size u16 of what follows, id u64, flags u8 (state in the low
 *             three bits: 0 alive, 1 suspect, 2 dead, 3 left, 4 removed; 8: IPv6; 16: a payload),
 *             incarnation u64, payload_version u64, ip (4 or 16 bytes), port u16;
 *             if suspect: count u8, count x accuser u32; if RECORD_PAYLOAD: size u16, payload;
 *             and an unknown tail of up to 64 bytes, which is kept and forwarded
 *
 * Decoding copies nothing and trusts nothing: one wrong byte refuses the whole datagram. */
#pragma once

#include "gossip/gossip.h"
#include "gossip/suspicion.h"

enum {
    DATAGRAM_VERSION = 1,
    DATAGRAM_HEADER_SIZE = 24,
    DATAGRAM_BUCKETS = 32, /* of ids, by their top five bits */
    DATAGRAM_ASKED_MAX = 32,
    DATAGRAM_RECORDS_MAX = 48,
    DATAGRAM_TAIL_SIZE_MAX = 64,
    DATAGRAM_RECORD_SIZE_MIN = 2 + 8 + 1 + 8 + 8 + 4 + 2,
    DATAGRAM_RECORD_SIZE_MAX = 2 + 8 + 1 + 8 + 8 + 16 + 2 + 1 + 4 * SUSPICION_ACCUSERS_MAX + 2 +
                               GOSSIP_PAYLOAD_SIZE_MAX + DATAGRAM_TAIL_SIZE_MAX,
};

_Static_assert(DATAGRAM_RECORDS_MAX *DATAGRAM_RECORD_SIZE_MIN > GOSSIP_DATAGRAM_SIZE_MAX,
               "a datagram has no room for more records than are decoded");
_Static_assert(DATAGRAM_HEADER_SIZE + 4 * DATAGRAM_BUCKETS + DATAGRAM_RECORD_SIZE_MAX <=
                   GOSSIP_DATAGRAM_SIZE_MAX,
               "the largest record fits behind the largest body that carries one");

enum { DATAGRAM_E_MALFORMED = 1, DATAGRAM_E_VERSION, DATAGRAM_E_CLUSTER };

enum datagram_kind {
    DATAGRAM_PING = 1, /* answered by ACK with its sequence, by `target` only */
    DATAGRAM_ACK,      /* `target` answered `sequence`; from it, or from a helper */
    DATAGRAM_PING_REQ, /* ping `target` for me; ACK or, by two thirds of window_ms, NACK */
    DATAGRAM_NACK,     /* the helper is well, the target has not answered it */
    DATAGRAM_GOSSIP,   /* records */
    DATAGRAM_DIGEST,   /* opens a push-pull: a digest of each bucket; SUMMARY where they differ */
    DATAGRAM_SUMMARY,  /* every member in [low, high], without payloads; newer records come back */
    DATAGRAM_ASK,      /* for whole records; answered by GOSSIP */
    DATAGRAM_MESSAGE,  /* for the caller of gossip at `target` */
};

struct record {
    uint64_t id, incarnation, payload_version;
    struct address address;
    enum gossip_state state;
    bool has_payload; /* else payload_version says which one the sender could give */
    unsigned accusers_count;
    uint32_t accusers[SUSPICION_ACCUSERS_MAX]; /* SUSPECT: who found it silent */
    struct bytes payload;                      /* borrowed */
    struct bytes tail;                         /* borrowed */
};

struct datagram {
    enum datagram_kind kind;
    bool push_pull; /* part of a push-pull: `dead` in its records is hearsay, taken as `suspect` */
    uint32_t sequence;
    uint64_t from;
    uint64_t target;                    /* PING, PING_REQ, ACK, NACK, MESSAGE */
    struct bytes message;               /* MESSAGE: borrowed */
    uint16_t window_ms;                 /* PING_REQ */
    uint32_t digest;                    /* ACK: of the sender's whole table */
    uint64_t low, high;                 /* SUMMARY */
    uint32_t buckets[DATAGRAM_BUCKETS]; /* DIGEST */
    unsigned asked_count;               /* ASK */
    uint64_t asked[DATAGRAM_ASKED_MAX];
    unsigned records_count; /* set by decode only */
    struct record records[DATAGRAM_RECORDS_MAX];
};

static inline unsigned datagram_bucket(uint64_t id)
{
    return (unsigned)(id >> 59);
}

/* Replaces `buffer`'s content by header and body; records follow by datagram_add. */
void datagram_begin(struct buffer *buffer, uint64_t cluster, const struct datagram *datagram);

/* Appends a record; false, and nothing changed, if the datagram would be too large. */
bool datagram_add(struct buffer *buffer, const struct record *record);

/* Fills `ret_datagram`, whose views borrow from `bytes`; undefined content unless 0. */
MUST_CHECK int datagram_decode(struct bytes bytes, uint64_t cluster, struct datagram *ret_datagram);
