/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/message.h"

#include "proto/base/hash.h"
#include "proto/msgpack/read.h"

/* The keys of the map. On the wire: only append. */
enum field {
    FIELD_KIND = 0,
    FIELD_ID = 1,
    FIELD_FLAGS = 2,
    FIELD_OUTCOME = 3,
    FIELD_CLUSTER_ID = 4,
    FIELD_TARGET = 5,
    FIELD_TIMEOUT_MS = 6,
    FIELD_STORE_ID = 7,
    FIELD_BUCKET = 8,
    FIELD_KEY = 9,
    FIELD_OBJECT = 10,
    FIELD_PAYLOAD = 11,
    FIELD_DIGEST = 12,
    FIELD_REQUEST_ID = 13,
    FIELD_TEXT = 14,
    FIELD_VERSION_MIN = 15,
    FIELD_VERSION_MAX = 16,
    FIELD_FEATURES = 17,
    FIELD_NODE_ID = 18,
    FIELD_INCARNATION = 19,
    FIELD_PURGE_ROUND = 20,
    FIELD_NAME = 21,
    FIELD_CLUSTER = 22,
    FIELD_PARTITIONS = 23,
    FIELD_N_MAX = 24,
    FIELD_EXPECT = 25,
    FIELD_LOOP = 26,
    FIELD_LOOPS = 27,
    FIELD_CLOCK_MS = 28,
    FIELD_WALL_MS = 29,
    FIELD_CREDIT = 30,
    FIELD_PAUSE_MS = 31,
    FIELD_PREDECESSOR = 32,
    FIELD_EPOCH = 33,
    FIELD_END
};

enum field_type {
    FIELD_U32 = 1,
    FIELD_U64,
    FIELD_BYTES, /* a view */
    FIELD_LINE,  /* a view; text without control characters */
    FIELD_LINES, /* the same, but for '\n' */
    FIELD_HASH,  /* 16 bytes: low, then high, little-endian */
    FIELD_ID16,  /* 16 bytes */
};

struct field_rule {
    enum field_type type;
    size_t offset;     /* in struct message */
    uint64_t min, max; /* of the number, or of the size */
};

#define AT(field) offsetof(struct message, field)

