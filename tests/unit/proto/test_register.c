/* SPDX-License-Identifier: Apache-2.0
 *
 * The record of a register, and what requests do to its state. */
#include "proto/model/register_state.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { NOW_MS = 1000000, DELAY_MS = 60000, EPOCH = 7, EPOCH_VERSIONS = 100, FIRST = 701 };

/* One copy of a register, to which each request is a group of its own. */
struct copy {
    struct register_rules rules;
    struct register_state state;
    struct buffer bytes;
    unsigned callers;
};

static int setup(void **state)
{
    static struct copy copy;

    copy = (struct copy){.rules = {.wall_ms = NOW_MS,
                                   .purge_delay_ms = DELAY_MS,
                                   .epoch = EPOCH,
                                   .epoch_versions = EPOCH_VERSIONS,
                                   .receipts_max = 2}};
    register_encode(&(struct register_record){0}, &copy.bytes);
    *state = &copy;
    return 0;
}

static int teardown(void **state)
{
    struct copy *copy = *state;

    register_state_fini(&copy->state);
    buffer_fini(&copy->bytes);
    return 0;
}

static struct request_id id_at(uint64_t unix_ms, unsigned caller)
{
    struct request_id id = {{0}};

    request_id_stamp(&id, unix_ms);
    bytes_store64(id.bytes + 8, caller);
    return id;
}

static void load(struct copy *copy, struct register_record *ret_record)
{
    assert_true(register_decode(buffer_bytes(&copy->bytes), ret_record));
    register_state_load(&copy->state, ret_record, &copy->rules);
}

static void save(struct copy *copy, const struct register_record *before)
{
    struct buffer next = {0};

    register_encode(&(struct register_record){.step = before->step + 1}, &next);
    register_state_save(&copy->state, &copy->rules, &next);
    buffer_fini(&copy->bytes);
    copy->bytes = next;
}

static struct register_view view_of(struct copy *copy)
{
    struct register_record record;
    struct register_view view;

    load(copy, &record);
    assert_true(register_view_of(record.state, &view));
    return view;
}

/* A request without an id gets a new caller, a millisecond later. */
static struct register_outcome run(struct copy *copy, struct register_request request)
{
    struct register_outcome outcome;
    struct register_record record;

    if (request_id_unix_ms(&request.id) == 0)
        request.id = id_at(++copy->rules.wall_ms, 100 + copy->callers++);
    load(copy, &record);
    outcome = register_state_apply(&copy->state, &request, &copy->rules);
    if (!copy->state.changed)
        return outcome;
    save(copy, &record);
    load(copy, &record);
    return outcome;
}

#define RUN(...)       run(copy, (struct register_request){.action = REGISTER_##__VA_ARGS__})
#define TEXT(text)     .value = bytes_of_string(text)
#define MATCH(version) .condition = REGISTER_IF_MATCH, .match = (version)
#define UNBOUNDED      .min = INT64_MIN, .max = INT64_MAX

static void assert_value(const struct copy *copy, const char *text)
{
    assert_true(copy->state.has_value);
    assert_true(bytes_equal(copy->state.value, bytes_of_string(text)));
}

static struct object_outlook outlook_of(const struct copy *copy)
{
    struct object_outlook outlook;

    assert_true(register_outlook(buffer_bytes(&copy->bytes), &outlook));
    return outlook;
}

static void test_a_name_splits_into_its_bucket_and_key(void **)
{
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    struct bytes name = register_name(bytes_of_string("ab"), bytes_of_string("c"), room);
    struct bytes bucket, key;

    assert_true(bytes_equal(name, bytes_of_string("\2abc")));
    assert_true(register_name_split(name, &bucket, &key));
    assert_true(bytes_equal(bucket, bytes_of_string("ab")) &&
                bytes_equal(key, bytes_of_string("c")));
    assert_false(register_name_split(bytes_of_string("\2ab"), &bucket, &key));
    assert_false(register_name_split(bytes_of_string("\7ab"), &bucket, &key));
    assert_false(register_name_split(bytes_of("\0ab", 3), &bucket, &key));
}

static void test_a_join_takes_the_higher_promise_and_the_higher_stamp(void **)
{
    const struct ballot old = {.epoch = 1, .round = 9, .run = 9}, new = {.epoch = 2, .round = 1};
    const struct register_record tombstone = {old, old, 50, bytes_of_string("tombstone")};
    const struct register_record value = {new, new, 1, bytes_of_string("value")};
    const struct register_record promise = {.promised = {.epoch = 2, .round = 1, .run = 1}};
    struct register_record one = tombstone, other = promise;

    assert_true(register_join(&one, &value) && register_settled(&one));
    assert_false(register_join(&one, &tombstone));
    assert_true(register_join(&one, &promise) && !register_settled(&one));
    assert_true(register_join(&other, &value));
    assert_memory_equal(&one, &other, sizeof(one));
    assert_true(bytes_equal(one.state, value.state));
}

