/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/datagram.h"

enum { FLAG_PUSH_PULL = 1 };

enum {
    RECORD_STATE = 7,
    RECORD_IPV6 = 8,
    RECORD_PAYLOAD = 16,
    RECORD_FLAGS = RECORD_STATE | RECORD_IPV6 | RECORD_PAYLOAD,
};

void datagram_begin(struct buffer *buffer, uint64_t cluster, const struct datagram *datagram)
{
    buffer_clear(buffer);
    buffer_append_u8(buffer, DATAGRAM_VERSION);
    buffer_append_u8(buffer, (uint8_t)datagram->kind);
    buffer_append_u8(buffer, datagram->push_pull ? FLAG_PUSH_PULL : 0);
    buffer_append_u8(buffer, 0);
    buffer_append_u32(buffer, datagram->sequence);
    buffer_append_u64(buffer, cluster);
    buffer_append_u64(buffer, datagram->from);
    assert(buffer->size == DATAGRAM_HEADER_SIZE);

    switch (datagram->kind) {
    case DATAGRAM_PING:
    case DATAGRAM_NACK:
        buffer_append_u64(buffer, datagram->target);
        break;
    case DATAGRAM_ACK:
        buffer_append_u64(buffer, datagram->target);
        buffer_append_u32(buffer, datagram->digest);
        break;
    case DATAGRAM_PING_REQ:
        buffer_append_u64(buffer, datagram->target);
        buffer_append_u16(buffer, datagram->window_ms);
        break;
    case DATAGRAM_DIGEST:
        for (unsigned i = 0; i < DATAGRAM_BUCKETS; i++)
            buffer_append_u32(buffer, datagram->buckets[i]);
        break;
    case DATAGRAM_SUMMARY:
        buffer_append_u64(buffer, datagram->low);
        buffer_append_u64(buffer, datagram->high);
        break;
    case DATAGRAM_ASK:
        assert(datagram->asked_count <= DATAGRAM_ASKED_MAX);
        buffer_append_u8(buffer, (uint8_t)datagram->asked_count);
        for (unsigned i = 0; i < datagram->asked_count; i++)
            buffer_append_u64(buffer, datagram->asked[i]);
        break;
    case DATAGRAM_MESSAGE:
        buffer_append_u64(buffer, datagram->target);
        buffer_append(buffer, datagram->message.data, datagram->message.size);
        break;
    case DATAGRAM_GOSSIP:
        break;
    }
}

static bool decode_body(struct reader *reader, struct datagram *datagram)
{
    switch (datagram->kind) {
    case DATAGRAM_PING:
    case DATAGRAM_NACK:
        datagram->target = reader_u64(reader);
        return true;
    case DATAGRAM_ACK:
        datagram->target = reader_u64(reader);
        datagram->digest = reader_u32(reader);
        return true;
    case DATAGRAM_PING_REQ:
        datagram->target = reader_u64(reader);
        datagram->window_ms = reader_u16(reader);
        return true;
    case DATAGRAM_DIGEST:
        for (unsigned i = 0; i < DATAGRAM_BUCKETS; i++)
            datagram->buckets[i] = reader_u32(reader);
        return true;
    case DATAGRAM_SUMMARY:
        datagram->low = reader_u64(reader);
        datagram->high = reader_u64(reader);
        return datagram->low <= datagram->high;
    case DATAGRAM_ASK:
        datagram->asked_count = reader_u8(reader);
        if (datagram->asked_count > DATAGRAM_ASKED_MAX)
            return false;
        for (unsigned i = 0; i < datagram->asked_count; i++)
            datagram->asked[i] = reader_u64(reader);
        return true;
    case DATAGRAM_MESSAGE:
        datagram->target = reader_u64(reader);
        datagram->message = reader_bytes(reader, reader->rest.size);
        return true;
    case DATAGRAM_GOSSIP:
        return true;
    }
    return false; /* a kind from a later release */
}

bool datagram_add(struct buffer *buffer, const struct record *record)
{
    bool ipv6 = !address_is_ipv4(&record->address);
    bool suspect = record->state == GOSSIP_SUSPECT;
    size_t size = 8 + 1 + 8 + 8 + (ipv6 ? 16 : 4) + 2 + record->tail.size;
    uint8_t flags = (uint8_t)record->state;

    assert(record->accusers_count <= SUSPICION_ACCUSERS_MAX);
    assert(record->payload.size <= GOSSIP_PAYLOAD_SIZE_MAX);
    assert(record->tail.size <= DATAGRAM_TAIL_SIZE_MAX);

    if (suspect)
        size += 1 + 4 * (size_t)record->accusers_count;
    if (record->has_payload)
        size += 2 + record->payload.size;
    if (buffer->size + 2 + size > GOSSIP_DATAGRAM_SIZE_MAX)
        return false;

    flags =
        (uint8_t)(flags | (ipv6 ? RECORD_IPV6 : 0) | (record->has_payload ? RECORD_PAYLOAD : 0));
    buffer_append_u16(buffer, (uint16_t)size);
    buffer_append_u64(buffer, record->id);
    buffer_append_u8(buffer, flags);
    buffer_append_u64(buffer, record->incarnation);
    buffer_append_u64(buffer, record->payload_version);
    buffer_append(buffer, record->address.ip + (ipv6 ? 0 : 12), ipv6 ? 16 : 4);
    buffer_append_u16(buffer, record->address.port);
    if (suspect) {
        buffer_append_u8(buffer, (uint8_t)record->accusers_count);
        for (unsigned i = 0; i < record->accusers_count; i++)
            buffer_append_u32(buffer, record->accusers[i]);
    }
    if (record->has_payload) {
        buffer_append_u16(buffer, (uint16_t)record->payload.size);
        buffer_append(buffer, record->payload.data, record->payload.size);
    }
    buffer_append(buffer, record->tail.data, record->tail.size);
    return true;
}