/* Where only the sender's configuration can tell, bounds are left to whoever compares them. */
static const struct field_rule fields[FIELD_END] = {
    [FIELD_KIND] = {FIELD_U32, AT(kind), 1, MESSAGE_KIND_END - 1},
    [FIELD_ID] = {FIELD_U64, AT(id), 0, UINT64_MAX},
    [FIELD_FLAGS] = {FIELD_U32, AT(flags), 0, UINT32_MAX},
    [FIELD_OUTCOME] = {FIELD_U32, AT(outcome), 0, MESSAGE_OUTCOME_END - 1},
    [FIELD_CLUSTER_ID] = {FIELD_U64, AT(cluster_id), 0, UINT64_MAX},
    [FIELD_TARGET] = {FIELD_U64, AT(target), 0, UINT64_MAX},
    [FIELD_TIMEOUT_MS] = {FIELD_U32, AT(timeout_ms), 0, 60000},
    [FIELD_STORE_ID] = {FIELD_U64, AT(store_id), 0, UINT64_MAX},
    [FIELD_BUCKET] = {FIELD_BYTES, AT(bucket), 1, BUCKET_SIZE_MAX},
    [FIELD_KEY] = {FIELD_BYTES, AT(key), 1, KEY_SIZE_MAX},
    [FIELD_OBJECT] = {FIELD_BYTES, AT(object), 1, FRAME_SIZE_MAX},
    [FIELD_PAYLOAD] = {FIELD_BYTES, AT(payload), 1, FRAME_SIZE_MAX},
    [FIELD_DIGEST] = {FIELD_HASH, AT(digest), 0, 0},
    [FIELD_REQUEST_ID] = {FIELD_ID16, AT(request_id), 0, 0},
    [FIELD_TEXT] = {FIELD_LINE, AT(text), 1, MESSAGE_TEXT_SIZE_MAX},
    [FIELD_VERSION_MIN] = {FIELD_U32, AT(version_min), 1, UINT32_MAX},
    [FIELD_VERSION_MAX] = {FIELD_U32, AT(version_max), 1, UINT32_MAX},
    [FIELD_FEATURES] = {FIELD_U64, AT(features), 0, UINT64_MAX},
    [FIELD_NODE_ID] = {FIELD_U64, AT(node_id), 1, UINT64_MAX},
    [FIELD_INCARNATION] = {FIELD_U64, AT(incarnation), 0, UINT64_MAX},
    [FIELD_PURGE_ROUND] = {FIELD_U64, AT(purge_round), 0, UINT64_MAX},
    [FIELD_NAME] = {FIELD_LINE, AT(name), 1, MESSAGE_NAME_SIZE_MAX},
    [FIELD_CLUSTER] = {FIELD_LINE, AT(cluster), 1, CLUSTER_NAME_SIZE_MAX},
    [FIELD_PARTITIONS] = {FIELD_U32, AT(partitions), 1, UINT32_MAX},
    [FIELD_N_MAX] = {FIELD_U32, AT(n_max), 1, UINT32_MAX},
    [FIELD_EXPECT] = {FIELD_LINES, AT(expect), 0, MESSAGE_EXPECT_SIZE_MAX},
    [FIELD_LOOP] = {FIELD_U32, AT(loop), 0, UINT8_MAX},
    [FIELD_LOOPS] = {FIELD_U32, AT(loops), 0, UINT8_MAX},
    [FIELD_CLOCK_MS] = {FIELD_U64, AT(clock_ms), 0, UINT64_C(1) << 52},
    [FIELD_WALL_MS] = {FIELD_U64, AT(wall_ms), 0, UINT64_C(1) << 52},
    [FIELD_CREDIT] = {FIELD_U32, AT(credit), 0, UINT32_MAX},
    [FIELD_PAUSE_MS] = {FIELD_U32, AT(pause_ms), 0, 60000},
    [FIELD_PREDECESSOR] = {FIELD_U64, AT(predecessor), 0, UINT64_MAX},
    [FIELD_EPOCH] = {FIELD_U64, AT(epoch), 0, UINT64_MAX},
};

#define F(name) (UINT64_C(1) << FIELD_##name)

