/* SPDX-License-Identifier: Apache-2.0
 *
 * Canonical bytes of objects and contexts, with little-endian integers. `|` separates fields, and
 * "u16 count, versions" is a list after its length:
 *
 *   object    u8 1 | clock | u16 count, dead ids | u16 count, versions
 *   version   u16 index of its actor in the clock | u64 counter | request id | u8 flags | u8 type
 *             | u8 fields | stamp u64, if fields & 1 | expires_ms u64, if fields & 2
 *             | u32 size | value
 *   context   clock | u16 count, marked ids, and the epoch as one of them | stamp u64
 *
 * A stamp or expiry of 0 is left out. Naming actors by index keeps the dots short, and makes a
 * version whose actor the clock lacks impossible to write down. */
#include "proto/base/memory.h"
#include "proto/model/typed.h"

enum {
    OBJECT_FORMAT = 1,
    /* The offsets in an encoded version's head. */
    COUNTER_AT = 2,
    ID_AT = COUNTER_AT + 8,
    FLAGS_AT = ID_AT + REQUEST_ID_SIZE,
    TYPE_AT,
    FIELDS_AT,
    HEAD_SIZE,
    VERSION_SIZE_MIN = HEAD_SIZE + 4, /* of an empty value */
    FIELD_STAMP = 1 << 0,
    FIELD_EXPIRES = 1 << 1,
};

static void append_ids(struct buffer *buffer, const struct request_id *ids, unsigned count)
{
    assert(count <= UINT16_MAX);
    buffer_append_u16(buffer, (uint16_t)count);
    buffer_append(buffer, ids, count * sizeof(*ids));
}

/* Reads a list of ids, and reuses the memory of `list`. Fails if it is unsorted or too long. */
static bool read_ids(struct reader *reader, struct id_set list)
{
    unsigned count = reader_u16(reader);
    struct bytes bytes = reader_bytes(reader, (size_t)count * REQUEST_ID_SIZE);

    static_assert(sizeof(**list.at) == REQUEST_ID_SIZE, "ids are copied as they lie");
    *list.count = 0;
    if (reader->failed || count > OBJECT_DEAD_IDS_MAX)
        return false;
    for (unsigned i = 1; i < count; i++) {
        const struct request_id *id = (const struct request_id *)bytes.data + i;

        if (request_id_compare(id - 1, id) >= 0)
            return false;
    }
    if (count > *list.capacity) {
        *list.at = mem_resize(*list.at, count, sizeof(**list.at));
        *list.capacity = count;
    }
    if (count)
        memcpy(*list.at, bytes.data, bytes.size);
    *list.count = count;
    return true;
}

/* Appends a version without its value. The fields are stored directly, for speed in sets with
 * thousands of versions. */
static inline void append_version(struct buffer *buffer, const struct version *version,
                                  unsigned actor)
{
    const uint32_t size = htole32((uint32_t)version->value.size);
    uint8_t *head, *at;

    assert(version->value.size <= UINT32_MAX);
    buffer_reserve(buffer,
                   VERSION_SIZE_MIN + (version->stamp ? 8U : 0U) + (version->expires_ms ? 8U : 0U));
    head = buffer->data + buffer->size;
    at = head + HEAD_SIZE;
    head[0] = (uint8_t)actor;
    head[1] = (uint8_t)(actor >> 8);
    bytes_store64(head + COUNTER_AT, version->dot.counter);
    memcpy(head + ID_AT, version->request_id.bytes, REQUEST_ID_SIZE);
    head[FLAGS_AT] = version->flags;
    head[TYPE_AT] = version->type;
    head[FIELDS_AT] = 0;
    if (version->stamp) {
        head[FIELDS_AT] |= FIELD_STAMP;
        bytes_store64(at, version->stamp);
        at += 8;
    }
    if (version->expires_ms) {
        head[FIELDS_AT] |= FIELD_EXPIRES;
        bytes_store64(at, version->expires_ms);
        at += 8;
    }
    memcpy(at, &size, sizeof(size));
    buffer->size += (size_t)(at - head) + sizeof(size);
}

