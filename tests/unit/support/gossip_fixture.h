/* SPDX-License-Identifier: Apache-2.0
 *
 * For unit tests: one gossip machine, and peers that say what the test makes them say. Peer i has
 * id i and address i. */
#pragma once

#include "gossip/datagram.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SELF = 1, CLUSTER = 5, SENT_MAX = 4096, START_MS = 1000, SECOND_MS = 1000 };

struct fixture {
    struct gossip *gossip;
    struct gossip_effects effects;
    uint64_t now_ms;
    struct sent {
        uint64_t at_ms;
        struct address to;
        struct buffer bytes;
    } sent[SENT_MAX];
    unsigned sent_count;
    struct gossip_member told; /* the last one */
    unsigned told_count;
    struct datagram seen; /* of find */
};

static inline struct address address_of(uint64_t id)
{
    return address_ipv4((uint32_t)id, 7400);
}

static inline void on_send(void *context, const struct address *to, struct bytes datagram)
{
    struct fixture *f = context;
    struct sent *sent = &f->sent[f->sent_count++];

    assert_in_range(f->sent_count, 1, SENT_MAX - 1);
    assert_in_range(datagram.size, 1, GOSSIP_DATAGRAM_SIZE_MAX);
    sent->at_ms = f->now_ms;
    sent->to = *to;
    buffer_append(&sent->bytes, datagram.data, datagram.size);
}

static inline void on_member(void *context, const struct gossip_member *member)
{
    struct fixture *f = context;

    f->told = *member;
    f->told_count++;
}

static inline void fixture_init(struct fixture *f)
{
    struct gossip_config config = {.self_id = SELF,
                                   .incarnation = 10,
                                   .address = address_of(SELF),
                                   .cluster = CLUSTER,
                                   .seed = 3};

    *f = (struct fixture){.now_ms = START_MS};
    f->effects = (struct gossip_effects){.context = f, .send = on_send, .member = on_member};
    f->gossip = gossip_new(&config, bytes_of_string("mine"), START_MS);
}

static inline void forget_sent(struct fixture *f)
{
    for (unsigned i = 0; i < f->sent_count; i++)
        buffer_fini(&f->sent[i].bytes);
    f->sent_count = 0;
}

static inline void fixture_fini(struct fixture *f)
{
    forget_sent(f);
    gossip_free(f->gossip);
}

static inline void tick(struct fixture *f)
{
    const struct gossip_event event = {.kind = GOSSIP_TICK, .now_ms = f->now_ms};

    gossip_step(f->gossip, &event, &f->effects);
}

/* Lets time pass, ticking when asked to. */
static inline void pass(struct fixture *f, uint64_t duration_ms)
{
    uint64_t end_ms = f->now_ms + duration_ms;

    while (gossip_wake_ms(f->gossip) <= end_ms) {
        f->now_ms = MAX(f->now_ms, gossip_wake_ms(f->gossip));
        tick(f);
    }
    f->now_ms = end_ms;
}

static inline struct record record_of(uint64_t id, uint64_t incarnation, enum gossip_state state)
{
    return (struct record){
        .id = id, .incarnation = incarnation, .address = address_of(id), .state = state};
}

/* `datagram` from a peer, with up to one record. */
static inline void say(struct fixture *f, uint64_t peer, struct datagram datagram,
                       const struct record *record)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct gossip_event event = {
        .kind = GOSSIP_DATAGRAM, .now_ms = f->now_ms, .from = address_of(peer)};

    datagram.from = peer;
    datagram_begin(&buffer, CLUSTER, &datagram);
    if (record != NULL)
        assert_true(datagram_add(&buffer, record));
    event.bytes = buffer_bytes(&buffer);
    gossip_step(f->gossip, &event, &f->effects);
}

static inline void say_record(struct fixture *f, uint64_t peer, struct record record)
{
    say(f, peer, (struct datagram){.kind = DATAGRAM_GOSSIP}, &record);
}

/* Peers 2 .. count + 1 become known and alive at incarnation 1. */
static inline void meet(struct fixture *f, unsigned count)
{
    for (uint64_t id = 2; id < 2 + count; id++)
        say_record(f, id, record_of(id, 1, GOSSIP_ALIVE));
}

/* The last datagram of a kind sent to a peer (0: to anyone), decoded; NULL: there is none. */
static inline const struct datagram *find(struct fixture *f, enum datagram_kind kind, uint64_t peer)
{
    const struct address to = address_of(peer);

    for (unsigned i = f->sent_count; i > 0; i--) {
        const struct sent *sent = &f->sent[i - 1];

        if (peer != 0 && !address_equal(&sent->to, &to))
            continue;
        assert_int_equal(datagram_decode(buffer_bytes(&sent->bytes), CLUSTER, &f->seen), 0);
        assert_int_equal(f->seen.from, SELF);
        if (f->seen.kind == kind)
            return &f->seen;
    }
    return NULL;
}

static inline const struct record *find_record(const struct datagram *datagram, uint64_t id)
{
    for (unsigned i = 0; datagram != NULL && i < datagram->records_count; i++) {
        if (datagram->records[i].id == id)
            return &datagram->records[i];
    }
    return NULL;
}

static inline struct gossip_member member_of(struct fixture *f, uint64_t id)
{
    struct gossip_member member;

    assert_true(gossip_find(f->gossip, id, &member));
    return member;
}

/* Answers every ping sent since the last call. */
static inline void ack_all(struct fixture *f)
{
    for (unsigned i = 0; i < f->sent_count; i++) {
        struct datagram ping;

        assert_int_equal(datagram_decode(buffer_bytes(&f->sent[i].bytes), CLUSTER, &ping), 0);
        if (ping.kind == DATAGRAM_PING) {
            say(f, ping.target,
                (struct datagram){
                    .kind = DATAGRAM_ACK, .sequence = ping.sequence, .target = ping.target},
                NULL);
        }
    }
    forget_sent(f);
}

/* The state of each peer is probed until it has to be decided. */
static inline void pass_answering(struct fixture *f, uint64_t duration_ms)
{
    for (uint64_t passed_ms = 0; passed_ms < duration_ms; passed_ms += 50) {
        pass(f, 50);
        ack_all(f);
    }
}
