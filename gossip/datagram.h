/* SPDX-License-Identifier: Apache-2.0
 *
 * The wire format of gossip. Integers are little-endian, and a datagram holds one message.
 *
 *     header  version u8 (1), kind u8, flags u8 (1: part of a push-pull), 0 u8, sequence u32,
 *             cluster u64 (a digest of the shared settings), from u64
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
 * Decoding copies nothing. Any invalid field makes it refuse the whole datagram. */
#pragma once

#include "gossip/gossip.h"
#include "gossip/suspicion.h"

enum {
    DATAGRAM_VERSION = 1,
    DATAGRAM_HEADER_SIZE = 24,
    DATAGRAM_BUCKETS = 32, /* ranges of ids, split by the top five bits */
    DATAGRAM_ASKED_MAX = 32,
    DATAGRAM_RECORDS_MAX = 48,
    DATAGRAM_TAIL_SIZE_MAX = 64,
    DATAGRAM_RECORD_SIZE_MIN = 2 + 8 + 1 + 8 + 8 + 4 + 2,
    DATAGRAM_RECORD_SIZE_MAX = 2 + 8 + 1 + 8 + 8 + 16 + 2 + 1 + 4 * SUSPICION_ACCUSERS_MAX + 2 +
                               GOSSIP_PAYLOAD_SIZE_MAX + DATAGRAM_TAIL_SIZE_MAX,
};

static_assert(DATAGRAM_RECORDS_MAX * DATAGRAM_RECORD_SIZE_MIN > GOSSIP_DATAGRAM_SIZE_MAX,
              "a datagram has no room for more records than are decoded");
static_assert(DATAGRAM_HEADER_SIZE + 4 * DATAGRAM_BUCKETS + DATAGRAM_RECORD_SIZE_MAX <=
                  GOSSIP_DATAGRAM_SIZE_MAX,
              "the largest record fits behind the largest body that carries one");

enum { DATAGRAM_E_MALFORMED = 1, DATAGRAM_E_VERSION, DATAGRAM_E_CLUSTER };

enum datagram_kind {
    DATAGRAM_PING = 1, /* only `target` answers, with an ACK of the same sequence */
    DATAGRAM_ACK,      /* `target` has answered the ping `sequence`; may be relayed */
    DATAGRAM_PING_REQ, /* asks the receiver to ping `target`, and report by ACK or NACK */
    DATAGRAM_NACK,     /* the target of a PING_REQ was silent for 2/3 of window_ms */
    DATAGRAM_GOSSIP,   /* carries only records */
    DATAGRAM_DIGEST,   /* starts a comparison of member tables (a push-pull) */
    DATAGRAM_SUMMARY,  /* answers DIGEST with the members whose ids are in [low, high] */
    DATAGRAM_ASK,      /* asks for records with their payloads; answered by GOSSIP */
    DATAGRAM_MESSAGE,  /* opaque bytes for the `message` callback of `target` */
};

struct record {
    uint64_t id, incarnation, payload_version;
    struct address address;
    enum gossip_state state;
    bool has_payload; /* if false, the payload must be requested from the sender */
    unsigned accusers_count;
    uint32_t accusers[SUSPICION_ACCUSERS_MAX]; /* for SUSPECT: the nodes whose probes failed */
    struct bytes payload;                      /* borrowed */
    struct bytes tail;                         /* borrowed */
};

struct datagram {
    enum datagram_kind kind;
    /* Part of a comparison of tables. A death reported there only makes a live member a suspect. */
    bool push_pull;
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

/* Clears `buffer`, and writes the header and the body. datagram_add appends the records. */
void datagram_begin(struct buffer *buffer, uint64_t cluster, const struct datagram *datagram);

/* Appends a record. Returns false and changes nothing if it does not fit. */
bool datagram_add(struct buffer *buffer, const struct record *record);

/* The result points into `bytes`, and is undefined on failure. */
MUST_CHECK int datagram_decode(struct bytes bytes, uint64_t cluster, struct datagram *ret_datagram);
