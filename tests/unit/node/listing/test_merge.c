/* SPDX-License-Identifier: Apache-2.0 */
#include "node/listing/merge.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { TOMBSTONE = -1 };

struct copy {
    uint64_t position;
    const char *key;
    uint64_t writer;
    int size; /* of its one value */
};

static void append(struct buffer *slice, struct copy copy)
{
    static uint8_t zeroes[SLICE_SIZE_MAX / 2];
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    const struct version version = {.dot = {{.run = copy.writer, .e = 1}, 1},
                                    .request_id = {{(uint8_t)copy.writer}},
                                    .value = {zeroes, (size_t)copy.size}};

    if (copy.size == TOMBSTONE)
        version_vector_add(&object.clock, version.dot);
    else
        assert_true(object_put(&object, NULL, &version));
    object_encode(&object, &encoded);
    slice_append(slice, &(struct slice_record){.position = copy.position,
                                               .bucket = bytes_of_string("b"),
                                               .key = bytes_of_string(copy.key),
                                               .object = buffer_bytes(&encoded)});
}

struct merge {
    unsigned count;
    struct buffer slices[2];
    struct scan_part parts[2];
};

static void merge_fini(struct merge *merge)
{
    for (unsigned i = 0; i < merge->count; i++)
        buffer_fini(&merge->slices[i]);
}

/* As the next owner. `copies` end with a zero one. */
static void answer(struct merge *merge, uint64_t last, const struct copy *copies)
{
    struct buffer *slice = &merge->slices[merge->count];

    buffer_append_u64(slice, last);
    for (; copies->key; copies++)
        append(slice, *copies);
    merge->parts[merge->count++].slice = buffer_bytes(slice);
}

static bool merge_result(const struct merge *merge, struct buffer *ret_slice,
                         struct slice_record *ret_oversized)
{
    return merge_slices((struct merge_parts){.at = merge->parts, .count = merge->count}, ret_slice,
                        ret_oversized);
}

/* For each key: its name, '=' if the owners agree or else '~', and its number of values. */
static void assert_result(const struct merge *merge, uint64_t last, const char *expected)
{
    CLEANUP(buffer_fini) struct buffer slice = {0};
    CLEANUP(object_fini) struct object object = {0};
    struct slice_record record;
    char text[64] = "";

    assert_true(merge_result(merge, &slice, &record));
    assert_int_equal(slice_last(buffer_bytes(&slice)), last);
    for (struct reader reader = slice_records(buffer_bytes(&slice));
         slice_next(&reader, &record);) {
        assert_true(object_decode(&object, record.object));
        (void)snprintf(text + strlen(text), sizeof(text) - strlen(text), "%c%c%u ",
                       record.key.data[0], record.differs ? '~' : '=', object.version_count);
    }
    assert_string_equal(text, expected);
}

static void test_copies_are_joined_up_to_the_shortest_slice(void **)
{
    CLEANUP(merge_fini) struct merge merge = {0};

    answer(&merge, 9, (struct copy[]){{3, "c", 1, 1}, {1, "a", 1, TOMBSTONE}, {2, "b", 1, 1}, {0}});
    answer(
        &merge, 20,
        (struct copy[]){
            {1, "a", 1, 1}, {2, "b", 1, 1}, {3, "d", 1, 1}, {3, "c", 2, 1}, {10, "e", 1, 1}, {0}});
    assert_result(&merge, 9, "a~0 b=1 c~2 d~1 ");
}

static void test_a_full_slice_ends_between_two_positions(void **)
{
    CLEANUP(merge_fini) struct merge merge = {0};

    answer(&merge, UINT64_MAX, (struct copy[]){{0x123, "a", 1, SLICE_BYTES}, {0}});
    answer(&merge, UINT64_MAX, (struct copy[]){{0x123, "b", 1, 1}, {0x1a7, "c", 1, 1}, {0}});
    assert_result(&merge, 0x17f, "a~1 b~1 ");
}

static void test_a_key_that_fits_no_frame_is_named(void **)
{
    CLEANUP(merge_fini) struct merge merge = {0};
    CLEANUP(buffer_fini) struct buffer slice = {0};
    struct slice_record oversized;

    for (unsigned writer = 1; writer <= 2; writer++)
        answer(&merge, 9, (struct copy[]){{1, "a", writer, SLICE_SIZE_MAX / 2}, {0}});
    assert_false(merge_result(&merge, &slice, &oversized));
    assert_true(bytes_equal(oversized.key, bytes_of_string("a")));
}

static void test_a_truncated_slice_is_a_refusal(void **)
{
    CLEANUP(buffer_fini) struct buffer slice = {0};

    buffer_append_u64(&slice, 9);
    append(&slice, (struct copy){1, "a", 1, 1});
    for (size_t size = 0; size <= slice.size; size++) {
        assert_int_equal(merge_slice_fits(&(struct slice_query){0}, bytes_of(slice.data, size)),
                         size == 8 || size == slice.size);
    }
    /* This one would move the cursor backwards. */
    assert_false(merge_slice_fits(&(struct slice_query){.first = 10}, bytes_of(slice.data, 8)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_copies_are_joined_up_to_the_shortest_slice),
        cmocka_unit_test(test_a_full_slice_ends_between_two_positions),
        cmocka_unit_test(test_a_key_that_fits_no_frame_is_named),
        cmocka_unit_test(test_a_truncated_slice_is_a_refusal),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