static void append_value_hash(struct buffer *buffer, struct bytes value,
                              const uint8_t tree_key[static HASH_KEY_SIZE])
{
    struct hash128 hash = hash128(tree_key, value);

    buffer_append_u64(buffer, hash.low);
    buffer_append_u64(buffer, hash.high);
}

/* With a `tree_key` each value is replaced by its hash. */
static void append_object(struct buffer *buffer, const struct object *object,
                          const uint8_t *tree_key)
{
    unsigned actor = 0;

    object_check(object);
    assert(object_within_limits(object));
    buffer_append_u8(buffer, OBJECT_FORMAT);
    version_vector_encode(&object->clock, buffer);
    append_ids(buffer, object->dead, object->dead_count);
    buffer_append_u16(buffer, (uint16_t)object->version_count);
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        while (!actor_equal(object->clock.at[actor].actor, version->dot.actor))
            actor++;
        append_version(buffer, version, actor);
        if (tree_key)
            append_value_hash(buffer, version->value, tree_key);
        else
            buffer_append(buffer, version->value.data, version->value.size);
    }
}

size_t object_encoded_size(const struct object *object)
{
    size_t size = 1 + 2 + (size_t)object->clock.count * DOT_SIZE + 2 +
                  (size_t)object->dead_count * REQUEST_ID_SIZE + 2;

    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];

        size += VERSION_SIZE_MIN + version->value.size;
        size += (version->stamp ? 8U : 0U) + (version->expires_ms ? 8U : 0U);
    }
    return size;
}

void object_encode(const struct object *object, struct buffer *buffer)
{
    buffer_reserve(buffer, object_encoded_size(object));
    append_object(buffer, object, NULL);
}

/* Consumes a version from `rest`, and sets only its times and value. Returns its encoded header, or
 * NULL if the bytes are truncated. */
static inline const uint8_t *take_version(struct bytes *rest, struct version *ret_version)
{
    const uint8_t *head = rest->data;
    size_t size = VERSION_SIZE_MIN;

    if (rest->size < size)
        return NULL;
    ret_version->stamp = ret_version->expires_ms = 0;
    if (head[FIELDS_AT] != 0) {
        size +=
            (head[FIELDS_AT] & FIELD_STAMP ? 8U : 0U) + (head[FIELDS_AT] & FIELD_EXPIRES ? 8U : 0U);
        if (rest->size < size)
            return NULL;
        if (head[FIELDS_AT] & FIELD_STAMP)
            ret_version->stamp = bytes_load64(head + HEAD_SIZE);
        if (head[FIELDS_AT] & FIELD_EXPIRES)
            ret_version->expires_ms = bytes_load64(head + size - 4 - 8);
    }
    ret_version->value = bytes_of(head + size, bytes_load32(head + size - 4));
    size += ret_version->value.size;
    if (rest->size < size)
        return NULL;
    *rest = bytes_of(head + size, rest->size - size);
    return head;
}

static inline unsigned actor_in(const uint8_t *head)
{
    return head[0] | (unsigned)head[1] << 8;
}

static bool fields_are_canonical(unsigned fields, const struct version *version)
{
    return fields ==
           ((version->stamp ? FIELD_STAMP : 0U) | (version->expires_ms ? FIELD_EXPIRES : 0U));
}