static void test_a_cut_or_longer_record_is_refused(void **state)
{
    struct copy *copy = *state;
    struct register_record record;

    RUN(PUT, TEXT("value"));
    for (size_t size = 0; size < copy->bytes.size; size++)
        assert_false(register_decode(bytes_of(copy->bytes.data, size), &record));
    buffer_append_u8(&copy->bytes, 0);
    assert_false(register_decode(buffer_bytes(&copy->bytes), &record));
}

static void test_a_write_whose_condition_fails_changes_nothing(void **state)
{
    struct copy *copy = *state;
    struct register_outcome outcome;

    assert_int_equal(RUN(PUT, .condition = REGISTER_IF_EXISTS).verdict, REGISTER_CONFLICT);
    assert_int_equal(RUN(TOUCH, .ttl_ms = 5).verdict, REGISTER_CONFLICT);
    assert_int_equal(RUN(PUT, TEXT("ann"), MATCH(0)).version, FIRST);
    outcome = RUN(PUT, TEXT("bob"), MATCH(0));
    assert_true(outcome.verdict == REGISTER_CONFLICT && outcome.version == FIRST &&
                !outcome.changed);
    assert_int_equal(RUN(DELETE, MATCH(FIRST + 1)).verdict, REGISTER_CONFLICT);
    assert_value(copy, "ann");
    assert_int_equal(RUN(DELETE, MATCH(FIRST)).version, FIRST + 1);
    assert_int_equal(RUN(GET).version, 0);
    assert_int_equal(RUN(PUT, MATCH(FIRST + 1)).verdict, REGISTER_CONFLICT);
    assert_int_equal(RUN(PUT, MATCH(0)).version, FIRST + 2);
}

static void test_a_version_of_a_later_epoch_prevents_the_purge(void **state)
{
    struct copy *copy = *state;

    assert_int_equal(RUN(DELETE, .after_version = FIRST + 98).version, FIRST + 99);
    assert_int_equal(outlook_of(copy).end_ms, copy->rules.wall_ms);
    RUN(DELETE);
    assert_true(outlook_of(copy).deleted && outlook_of(copy).end_ms == UINT64_MAX);
    copy->rules.epoch += 2;
    assert_int_equal(RUN(DELETE).version, FIRST + 2 * EPOCH_VERSIONS);
    assert_int_equal(outlook_of(copy).end_ms, copy->rules.wall_ms);
    assert_int_equal(RUN(PUT, .after_version = REGISTER_VERSION_MAX).verdict, REGISTER_NO_VERSION);
}

static void test_an_expiry_that_was_seen_is_final(void **state)
{
    struct copy *copy = *state;

    RUN(PUT, TEXT("ann"));
    assert_int_equal(outlook_of(copy).end_ms, UINT64_MAX);
    RUN(TOUCH, .ttl_ms = 100);
    assert_int_equal(outlook_of(copy).end_ms, copy->rules.wall_ms + 100);
    copy->rules.wall_ms += 98;
    assert_int_equal(RUN(GET).version, FIRST + 1);
    assert_value(copy, "ann");
    assert_int_equal(RUN(GET).version, 0);
    copy->rules.wall_ms -= 50;
    assert_int_equal(RUN(GET).version, 0);
}

static void test_a_put_can_keep_the_expiry(void **state)
{
    struct copy *copy = *state;
    uint64_t expires_ms;

    RUN(PUT, TEXT("ann"), .keep_ttl = true);
    assert_int_equal(copy->state.expires_ms, 0);
    RUN(TOUCH, .ttl_ms = 100);
    expires_ms = copy->state.expires_ms;
    RUN(PUT, TEXT("bob"), .keep_ttl = true);
    assert_value(copy, "bob");
    assert_int_equal(copy->state.expires_ms, expires_ms);
    copy->rules.wall_ms += 100;
    RUN(PUT, TEXT("eve"), .keep_ttl = true);
    assert_int_equal(copy->state.expires_ms, 0);
}

