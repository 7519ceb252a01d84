/* SPDX-License-Identifier: Apache-2.0
 *
 * What object_decode accepts has exactly these bytes, and every operation holds on it. The input
 * is one object, or a u16 size, an object of that size and a second one: those are joined.
 * The same holds for the records of registers. Two inputs are also a base and a delta. */
#include "proto/base/memory.h"
#include "proto/model/register_delta.h"
#include "proto/model/register_state.h"

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const uint8_t tree_key[HASH_KEY_SIZE] = {1};

static bool decode(struct object *object, struct bytes bytes)
{
    CLEANUP(buffer_fini) struct buffer again = {0};

    if (!object_decode(object, bytes)) {
        assert(object_empty(object) && !object->versions && !object->dead);
        return false;
    }
    object_encode(object, &again);
    assert(bytes_equal(buffer_bytes(&again), bytes));
    assert(object_encoded_size(object) == bytes.size);
    return true;
}

static void use(struct object *object)
{
    CLEANUP(context_fini) struct context context = {0};
    const struct version **shown =
        mem_resize(NULL, object->version_count, sizeof(const struct version *));

    assert(object_compare(object, object) == OBJECT_EQUAL);
    assert(object_shown(object, 1000, false, shown) <= object->version_count);
    for (unsigned i = object_shown(object, 1000, true, shown); i > 1; i--)
        assert(version_is_item(shown[i - 1])); /* one plain winner, then one item of each type */
    mem_free(shown);
    (void)object_digest(object, tree_key, bytes_of(NULL, 0), bytes_of(NULL, 0));

    context_of(&context, object);
    assert(context_covered(&context, object));
    object_delete(object, &context);
    /* A context leaves out the marks of trimming. No node gives a mark a value, but an input can.
     */
    for (unsigned i = 0; i < object->version_count; i++)
        assert(actor_is_mark(object->versions[i].dot.actor));
    if (object->version_count > 0)
        return;
    object_strip(object);
    assert(object_empty(object));
}

static void join(const struct object *a, const struct object *b)
{
    CLEANUP(object_fini) struct object ab = {0};
    CLEANUP(object_fini) struct object ba = {0};

    object_join(&ab, a);
    object_join(&ab, b);
    object_join(&ba, b);
    object_join(&ba, a);
    assert(object_compare(&ab, &ba) == OBJECT_EQUAL);
    assert(object_compare(&ab, a) == OBJECT_NEWER || object_compare(&ab, a) == OBJECT_EQUAL);
    assert(object_compare(&ab, b) == OBJECT_NEWER || object_compare(&ab, b) == OBJECT_EQUAL);
    if (object_within_limits(&ab))
        use(&ab);
}

/* Applies one request. The saved state loads unchanged, and a repeat has no effect. */
static void apply_to_register(const struct register_record *record, enum register_action action)
{
    const struct register_rules rules = {.wall_ms = 100000,
                                         .purge_delay_ms = 60000,
                                         .epoch = 1,
                                         .epoch_versions = REGISTER_EPOCH_VERSIONS,
                                         .receipts_max = 2};
    struct register_request request = {.action = action,
                                       .retry = true,
                                       .value = bytes_of_string("v"),
                                       .amount = -7,
                                       .min = INT64_MIN,
                                       .max = INT64_MAX};
    CLEANUP(register_state_fini) struct register_state state = {0}, loaded = {0};
    CLEANUP(buffer_fini) struct buffer saved = {0};
    struct register_record next = {.promised = record->promised, .step = 1};

    request_id_stamp(&request.id, rules.wall_ms);
    register_state_load(&state, record, &rules);
    (void)register_state_apply(&state, &request, &rules);
    register_encode(&next, &saved);
    register_state_save(&state, &rules, &saved);
    assert(register_decode(buffer_bytes(&saved), &next));
    register_state_load(&loaded, &next, &rules);
    assert(!register_state_apply(&loaded, &request, &rules).changed && !loaded.changed);
    assert(loaded.version == state.version && loaded.has_value == state.has_value);
    assert(loaded.expires_ms == state.expires_ms && loaded.forgotten_ms == state.forgotten_ms);
    assert(bytes_equal(loaded.value, state.value));
    assert(bytes_equal(buffer_bytes(&loaded.receipts), buffer_bytes(&state.receipts)));
}

static void use_register(struct bytes bytes)
{
    CLEANUP(buffer_fini) struct buffer again = {0};
    struct register_record record;
    struct object_outlook outlook;
    const bool valid = register_decode(bytes, &record);

    assert(register_outlook(bytes, &outlook) == valid);
    if (!valid)
        return;
    /* A transaction still needs its intent or decision, so such a record is no tombstone. */
    assert(outlook.deleted ==
           (!register_has_value(&record) && !register_state_has_transaction(record.state)));
    register_encode(&record, &again);
    assert(bytes_equal(buffer_bytes(&again), bytes));
    for (unsigned action = REGISTER_GET; action <= REGISTER_ADD; action++)
        apply_to_register(&record, (enum register_action)action);
}

/* Takes `other` for a delta, and then for a record, which its own delta must give back. */
static void use_delta(struct bytes base, struct bytes other)
{
    enum { RECORD_SIZE_MAX = 1 << 20 };
    CLEANUP(buffer_fini) struct buffer delta = {0}, record = {0};

    if (register_delta_apply(base, other, RECORD_SIZE_MAX, &record))
        assert(record.size <= RECORD_SIZE_MAX);
    if (other.size == 0)
        return;
    assert(register_delta_make(base, other, other.size, &delta));
    assert(register_delta_apply(base, buffer_bytes(&delta), other.size, &record));
    assert(bytes_equal(buffer_bytes(&record), other));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP(object_fini) struct object a = {0};
    CLEANUP(object_fini) struct object b = {0};
    struct reader reader = {.rest = bytes_of(data, size)};
    struct bytes first = reader_bytes(&reader, reader_u16(&reader));

    if (!reader.failed && decode(&a, first) && decode(&b, reader.rest))
        join(&a, &b);
    if (decode(&a, bytes_of(data, size))) {
        /* As in a merge: that drops surplus traces, and the versions that a trace makes dead. */
        object_clear(&b);
        object_join(&b, &a);
        use(&b);
    }
    use_register(bytes_of(data, size));
    use_delta(first, reader.rest);
    return 0;
}