static bool read_versions(struct object *object, struct reader *reader)
{
    const unsigned count = reader_u16(reader);
    const struct version_vector clock = object->clock;
    const struct ids dead = {object->dead, object->dead_count};
    struct bytes rest = reader->rest;
    uint64_t former_counter = 0;
    unsigned former_actor = 0;

    if (reader->failed || (count > OBJECT_VERSIONS_MAX && !object->typed) ||
        count > rest.size / VERSION_SIZE_MIN)
        return false;
    if (count > object->version_capacity) {
        object->versions = mem_resize(object->versions, count, sizeof(*object->versions));
        object->version_capacity = count;
    }
    for (unsigned i = 0; i < count; i++) {
        struct version *version = &object->versions[i];
        const uint8_t *head = take_version(&rest, version);
        unsigned actor;
        uint64_t counter;

        if (!head || (head[FIELDS_AT] != 0 && !fields_are_canonical(head[FIELDS_AT], version)))
            return false;
        if (head[FIELDS_AT] != 0 && head[TYPE_AT] == ITEM_LIFETIME)
            object->has_lifetime = true;
        actor = actor_in(head);
        counter = bytes_load64(head + COUNTER_AT);
        /* The clock is sorted, so the indexes of actors have the order of the dots. */
        if (actor < former_actor || counter <= (actor == former_actor ? former_counter : 0))
            return false;
        if (actor >= clock.count || counter > clock.at[actor].counter)
            return false;
        version->dot.actor = clock.at[actor].actor;
        version->dot.counter = former_counter = counter;
        former_actor = actor;
        memcpy(version->request_id.bytes, head + ID_AT, REQUEST_ID_SIZE);
        version->flags = head[FLAGS_AT];
        version->type = head[TYPE_AT];
        if (dead.count > 0 && ids_have(dead, &version->request_id))
            return false;
    }
    object->version_count = count;
    reader->rest = rest;
    return true;
}

static bool read_object(struct object *object, struct reader *reader)
{
    struct id_set dead = {&object->dead, &object->dead_count, &object->dead_capacity};

    if (reader_u8(reader) != OBJECT_FORMAT || !version_vector_decode(&object->clock, reader) ||
        !read_ids(reader, dead))
        return false;
    for (unsigned i = 0; i < object->clock.count; i++)
        object->typed |= actor_is_twin(object->clock.at[i].actor);
    if (!read_versions(object, reader) || reader->failed || reader->rest.size > 0)
        return false;
    return object->clock.count > 0 || object->dead_count == 0;
}

bool object_decode(struct object *object, struct bytes bytes)
{
    struct reader reader = {.rest = bytes};

    object_clear(object);
    if (read_object(object, &reader))
        return true;
    object_fini(object);
    return false;
}

static inline void add_to_outlook(struct object_outlook *outlook, const struct version *version,
                                  unsigned flags)
{
    const uint64_t expires_ms = version->expires_ms ? version->expires_ms : UINT64_MAX;

    if (version->stamp)
        outlook->end_ms = MAX(outlook->end_ms, (version->stamp >> 16) + 1);
    if (flags & VERSION_DELETED)
        return;
    outlook->deleted = false;
    outlook->end_ms = MAX(outlook->end_ms, expires_ms);
    outlook->expiry_ms = MIN(outlook->expiry_ms, expires_ms);
}

static __attribute__((noinline)) size_t counter_surplus(struct bytes bytes)
{
    CLEANUP(object_fini) struct object object = {0};

    return object_decode(&object, bytes) ? typed_strip(&object) : 0;
}

bool object_outlook(struct bytes bytes, struct object_outlook *ret_outlook)
{
    struct reader reader = {.rest = bytes};
    struct object_outlook outlook = {.deleted = true, .expiry_ms = UINT64_MAX};
    unsigned former = UINT32_MAX;
    uint64_t lifetime_ms = 0;
    bool empty_counter = false, plain = false;

    if (reader_u8(&reader) != OBJECT_FORMAT)
        return false;
    outlook.surplus = reader_bytes(&reader, (size_t)reader_u16(&reader) * DOT_SIZE).size;
    outlook.surplus += reader_bytes(&reader, (size_t)reader_u16(&reader) * REQUEST_ID_SIZE).size;
    for (unsigned left = reader_u16(&reader); left > 0 && !reader.failed; left--) {
        struct version version;
        const uint8_t *head = take_version(&reader.rest, &version);

        if (!head)
            return false;
        if (head[TYPE_AT] == ITEM_LIFETIME)
            lifetime_ms = MAX(lifetime_ms, version.expires_ms);
        else
            add_to_outlook(&outlook, &version, head[FLAGS_AT]);
        plain |= head[TYPE_AT] == 0;
        if (head[FLAGS_AT] & VERSION_DELETED)
            empty_counter |= kind_is_counter(head[TYPE_AT]);
        if (actor_in(head) != former)
            outlook.surplus -= MIN(outlook.surplus, DOT_SIZE);
        former = actor_in(head);
    }
    if (lifetime_ms > 0 && !plain)
        outlook.end_ms = MIN(outlook.end_ms, lifetime_ms);
    if (empty_counter && !outlook.deleted) {
        const size_t saved = counter_surplus(bytes);

        outlook.surplus += saved;
        outlook.drops_counter = saved > 0;
    }
    *ret_outlook = outlook;
    return !reader.failed && reader.rest.size == 0;
}