static void test_sums_keep_their_bounds_and_their_first_expiry(void **state)
{
    struct copy *copy = *state;

    assert_int_equal(RUN(ADD, .amount = 2, .max = 3, .ttl_ms = 100).sum, 2);
    assert_int_equal(RUN(ADD, .amount = 2, .max = 3).verdict, REGISTER_OUT_OF_BOUNDS);
    assert_int_equal(RUN(ADD, .amount = -3, .max = 3).verdict, REGISTER_OUT_OF_BOUNDS);
    assert_int_equal(RUN(ADD, .amount = 1, .max = 3, .ttl_ms = 500).sum, 3);
    assert_int_equal(copy->state.expires_ms, NOW_MS + 101);
    RUN(PUT, TEXT("-9223372036854775807"));
    assert_int_equal(RUN(ADD, .amount = -1, UNBOUNDED).sum, INT64_MIN);
    assert_int_equal(RUN(ADD, .amount = -1, UNBOUNDED).verdict, REGISTER_OVERFLOW);
    assert_value(copy, "-9223372036854775808");
    RUN(PUT, TEXT("9223372036854775808"));
    assert_int_equal(RUN(ADD, .amount = -1, UNBOUNDED).verdict, REGISTER_OVERFLOW);
}

static void test_only_digits_are_numbers(void **state)
{
    static const char *const texts[] = {"", "-", "1.5", " 1", "1\n", "--1", "0x1"};
    struct copy *copy = *state;

    for (unsigned i = 0; i < ARRAY_SIZE(texts); i++) {
        RUN(PUT, TEXT(texts[i]));
        assert_int_equal(RUN(ADD, .amount = 1, UNBOUNDED).verdict, REGISTER_NO_NUMBER);
        assert_value(copy, texts[i]);
    }
}

static void test_a_retry_gets_the_outcome_of_the_first_attempt(void **state)
{
    const struct request_id id = id_at(NOW_MS, 1);
    struct copy *copy = *state;
    struct register_outcome outcome;

    RUN(ADD, .id = id, .amount = 5, UNBOUNDED);
    for (unsigned i = 0; i < 10; i++) /* one caller pushes out no other */
        RUN(ADD, .id = id_at(NOW_MS + i, 2), .amount = 1, UNBOUNDED);
    outcome = RUN(ADD, .id = id, .retry = true, .amount = 5, UNBOUNDED);
    assert_true(outcome.verdict == REGISTER_DONE && outcome.version == FIRST && outcome.sum == 5);
    assert_value(copy, "15");
    assert_int_equal(RUN(PUT, .id = id_at(NOW_MS + 8, 2)).verdict, REGISTER_ID_TOO_OLD);
}

static void test_a_late_first_attempt_of_a_refused_retry_is_refused(void **state)
{
    const struct request_id id = id_at(NOW_MS, 1);
    struct copy *copy = *state;

    RUN(PUT, .id = id_at(NOW_MS - 1, 2), TEXT("ann"));
    assert_int_equal(RUN(PUT, .id = id, .retry = true, MATCH(0)).verdict, REGISTER_CONFLICT);
    RUN(DELETE, .id = id_at(NOW_MS, 2));
    assert_int_equal(RUN(PUT, .id = id, MATCH(0)).verdict, REGISTER_CONFLICT);
    assert_false(copy->state.has_value);
}

static void test_an_id_whose_receipt_may_be_gone_is_not_applied(void **state)
{
    const struct request_id id = id_at(NOW_MS, 1);
    struct copy *copy = *state;
    struct register_outcome outcome;

    assert_int_equal(RUN(PUT, .id = id_at(NOW_MS - DELAY_MS, 1)).verdict, REGISTER_ID_TOO_OLD);
    RUN(PUT, .id = id);
    RUN(PUT);
    assert_int_equal(RUN(PUT, .id = id).version, FIRST);
    RUN(PUT);
    outcome = RUN(PUT, .id = id);
    assert_true(outcome.verdict == REGISTER_ID_TOO_OLD && outcome.after_ms == NOW_MS);
    copy->rules.wall_ms += 2 * DELAY_MS;
    copy->rules.receipts_max = REGISTER_RECEIPTS_MAX;
    RUN(PUT);
    assert_int_equal(copy->state.forgotten_ms, NOW_MS + 2);
}

static void test_an_id_far_ahead_of_clock_and_register_is_refused(void **state)
{
    const uint64_t edge_ms = NOW_MS + REGISTER_ID_AHEAD_MS;
    struct copy *copy = *state;

    assert_int_equal(RUN(PUT, .id = id_at(edge_ms + 1, 1)).verdict, REGISTER_ID_AHEAD);
    assert_int_equal(RUN(PUT, .id = id_at(edge_ms, 1)).verdict, REGISTER_DONE);
    assert_int_equal(RUN(DELETE, .id = id_at(edge_ms + 1, 1)).verdict, REGISTER_DONE);
    assert_int_equal(outlook_of(copy).end_ms, edge_ms + 1);
}

