/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/loop/deferred.h"
#include "proto/base/prng.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { HELD_MAX = 400 };

static void add(struct deferred *deferred, uint64_t to, uint64_t write, bool synced)
{
    struct effect effect = {
        .kind = EFFECT_CLIENT_SEND, .to = to, .after = {.write = write, .synced = synced}};

    deferred_add(deferred, &effect, bytes_of(&to, sizeof(to)));
}

/* The next one's receiver; 0: nothing is ready. */
static uint64_t next(struct deferred *deferred, uint64_t written, uint64_t synced)
{
    const struct effect *ready;
    struct bytes bytes;
    uint64_t to = 0;

    if (!deferred_next(deferred, written, synced, &ready, &bytes))
        return 0;
    assert_int_equal(bytes.size, sizeof(to));
    memcpy(&to, bytes.data, sizeof(to));
    assert_int_equal(to, ready->to);
    return to;
}

static void test_waits_for_its_write(void **)
{
    struct deferred deferred = {0};

    add(&deferred, 1, 5, false);
    assert_int_equal(next(&deferred, 4, 0), 0);
    assert_int_equal(next(&deferred, 5, 0), 1);
    assert_int_equal(next(&deferred, 9, 9), 0);
    deferred_fini(&deferred);
}

static void test_written_is_not_synced(void **)
{
    struct deferred deferred = {0};

    add(&deferred, 1, 5, true);
    assert_int_equal(next(&deferred, 9, 4), 0);
    assert_int_equal(next(&deferred, 9, 5), 1);
    deferred_fini(&deferred);
}

static void test_wants_a_sync_only_for_what_is_written(void **)
{
    struct deferred deferred = {0};

    add(&deferred, 1, 5, false);
    assert_false(deferred_wants_sync(&deferred, 9));
    add(&deferred, 2, 7, true);
    assert_false(deferred_wants_sync(&deferred, 6));
    assert_true(deferred_wants_sync(&deferred, 7));
    deferred_fini(&deferred);
}

static void test_what_is_ready_together_keeps_its_order(void **)
{
    struct deferred deferred = {0};

    add(&deferred, 1, 7, false);
    add(&deferred, 2, 5, true);
    add(&deferred, 3, 6, false);
    add(&deferred, 4, 6, false);
    for (uint64_t to = 1; to <= 4; to++)
        assert_int_equal(next(&deferred, 7, 7), to);
    assert_int_equal(deferred_count(&deferred), 0);
    deferred_fini(&deferred);
}

static void test_random_effects_come_out_once_and_not_early(void **)
{
    struct prng prng = {.state = 42};
    struct {
        uint64_t write;
        bool synced, out;
    } model[HELD_MAX + 1] = {0};
    struct deferred deferred = {0};
    uint64_t written = 0, synced = 0, count = 0;

    for (unsigned i = 1; i <= HELD_MAX; i++) {
        model[i].write = written + 1 + prng_below(&prng, 8);
        model[i].synced = prng_chance(&prng, 500000);
        add(&deferred, i, model[i].write, model[i].synced);
        written += prng_below(&prng, 2);
        synced += prng_below(&prng, written - synced + 1);
        for (uint64_t to = next(&deferred, written, synced); to;
             to = next(&deferred, written, synced)) {
            assert_false(model[to].out);
            assert_true(model[to].write <= (model[to].synced ? synced : written));
            model[to].out = true;
            count++;
        }
    }
    while (next(&deferred, written + 8, written + 8))
        count++;
    assert_int_equal(count, HELD_MAX);
    deferred_fini(&deferred);
}

static void test_knows_what_the_last_send_to_a_client_waits_for(void **)
{
    struct deferred deferred = {0};
    struct after after;

    add(&deferred, 1, 7, false);
    add(&deferred, 1, 5, true);
    add(&deferred, 2, 9, true);
    assert_true(deferred_find_condition(&deferred, EFFECT_CLIENT_SEND, 1, &after));
    assert_int_equal(after.write, 7);
    assert_true(after.synced);
    assert_false(deferred_find_condition(&deferred, EFFECT_CLIENT_SEND, 3, &after));
    assert_false(deferred_find_condition(&deferred, EFFECT_LINK_SEND, 1, &after));
    deferred_fini(&deferred);
}

static void test_a_dropped_queue_still_closes_clients(void **)
{
    struct effect close = {
        .kind = EFFECT_CLIENT_CLOSE, .to = 7, .after = {.write = 5, .synced = true}};
    struct deferred deferred = {0};
    const struct effect *ready;
    struct bytes bytes;

    add(&deferred, 7, 5, true);
    add(&deferred, 7, 6, false);
    deferred_add(&deferred, &close, bytes_of(NULL, 0));
    deferred_drop(&deferred);
    assert_true(deferred_next(&deferred, 0, 0, &ready, &bytes));
    assert_int_equal(ready->kind, EFFECT_CLIENT_CLOSE);
    assert_int_equal(next(&deferred, 9, 9), 0);
    deferred_fini(&deferred);
}

static void test_what_is_added_meanwhile_disturbs_nobody(void **)
{
    struct deferred deferred = {0};
    uint64_t to;

    for (uint64_t i = 1; i <= HELD_MAX; i++)
        add(&deferred, i, 5, i % 2);
    for (to = 1; to <= HELD_MAX; to++) {
        assert_int_equal(next(&deferred, 5, 5), to);
        add(&deferred, HELD_MAX + to, 5 + to % 2, false);
    }
    for (to = 2; to <= HELD_MAX; to += 2)
        assert_int_equal(next(&deferred, 5, 5), HELD_MAX + to);
    assert_int_equal(next(&deferred, 5, 5), 0);
    for (to = 1; to <= HELD_MAX; to += 2)
        assert_int_equal(next(&deferred, 6, 5), HELD_MAX + to);
    assert_int_equal(deferred_count(&deferred), 0);
    deferred_fini(&deferred);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_waits_for_its_write),
        cmocka_unit_test(test_written_is_not_synced),
        cmocka_unit_test(test_wants_a_sync_only_for_what_is_written),
        cmocka_unit_test(test_what_is_ready_together_keeps_its_order),
        cmocka_unit_test(test_random_effects_come_out_once_and_not_early),
        cmocka_unit_test(test_knows_what_the_last_send_to_a_client_waits_for),
        cmocka_unit_test(test_a_dropped_queue_still_closes_clients),
        cmocka_unit_test(test_what_is_added_meanwhile_disturbs_nobody),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
