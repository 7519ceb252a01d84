/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/prng.h"
#include "proto/model/register_delta.h"
#include "proto/model/register_state.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { SIZE = 1000 };

static void append_random(struct buffer *buffer, struct prng *prng, size_t size)
{
    while (size-- > 0)
        buffer_append_u8(buffer, (uint8_t)prng_next(prng));
}

/* Checks that the delta gives the record back, and returns its size. */
static size_t round_trip(struct bytes base, struct bytes record)
{
    CLEANUP(buffer_fini) struct buffer delta = {0}, again = {0};

    assert_true(register_delta_make(base, record, record.size, &delta));
    assert_true(register_delta_apply(base, buffer_bytes(&delta), record.size, &again));
    assert_true(bytes_equal(buffer_bytes(&again), record));
    return delta.size;
}

static void test_any_mixture_of_old_and_new_bytes_comes_back(void **)
{
    struct prng prng = {1};

    for (size_t size = 0; size < 300; size++) {
        CLEANUP(buffer_fini) struct buffer base = {0}, record = {0};

        append_random(&base, &prng, size);
        append_random(&record, &prng, 1);
        for (unsigned i = 0; i < 4 && size > 0; i++) {
            const size_t offset = prng_below(&prng, size);

            append_random(&record, &prng, prng_below(&prng, 20));
            buffer_append(&record, base.data + offset, 1 + prng_below(&prng, size - offset));
        }
        (void)round_trip(buffer_bytes(&base), buffer_bytes(&record));
    }
}

/* Returns the mean size of the deltas of adds by new callers, one every `pause_ms`. */
static size_t mean_delta(unsigned writes, uint64_t pause_ms)
{
    struct register_rules rules = {.wall_ms = 1000000,
                                   .purge_delay_ms = 60000,
                                   .epoch_versions = REGISTER_EPOCH_VERSIONS,
                                   .receipts_max = 400};
    struct register_request add = {.action = REGISTER_ADD, .amount = 1, .max = INT64_MAX};
    CLEANUP(register_state_fini) struct register_state state = {0};
    CLEANUP(buffer_fini) struct buffer base = {0}, next = {0};
    size_t total = 0;

    for (unsigned i = 0; i < writes; i++, rules.wall_ms += pause_ms) {
        bytes_store64(add.id.bytes + 8, prng_mix(i + 1));
        request_id_stamp(&add.id, rules.wall_ms);
        register_state_load(
            &state, &(struct register_record){.step = i, .state = buffer_bytes(&base)}, &rules);
        assert_true(register_state_apply(&state, &add, &rules).changed);
        buffer_clear(&next);
        register_state_save(&state, &rules, &next);
        total += round_trip(buffer_bytes(&base), buffer_bytes(&next));
        buffer_clear(&base);
        buffer_append(&base, next.data, next.size);
    }
    assert_true(register_state_has_packed_receipts(buffer_bytes(&base)));
    return total / writes;
}

static void test_a_delta_stays_small_while_receipts_are_dropped(void **)
{
    assert_in_range(mean_delta(1000, 1), 1, 200);   /* they are too many */
    assert_in_range(mean_delta(1000, 200), 1, 200); /* they are too old */
}

static void test_a_delta_fits_only_its_own_base_and_only_whole(void **)
{
    CLEANUP(buffer_fini) struct buffer base = {0}, delta = {0}, record = {0};
    struct prng prng = {2};

    append_random(&base, &prng, SIZE);
    assert_true(register_delta_make(buffer_bytes(&base), buffer_bytes(&base), SIZE / 2, &delta));
    for (size_t size = 0; size < delta.size; size++)
        assert_false(
            register_delta_apply(buffer_bytes(&base), bytes_of(delta.data, size), SIZE, &record));
    assert_false(
        register_delta_apply(buffer_bytes(&base), buffer_bytes(&delta), SIZE - 1, &record));
    assert_false(
        register_delta_apply(bytes_of(base.data, SIZE - 1), buffer_bytes(&delta), SIZE, &record));
    base.data[SIZE / 2] ^= 1;
    assert_false(register_delta_apply(buffer_bytes(&base), buffer_bytes(&delta), SIZE, &record));
}

static void test_a_record_that_is_mostly_new_gets_no_delta(void **)
{
    CLEANUP(buffer_fini) struct buffer record = {0}, delta = {0};
    struct prng prng = {3};

    append_random(&record, &prng, SIZE);
    assert_false(register_delta_make(bytes_of(record.data, SIZE / 4), buffer_bytes(&record),
                                     SIZE / 2, &delta));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_mixture_of_old_and_new_bytes_comes_back),
        cmocka_unit_test(test_a_delta_stays_small_while_receipts_are_dropped),
        cmocka_unit_test(test_a_delta_fits_only_its_own_base_and_only_whole),
        cmocka_unit_test(test_a_record_that_is_mostly_new_gets_no_delta),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
