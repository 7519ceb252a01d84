/* SPDX-License-Identifier: Apache-2.0 */
#include "node/listing/changes.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* The answers of two owners about the range from 0 to 99, and their merge. */
struct fixture {
    struct buffer answers[2], merged;
    struct reader copies;
};

static void fixture_fini(struct fixture *f)
{
    buffer_fini(&f->answers[0]);
    buffer_fini(&f->answers[1]);
    buffer_fini(&f->merged);
}

static void begin_answer(struct buffer *answer, uint64_t last, uint32_t pause_ms)
{
    buffer_append_u64(answer, last);
    buffer_append_u32(answer, pause_ms);
}

static void add_copy(struct buffer *answer, uint64_t position, const struct buffer *object)
{
    changes_copy_append(answer, &(struct changes_copy){position, 0, bytes_of_string("b"),
                                                       bytes_of_string("k"), buffer_bytes(object)});
}

static void add_object(struct buffer *answer, uint64_t position, uint64_t writer)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer encoded = {0};

    assert_true(object_put(
        &object, NULL,
        &(struct version){.dot = {{.run = writer, .e = 1}, 1}, .request_id = {{(uint8_t)writer}}}));
    object_encode(&object, &encoded);
    add_copy(answer, position, &encoded);
}

static void add_register(struct buffer *answer, uint64_t position, uint64_t step, uint64_t promised)
{
    struct register_state state = {.has_value = true, .version = step};
    CLEANUP(buffer_fini) struct buffer encoded = {0};

    register_encode(
        &(struct register_record){.promised = {1, promised, 1}, .ballot = {1, 1, 1}, .step = step},
        &encoded);
    register_state_save(&state, &(struct register_rules){0}, &encoded);
    add_copy(answer, position, &encoded);
}

static void merge(struct fixture *f, size_t compared)
{
    static const uint8_t sums[4 * 8];
    CLEANUP(buffer_fini) struct buffer ranges = {0};
    CLEANUP(buffer_fini) struct buffer question = {0};
    struct scan_part parts[2];
    struct rpc_refusal why;

    changes_range_append(&ranges, (struct changes_range){0, 99});
    changes_query_encode(&(struct changes_query){.ranges = buffer_bytes(&ranges),
                                                 .sums = bytes_of(sums, compared * 8)},
                         &question);
    for (unsigned i = 0; i < 2; i++) {
        assert_true(changes_decode_answer(buffer_bytes(&question), bytes_of(NULL, 0),
                                          buffer_bytes(&f->answers[i]), &parts[i]));
    }
    assert_true(changes_merge(buffer_bytes(&question),
                              (struct merge_parts){.at = parts, .count = 2}, &f->merged, &why));
    f->copies.rest = changes_body(buffer_bytes(&f->merged));
}

static struct changes_copy next_copy(struct fixture *f, uint64_t position, unsigned flags)
{
    struct changes_copy copy = {0};

    assert_true(changes_copy_next(&f->copies, &copy));
    assert_int_equal(copy.position, position);
    assert_int_equal(copy.flags, flags);
    return copy;
}

static void test_a_range_differs_if_any_owner_says_so(void **)
{
    CLEANUP(fixture_fini) struct fixture f = {0};

    begin_answer(&f.answers[0], 0, 7);
    buffer_append(&f.answers[0], "\1\0\0\0", 4);
    begin_answer(&f.answers[1], 0, 3);
    buffer_append(&f.answers[1], "\0\1\0", 3);
    merge(&f, 4);
    assert_true(bytes_equal(f.copies.rest, bytes_of("\1\1\0", 3)));
    assert_int_equal(bytes_load32(f.merged.data + 8), 7);
}

static void test_copies_are_joined_up_to_the_end_of_the_shorter_answer(void **)
{
    CLEANUP(fixture_fini) struct fixture f = {0};
    CLEANUP(object_fini) struct object object = {0};

    begin_answer(&f.answers[0], 50, 0);
    add_object(&f.answers[0], 20, 1);
    begin_answer(&f.answers[1], 99, 0);
    add_object(&f.answers[1], 60, 2);
    add_object(&f.answers[1], 20, 2);
    add_object(&f.answers[1], 10, 2);
    merge(&f, 0);
    assert_int_equal(slice_last(buffer_bytes(&f.merged)), 50);
    (void)next_copy(&f, 10, 0);
    assert_true(object_decode(&object, next_copy(&f, 20, 0).object));
    assert_int_equal(object.version_count, 2);
    assert_int_equal(f.copies.rest.size, 0);
}

static void test_a_register_is_settled_only_if_all_owners_have_its_state(void **)
{
    CLEANUP(fixture_fini) struct fixture f = {0};
    struct register_record record;

    begin_answer(&f.answers[0], 99, 0);
    begin_answer(&f.answers[1], 99, 0);
    add_register(&f.answers[0], 1, 5, 1);
    add_register(&f.answers[1], 1, 5, 2);
    add_register(&f.answers[0], 2, 5, 1);
    add_register(&f.answers[1], 2, 6, 1);
    add_register(&f.answers[1], 3, 5, 1);
    merge(&f, 0);
    (void)next_copy(&f, 1, 0);
    assert_true(register_decode(next_copy(&f, 2, CHANGES_UNSETTLED).object, &record));
    assert_int_equal(record.step, 6);
    (void)next_copy(&f, 3, CHANGES_UNSETTLED);
}

static void test_one_whole_copy_beside_a_damaged_one_only_gives_its_name(void **)
{
    CLEANUP(fixture_fini) struct fixture f = {0};

    begin_answer(&f.answers[0], 99, 0);
    changes_copy_append(&f.answers[0],
                        &(struct changes_copy){.position = 5, .flags = CHANGES_DAMAGED});
    begin_answer(&f.answers[1], 99, 0);
    add_object(&f.answers[1], 5, 1);
    merge(&f, 0);
    assert_true(bytes_equal(next_copy(&f, 5, CHANGES_DAMAGED).key, bytes_of_string("k")));
    assert_int_equal(f.copies.rest.size, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_range_differs_if_any_owner_says_so),
        cmocka_unit_test(test_copies_are_joined_up_to_the_end_of_the_shorter_answer),
        cmocka_unit_test(test_a_register_is_settled_only_if_all_owners_have_its_state),
        cmocka_unit_test(test_one_whole_copy_beside_a_damaged_one_only_gives_its_name),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
