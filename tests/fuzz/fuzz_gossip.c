/* SPDX-License-Identifier: Apache-2.0
 *
 * Datagrams of gossip, each behind its size as u16: what is accepted encodes to the same bytes
 * again, and a machine that knows a few members survives all of them, in a row and in time. */
#include "gossip/datagram.h"

#include <stdlib.h>

enum { SELF = 1, MEMBERS = 5, CLUSTER = 0 };

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool holds)
{
    if (!holds)
        abort();
}

static void on_send(void *context, const struct address *to, struct bytes datagram)
{
    unsigned *sent = context;
    struct datagram decoded;

    must(to->port != 0);
    must(datagram_decode(datagram, CLUSTER, &decoded) == 0);
    ++*sent;
}

static void on_member(void *, const struct gossip_member *member)
{
    must(member->payload.size <= GOSSIP_PAYLOAD_SIZE_MAX);
}

static void check_encoding(struct bytes bytes)
{
    CLEANUP(buffer_fini) struct buffer again = {0};
    struct datagram datagram;

    if (datagram_decode(bytes, CLUSTER, &datagram) != 0)
        return;
    datagram_begin(&again, CLUSTER, &datagram);
    for (unsigned i = 0; i < datagram.records_count; i++)
        must(datagram_add(&again, &datagram.records[i]));
    must(bytes_equal(buffer_bytes(&again), bytes));
}

static struct gossip *machine(const struct gossip_effects *effects)
{
    struct gossip_config config = {.self_id = SELF,
                                   .incarnation = 2,
                                   .address = address_ipv4(SELF, 1),
                                   .cluster = CLUSTER,
                                   .seed = 1};
    struct gossip *gossip = gossip_new(&config, bytes_of("payload", 7), 0);
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    for (uint64_t id = SELF + 1; id <= MEMBERS; id++) {
        struct datagram hello = {.kind = DATAGRAM_GOSSIP, .from = id};
        struct record record = {
            .id = id, .incarnation = 2, .address = address_ipv4((uint32_t)id, 1)};
        struct gossip_event event = {.kind = GOSSIP_DATAGRAM, .from = record.address};

        datagram_begin(&buffer, CLUSTER, &hello);
        must(datagram_add(&buffer, &record));
        event.bytes = buffer_bytes(&buffer);
        gossip_step(gossip, &event, effects);
    }
    return gossip;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader reader = {.rest = bytes_of(data, size)};
    unsigned sent = 0;
    const struct gossip_effects effects = {.context = &sent, .send = on_send, .member = on_member};
    struct gossip *gossip = machine(&effects);
    uint64_t now_ms = 0;

    while (reader.rest.size > 2) {
        size_t want = reader_u16(&reader);
        struct gossip_event event = {
            .kind = GOSSIP_DATAGRAM, .now_ms = now_ms, .from = address_ipv4(SELF + 1, 1)};

        event.bytes = reader_bytes(&reader, MIN(want, reader.rest.size));
        check_encoding(event.bytes);
        sent = 0;
        gossip_step(gossip, &event, &effects);
        must(sent <= 2 * GOSSIP_MEMBERS_MAX);
        now_ms += 50;
        event = (struct gossip_event){.kind = GOSSIP_TICK, .now_ms = now_ms};
        gossip_step(gossip, &event, &effects);
    }
    gossip_free(gossip);
    return 0;
}