struct hash128 object_digest(const struct object *object,
                             const uint8_t tree_key[static HASH_KEY_SIZE], struct bytes bucket,
                             struct bytes key)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    assert(bucket.size <= BUCKET_SIZE_MAX && key.size <= KEY_SIZE_MAX);
    buffer_append_u8(&buffer, (uint8_t)bucket.size);
    buffer_append(&buffer, bucket.data, bucket.size);
    buffer_append_u16(&buffer, (uint16_t)key.size);
    buffer_append(&buffer, key.data, key.size);
    append_object(&buffer, object, tree_key);
    return hash128(tree_key, buffer_bytes(&buffer));
}

static bool is_dated(const struct context *context)
{
    return context->epoch > CONTEXT_EPOCH_MIN && context->clock.count > 0;
}

/* The context's epoch is encoded as one more id, which displaces the oldest if the list is full. */
static unsigned encoded_id_count(const struct context *context)
{
    return context->marked_count +
           (is_dated(context) && context->marked_count < OBJECT_DEAD_IDS_MAX);
}

static void append_dated_ids(struct buffer *buffer, const struct context *context)
{
    const struct request_id date = request_id_of_epoch(context->epoch);
    const unsigned count = encoded_id_count(context);
    unsigned i = context->marked_count + 1 - count;

    assert(i <= 1);
    buffer_append_u16(buffer, (uint16_t)count);
    for (; i < context->marked_count && request_id_compare(&context->marked[i], &date) < 0; i++)
        buffer_append(buffer, &context->marked[i], sizeof(date));
    buffer_append(buffer, &date, sizeof(date));
    for (; i < context->marked_count; i++)
        buffer_append(buffer, &context->marked[i], sizeof(date));
}

static void take_epoch(struct context *context)
{
    context->epoch = CONTEXT_EPOCH_MIN;
    for (unsigned i = 0; i < context->marked_count; i++) {
        struct request_id *id = &context->marked[i];

        if (request_id_epoch(id) > CONTEXT_EPOCH_MIN) {
            context->epoch = request_id_epoch(id);
            memmove(id, id + 1, (--context->marked_count - i) * sizeof(*id));
            return;
        }
    }
}

size_t context_encoded_size(const struct context *context)
{
    return 2 + (size_t)context->clock.count * DOT_SIZE + 2 +
           (size_t)encoded_id_count(context) * REQUEST_ID_SIZE + (context->stamp ? 8U : 0U);
}

void context_encode(const struct context *context, struct buffer *buffer)
{
    version_vector_encode(&context->clock, buffer);
    if (is_dated(context))
        append_dated_ids(buffer, context);
    else
        append_ids(buffer, context->marked, context->marked_count);
    if (context->stamp)
        buffer_append_u64(buffer, context->stamp);
}

bool context_decode(struct context *context, struct reader *reader)
{
    struct id_set marked = {&context->marked, &context->marked_count, &context->marked_capacity};

    if (version_vector_decode(&context->clock, reader) && read_ids(reader, marked)) {
        bool stamped = reader->rest.size > 0;

        context->stamp = stamped ? reader_u64(reader) : 0;
        if (!reader->failed && reader->rest.size == 0 && stamped == (context->stamp > 0) &&
            (context->clock.count > 0 || (context->marked_count == 0 && !stamped))) {
            take_epoch(context);
            return true;
        }
    }
    context_fini(context);
    return false;
}