/* Which fields a kind must carry, and which it may. */
static const struct {
    uint64_t required, optional;
} kinds[MESSAGE_KIND_END] = {
    [MESSAGE_HELLO] = {F(VERSION_MIN) | F(VERSION_MAX) | F(NODE_ID) | F(NAME) | F(CLUSTER) |
                           F(PARTITIONS) | F(N_MAX) | F(STORE_ID) | F(INCARNATION),
                       F(FEATURES) | F(PURGE_ROUND) | F(EXPECT) | F(CLUSTER_ID) | F(FLAGS) |
                           F(LOOP) | F(LOOPS) | F(CLOCK_MS) | F(WALL_MS)},
    [MESSAGE_REFUSED] = {F(TEXT), 0},
    [MESSAGE_PING] = {F(ID), F(FLAGS)},
    [MESSAGE_PONG] = {F(ID), F(PAYLOAD) | F(CLOCK_MS) | F(WALL_MS)},
    [MESSAGE_APPLY] = {F(ID) | F(CLUSTER_ID) | F(BUCKET) | F(KEY) | F(OBJECT),
                       F(FLAGS) | F(TARGET) | F(PREDECESSOR) | F(TIMEOUT_MS) | F(REQUEST_ID) |
                           F(EPOCH)},
    [MESSAGE_APPLIED] = {F(ID) | F(OUTCOME) | F(STORE_ID),
                         F(FLAGS) | F(CLUSTER_ID) | F(DIGEST) | F(CREDIT) | F(PAUSE_MS)},
    [MESSAGE_READ] = {F(ID) | F(CLUSTER_ID) | F(BUCKET) | F(KEY),
                      F(FLAGS) | F(TIMEOUT_MS) | F(REQUEST_ID) | F(EPOCH)},
    [MESSAGE_READ_REPLY] = {F(ID) | F(OUTCOME), F(FLAGS) | F(CLUSTER_ID) | F(STORE_ID) | F(OBJECT) |
                                                    F(DIGEST) | F(EPOCH)},
    [MESSAGE_FORWARD] = {F(ID) | F(CLUSTER_ID) | F(TIMEOUT_MS) | F(PAYLOAD),
                         F(FLAGS) | F(CLOCK_MS) | F(EPOCH)},
    [MESSAGE_FORWARDED] = {F(ID) | F(OUTCOME), F(FLAGS) | F(CLUSTER_ID) | F(PAYLOAD)},
    [MESSAGE_LAYOUT_GET] = {F(ID), 0},
    [MESSAGE_LAYOUT] = {F(ID), F(CLUSTER_ID) | F(PAYLOAD)},
    [MESSAGE_EXCHANGE] = {F(ID) | F(CLUSTER_ID) | F(PAYLOAD), F(EPOCH)},
    [MESSAGE_EXCHANGED] = {F(ID), F(OUTCOME) | F(FLAGS) | F(TIMEOUT_MS) | F(PAYLOAD)},
    [MESSAGE_PURGE] = {F(ID) | F(CLUSTER_ID) | F(PAYLOAD), F(EPOCH)},
    [MESSAGE_PURGED] = {F(ID), F(PAYLOAD)},
    [MESSAGE_LIST] = {F(ID) | F(CLUSTER_ID) | F(PAYLOAD), F(EPOCH) | F(FLAGS) | F(TIMEOUT_MS)},
    [MESSAGE_LISTED] = {F(ID) | F(OUTCOME), F(PAYLOAD)},
};

static_assert(FIELD_END <= 64, "a set of fields is 64 bits");
static_assert(FIELD_END <= 0x80, "the key of a field is one byte");
static_assert(sizeof(enum message_kind) == sizeof(uint32_t), "the kind is read as a number");
static_assert(sizeof(struct request_id) == 16 && sizeof(struct hash128) == 16, "16 bytes each");

static const void *const_field_of(const struct message *message, unsigned field)
{
    return (const char *)message + fields[field].offset;
}

static void *field_of(struct message *message, unsigned field)
{
    return (char *)message + fields[field].offset;
}

/* What is shown to people or put into logs must not forge lines there. */
static bool printable(struct bytes text, enum field_type type)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] == '\n' && type == FIELD_LINES)
            continue;
        if (text.data[i] < 0x20 || text.data[i] == 0x7f)
            return false;
    }
    return true;
}

static const struct request_id no_id; /* nobody may choose it */

/* What holds between the fields of one message, whoever made it. `present`: those it carries. */
static bool consistent(const struct message *message, uint64_t present)
{
    const uint64_t object_or_digest = message->flags & MESSAGE_DIGEST ? F(DIGEST) : F(OBJECT);

    switch (message->kind) {
    case MESSAGE_HELLO:
        return message->version_min <= message->version_max &&
               (message->expect.size == 0 ||
                message->expect.data[message->expect.size - 1] == '\n');
    case MESSAGE_READ_REPLY:
        return (present & (F(DIGEST) | F(OBJECT))) ==
               (message->outcome == MESSAGE_DONE ? object_or_digest : 0);
    case MESSAGE_FORWARDED:
        return ((present & F(PAYLOAD)) != 0) == (message->outcome == MESSAGE_DONE);
    case MESSAGE_READ:
        return !(message->flags & MESSAGE_REQUEST_ID) ||
               request_id_compare(&message->request_id, &no_id) != 0;
    case MESSAGE_REFUSED:
    case MESSAGE_PING:
    case MESSAGE_PONG:
    case MESSAGE_APPLY:
    case MESSAGE_APPLIED:
    case MESSAGE_FORWARD:
    case MESSAGE_LIST:
    case MESSAGE_LISTED:
    case MESSAGE_LAYOUT_GET:
    case MESSAGE_LAYOUT:
    case MESSAGE_EXCHANGE:
    case MESSAGE_EXCHANGED:
    case MESSAGE_PURGE:
    case MESSAGE_PURGED:
        return true;
    case MESSAGE_KIND_END:
        break;
    }
    return false;
}

