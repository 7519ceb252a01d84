/* SPDX-License-Identifier: Apache-2.0
 *
 * What object_decode accepts has exactly these bytes, and every operation holds on it. The input
 * is one object, or a u16 size, an object of that size and a second one: those are joined. */
#include "proto/base/memory.h"
#include "proto/model/object.h"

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
    assert(object_shown(object, 1000, true, shown) <= 1);
    mem_free(shown);
    (void)object_digest(object, tree_key, bytes_of(NULL, 0), bytes_of(NULL, 0));

    context_of(&context, object);
    assert(context_covered(&context, object));
    object_delete(object, &context);
    assert(object->version_count == 0);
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

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP(object_fini) struct object a = {0};
    CLEANUP(object_fini) struct object b = {0};
    struct reader reader = {.rest = bytes_of(data, size)};
    struct bytes first = reader_bytes(&reader, reader_u16(&reader));

    if (!reader.failed && decode(&a, first) && decode(&b, reader.rest))
        join(&a, &b);
    if (decode(&a, bytes_of(data, size)))
        use(&a);
    return 0;
}