/* Fails if the address is cut short, or is IPv4 in IPv6 form: each address has one encoding. */
static bool decode_address(struct reader *reader, bool ipv6, struct address *ret_address)
{
    struct bytes ip = reader_bytes(reader, ipv6 ? 16 : 4);

    *ret_address = address_ipv4(0, reader_u16(reader));
    if (reader->failed)
        return false;
    memcpy(ret_address->ip + (ipv6 ? 0 : 12), ip.data, ip.size);
    return ipv6 != address_is_ipv4(ret_address);
}

/* Checks what the rest of gossip assumes. Only a removed member may lack an address. */
static bool record_is_valid(const struct record *record)
{
    if (record->incarnation == 0 || record->incarnation > GOSSIP_INCARNATION_MAX)
        return false;
    if (record->payload_version >= UINT64_C(1) << 63 || record->state > GOSSIP_REMOVED)
        return false;
    if (record->has_payload && record->payload_version == 0)
        return false;
    if (record->address.port == 0 && record->state != GOSSIP_REMOVED)
        return false;
    return record->payload.size <= GOSSIP_PAYLOAD_SIZE_MAX &&
           record->tail.size <= DATAGRAM_TAIL_SIZE_MAX;
}

static bool decode_record(struct bytes bytes, struct record *record)
{
    struct reader reader = {.rest = bytes};
    uint8_t flags;

    *record = (struct record){.id = reader_u64(&reader)};
    flags = reader_u8(&reader);
    if ((flags & ~RECORD_FLAGS) != 0)
        return false;
    record->state = (enum gossip_state)(flags & RECORD_STATE);
    record->incarnation = reader_u64(&reader);
    record->payload_version = reader_u64(&reader);
    if (!decode_address(&reader, (flags & RECORD_IPV6) != 0, &record->address))
        return false;
    if (record->state == GOSSIP_SUSPECT) {
        record->accusers_count = reader_u8(&reader);
        if (record->accusers_count > SUSPICION_ACCUSERS_MAX)
            return false;
        for (unsigned i = 0; i < record->accusers_count; i++)
            record->accusers[i] = reader_u32(&reader);
    }
    if ((flags & RECORD_PAYLOAD) != 0) {
        record->has_payload = true;
        record->payload = reader_bytes(&reader, reader_u16(&reader));
    }
    record->tail = reader.rest;
    return !reader.failed && record_is_valid(record);
}

static bool decode_records(struct reader *reader, struct datagram *datagram)
{
    datagram->records_count = 0;
    while (reader->rest.size > 0) {
        struct bytes bytes = reader_bytes(reader, reader_u16(reader));

        if (reader->failed || datagram->records_count == DATAGRAM_RECORDS_MAX)
            return false;
        if (!decode_record(bytes, &datagram->records[datagram->records_count]))
            return false;
        datagram->records_count++;
    }
    return true;
}

int datagram_decode(struct bytes bytes, uint64_t cluster, struct datagram *ret_datagram)
{
    struct reader reader = {.rest = bytes};
    uint8_t flags;

    if (bytes.size < DATAGRAM_HEADER_SIZE || bytes.size > GOSSIP_DATAGRAM_SIZE_MAX)
        return DATAGRAM_E_MALFORMED;
    if (reader_u8(&reader) != DATAGRAM_VERSION)
        return DATAGRAM_E_VERSION;
    ret_datagram->kind = (enum datagram_kind)reader_u8(&reader);
    flags = reader_u8(&reader);
    if ((flags & ~FLAG_PUSH_PULL) != 0 || reader_u8(&reader) != 0)
        return DATAGRAM_E_MALFORMED;
    ret_datagram->push_pull = flags == FLAG_PUSH_PULL;
    ret_datagram->sequence = reader_u32(&reader);
    if (reader_u64(&reader) != cluster)
        return DATAGRAM_E_CLUSTER;
    ret_datagram->from = reader_u64(&reader);
    if (!decode_body(&reader, ret_datagram) || reader.failed)
        return DATAGRAM_E_MALFORMED;
    return decode_records(&reader, ret_datagram) ? 0 : DATAGRAM_E_MALFORMED;
}