/* The fields that differ from what a message without them has. */
static ALWAYS_INLINE uint64_t fields_set(const struct message *message)
{
    uint64_t set = 0;

#define SET(name, holds) set |= (uint64_t)(holds) << FIELD_##name
    SET(ID, message->id != 0);
    SET(FLAGS, message->flags != 0);
    SET(OUTCOME, message->outcome != 0);
    SET(CLUSTER_ID, message->cluster_id != 0);
    SET(TARGET, message->target != 0);
    SET(TIMEOUT_MS, message->timeout_ms != 0);
    SET(STORE_ID, message->store_id != 0);
    SET(BUCKET, message->bucket.size != 0);
    SET(KEY, message->key.size != 0);
    SET(OBJECT, message->object.size != 0);
    SET(PAYLOAD, message->payload.size != 0);
    SET(DIGEST, (message->digest.low | message->digest.high) != 0);
    SET(REQUEST_ID, request_id_compare(&message->request_id, &no_id) != 0);
    SET(TEXT, message->text.size != 0);
    SET(VERSION_MIN, message->version_min != 0);
    SET(VERSION_MAX, message->version_max != 0);
    SET(FEATURES, message->features != 0);
    SET(NODE_ID, message->node_id != 0);
    SET(INCARNATION, message->incarnation != 0);
    SET(PURGE_ROUND, message->purge_round != 0);
    SET(NAME, message->name.size != 0);
    SET(CLUSTER, message->cluster.size != 0);
    SET(PARTITIONS, message->partitions != 0);
    SET(N_MAX, message->n_max != 0);
    SET(EXPECT, message->expect.size != 0);
    SET(LOOP, message->loop != 0);
    SET(LOOPS, message->loops != 0);
    SET(CLOCK_MS, message->clock_ms != 0);
    SET(WALL_MS, message->wall_ms != 0);
    SET(CREDIT, message->credit != 0);
    SET(PAUSE_MS, message->pause_ms != 0);
    SET(PREDECESSOR, message->predecessor != 0);
    SET(EPOCH, message->epoch != 0);
#undef SET
    return set;
}

/* Room for the key, the head and what is not a view, of each field. */
enum { FIELD_SIZE_MAX = 24 };

static size_t encoded_size_max(const struct message *message)
{
    return PACK_HEAD_SIZE_MAX + (size_t)FIELD_END * FIELD_SIZE_MAX + message->bucket.size +
           message->key.size + message->object.size + message->payload.size + message->text.size +
           message->name.size + message->cluster.size + message->expect.size;
}

/* Returns where the next one goes. */
static ALWAYS_INLINE uint8_t *encode_field(const struct message *message, unsigned field,
                                           uint8_t *to)
{
    const struct field_rule *rule = &fields[field];
    const void *at = const_field_of(message, field);
    const struct bytes *bytes = at;
    uint64_t number;

    *to++ = (uint8_t)field;
    switch (rule->type) {
    case FIELD_U32:
    case FIELD_U64:
        number = rule->type == FIELD_U32 ? *(const uint32_t *)at : *(const uint64_t *)at;
        assert(number >= rule->min && number <= rule->max);
        return pack_uint_at(to, number);
    case FIELD_BYTES:
    case FIELD_LINE:
    case FIELD_LINES:
        assert(rule->type == FIELD_BYTES || printable(*bytes, rule->type));
        assert(bytes->size >= rule->min && bytes->size <= rule->max);
        return pack_bin_at(to, *bytes);
    case FIELD_HASH: /* little-endian, as in every other place that holds a hash */
        to = pack_bin_head_at(to, sizeof(struct hash128));
        bytes_store64(to, ((const struct hash128 *)at)->low);
        bytes_store64(to + 8, ((const struct hash128 *)at)->high);
        return to + sizeof(struct hash128);
    case FIELD_ID16:
        return pack_bin_at(to, bytes_of(at, sizeof(struct request_id)));
    }
    return to;
}