static void test_a_busy_register_keeps_thousands_of_outcomes_in_little_room(void **state)
{
    enum { WRITES = 4400, KEPT = REGISTER_PACKED_RECEIPTS_MAX };
    struct copy *copy = *state;
    struct register_outcome outcome;

    copy->rules.receipts_max = KEPT;
    copy->rules.purge_delay_ms = 60000;
    for (unsigned i = 0; i < WRITES; i++) { /* a hundred a second, ten in each round */
        const struct register_request add = {.action = REGISTER_ADD,
                                             .id = id_at(copy->rules.wall_ms += 10, i),
                                             .amount = i % 2 ? -3 : 1,
                                             UNBOUNDED};
        struct register_record record;

        if (i % 10 == 0)
            load(copy, &record);
        assert_int_equal(register_state_apply(&copy->state, &add, &copy->rules).version, FIRST + i);
        if (i % 10 == 9)
            save(copy, &(struct register_record){0});
    }
    assert_in_range(copy->bytes.size, 12 * KEPT, 16 * KEPT);
    assert_true(register_has_packed_receipts(buffer_bytes(&copy->bytes)));
    for (unsigned i = WRITES - KEPT; i < WRITES; i += 222) {
        outcome = RUN(ADD, .id = id_at(NOW_MS + 10 * (i + 1), i), .retry = true);
        assert_true(outcome.version == FIRST + i && outcome.sum == 1 - (int64_t)i &&
                    !outcome.changed);
    }
    assert_int_equal(RUN(ADD, .id = id_at(NOW_MS + 10, 0)).verdict, REGISTER_ID_TOO_OLD);
    copy->rules.wall_ms += 2 * copy->rules.purge_delay_ms;
    RUN(PUT);
    assert_false(register_has_packed_receipts(buffer_bytes(&copy->bytes)));
}

static void test_a_clock_that_is_ahead_leaves_room_for_the_right_ones(void **state)
{
    struct copy *copy = *state;
    unsigned done = 0;

    copy->rules.receipts_max = 160;
    for (unsigned i = 0; i < 200; i++)
        done += RUN(DELETE, .id = id_at(NOW_MS + 30000 + i, 1000 + i)).verdict == REGISTER_DONE;
    assert_int_equal(done, 40);
    for (unsigned i = 0; i < 200; i++)
        assert_int_equal(RUN(DELETE).verdict, REGISTER_DONE);
    assert_int_equal(RUN(DELETE, .id = id_at(NOW_MS + 30000, 1000)).version, FIRST);
    assert_int_equal(register_latest_id_ms(0, view_of(copy).receipts), NOW_MS + 30039);
}

static void test_malformed_packed_receipts_count_as_forgotten(void **state)
{
    struct copy *copy = *state;
    struct register_view view;
    struct buffer cut = {0};

    copy->rules.receipts_max = 160;
    for (unsigned i = 0; i < 140; i++)
        RUN(PUT);
    view = view_of(copy);
    view.packed_receipts.size = 5;
    register_encode(&(struct register_record){.step = 1}, &cut);
    register_view_encode(&view, &cut);
    buffer_fini(&copy->bytes);
    copy->bytes = cut;
    assert_int_equal(RUN(PUT, .id = id_at(NOW_MS + 100, 199)).verdict, REGISTER_ID_TOO_OLD);
}

#define WITH_COPY(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_name_splits_into_its_bucket_and_key),
        cmocka_unit_test(test_a_join_takes_the_higher_promise_and_the_higher_stamp),
        WITH_COPY(test_a_cut_or_longer_record_is_refused),
        WITH_COPY(test_a_write_whose_condition_fails_changes_nothing),
        WITH_COPY(test_a_version_of_a_later_epoch_prevents_the_purge),
        WITH_COPY(test_an_expiry_that_was_seen_is_final),
        WITH_COPY(test_a_put_can_keep_the_expiry),
        WITH_COPY(test_sums_keep_their_bounds_and_their_first_expiry),
        WITH_COPY(test_only_digits_are_numbers),
        WITH_COPY(test_a_retry_gets_the_outcome_of_the_first_attempt),
        WITH_COPY(test_a_late_first_attempt_of_a_refused_retry_is_refused),
        WITH_COPY(test_an_id_whose_receipt_may_be_gone_is_not_applied),
        WITH_COPY(test_an_id_far_ahead_of_clock_and_register_is_refused),
        WITH_COPY(test_a_busy_register_keeps_thousands_of_outcomes_in_little_room),
        WITH_COPY(test_a_clock_that_is_ahead_leaves_room_for_the_right_ones),
        WITH_COPY(test_malformed_packed_receipts_count_as_forgotten),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