static ALWAYS_INLINE void encode_as(enum message_kind kind, const struct message *message,
                                    struct buffer *buffer)
{
    const size_t size_max = encoded_size_max(message);
    uint64_t present = F(KIND), allowed;
    uint8_t *to;

    assert(kind == message->kind && kind >= 1 && kind < MESSAGE_KIND_END);
    present |= kinds[kind].required;
    allowed = present | kinds[kind].optional;
    present |= fields_set(message);
    /* A digest of zero is as likely as any other. */
    if (message->kind == MESSAGE_READ_REPLY && message->outcome == MESSAGE_DONE &&
        message->flags & MESSAGE_DIGEST)
        present |= F(DIGEST);
    assert(!(present & ~allowed));
    assert(consistent(message, present));

    pack_map(buffer, (uint32_t)__builtin_popcountll(present));
    buffer_reserve(buffer, size_max);
    to = buffer->data + buffer->size;
#pragma GCC unroll 64
    for (unsigned field = 0; field < FIELD_END; field++) {
        if (present & allowed & UINT64_C(1) << field)
            to = encode_field(message, field, to);
    }

    assert((size_t)(to - buffer->data) <= buffer->size + size_max);
    buffer->size = (size_t)(to - buffer->data);
}

/* For the kinds that gets and puts send, the compiler turns the tables into straight code. */
void message_encode(const struct message *message, struct buffer *buffer)
{
    if (message->kind == MESSAGE_APPLY)
        encode_as(MESSAGE_APPLY, message, buffer);
    else if (message->kind == MESSAGE_APPLIED)
        encode_as(MESSAGE_APPLIED, message, buffer);
    else if (message->kind == MESSAGE_READ)
        encode_as(MESSAGE_READ, message, buffer);
    else if (message->kind == MESSAGE_READ_REPLY)
        encode_as(MESSAGE_READ_REPLY, message, buffer);
    else
        encode_as(message->kind, message, buffer);
}

static bool decode_16(struct reader *reader, enum field_type type, void *at)
{
    struct bytes bytes;

    if (!packed_bytes(reader, &bytes) || bytes.size != 16)
        return false;
    if (type == FIELD_HASH) {
        *(struct hash128 *)at =
            (struct hash128){bytes_load64(bytes.data), bytes_load64(bytes.data + 8)};
    } else {
        memcpy(at, bytes.data, 16);
    }
    return true;
}

static ALWAYS_INLINE bool decode_field(struct reader *reader, unsigned field,
                                       struct message *message)
{
    const struct field_rule *rule = &fields[field];
    void *at = field_of(message, field);
    struct bytes *view = at;
    uint64_t number;

    if (rule->type == FIELD_U32 || rule->type == FIELD_U64) {
        if (!packed_uint(reader, rule->max, &number) || number < rule->min)
            return false;
        if (rule->type == FIELD_U32)
            *(uint32_t *)at = (uint32_t)number;
        else
            *(uint64_t *)at = number;
        return true;
    }
    if (rule->type == FIELD_HASH || rule->type == FIELD_ID16)
        return decode_16(reader, rule->type, at);
    return packed_bytes(reader, view) && view->size >= rule->min && view->size <= rule->max &&
           (rule->type == FIELD_BYTES || printable(*view, rule->type));
}

/* Passes over a value, whatever it is: of a later version. */
static bool skip_value(struct reader *reader)
{
    struct scan_limits limits = scan_frame;
    size_t size;

    limits.depth_max--; /* it lies in a map */
    if (message_size(reader->rest, &limits, &size, NULL) != 0)
        return false;
    (void)reader_bytes(reader, size);
    return true;
}

/* Reads the fields in `wanted`, in any order, and adds them to `*present`. Skips others. */
static bool decode_fields(struct reader *reader, uint64_t count, uint64_t wanted,
                          struct message *message, uint64_t *present)
{
    uint64_t field;

    for (uint64_t i = 0; i < count; i++) {
        if (!packed_uint(reader, UINT64_MAX, &field))
            return false;
        if (field >= FIELD_END || !(wanted & UINT64_C(1) << field)) {
            if (!skip_value(reader))
                return false;
            continue;
        }
        if (*present & UINT64_C(1) << field)
            return false; /* twice */
        *present |= UINT64_C(1) << field;
        if (!decode_field(reader, (unsigned)field, message))
            return false;
    }
    return reader->rest.size == 0;
}

/* Shoal writes the fields in the order of their keys. Any others are left to decode_fields. */
static ALWAYS_INLINE bool decode_as(enum message_kind kind, struct reader reader, uint64_t count,
                                    struct message *message)
{
    const uint64_t required = kinds[kind].required,
                   wanted = F(KIND) | required | kinds[kind].optional;
    uint64_t present = 0;

#pragma GCC unroll 64
    for (unsigned field = 0; field < FIELD_END; field++) {
        if (!(wanted >> field & 1) || count == 0 || reader.rest.size == 0 ||
            reader.rest.data[0] != field)
            continue;
        reader.rest = bytes_of(reader.rest.data + 1, reader.rest.size - 1);
        count--;
        present |= UINT64_C(1) << field;
        if (!decode_field(&reader, field, message))
            return false;
    }
    return decode_fields(&reader, count, wanted, message, &present) &&
           (present & required) == required && consistent(message, present);
}

/* What kind of message it is decides what else to look for. Ours say it first. */
static bool decode_kind(struct bytes rest, uint64_t count, struct message *message)
{
    struct reader reader = {.rest = rest};
    uint64_t field;

    for (uint64_t i = 0; i < count; i++) {
        if (!packed_uint(&reader, UINT64_MAX, &field))
            return false;
        if (field == FIELD_KIND)
            return decode_field(&reader, FIELD_KIND, message);
        if (!skip_value(&reader))
            return false;
    }
    return false;
}

bool message_decode(struct bytes bytes, struct message *ret_message)
{
    struct reader reader = {.rest = bytes};
    struct packed map;
    bool decoded;

    *ret_message = (struct message){0};
    if (bytes.size > scan_frame.size_max || !packed_next(&reader, &map) || map.type != PACKED_MAP ||
        map.number > scan_frame.objects_max / 2 ||
        !decode_kind(bytes_of(reader.rest.data, reader.rest.size), map.number, ret_message))
        return false;
    if (ret_message->kind == MESSAGE_APPLY) /* as in message_encode */
        decoded = decode_as(MESSAGE_APPLY, reader, map.number, ret_message);
    else if (ret_message->kind == MESSAGE_APPLIED)
        decoded = decode_as(MESSAGE_APPLIED, reader, map.number, ret_message);
    else if (ret_message->kind == MESSAGE_READ)
        decoded = decode_as(MESSAGE_READ, reader, map.number, ret_message);
    else if (ret_message->kind == MESSAGE_READ_REPLY)
        decoded = decode_as(MESSAGE_READ_REPLY, reader, map.number, ret_message);
    else
        decoded = decode_as(ret_message->kind, reader, map.number, ret_message);
    if (!decoded)
        *ret_message = (struct message){0};
    return decoded;
}
