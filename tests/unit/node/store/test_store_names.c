/* SPDX-License-Identifier: Apache-2.0
 *
 * The sorted set of keys, against an array of flags. */
#include "node/store/index/names.h"
#include "proto/base/prng.h"
#include "proto/model/object.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { KEYS = 5000 };

/* Keys ascend with their numbers. Every 50th has the greatest size. */
static struct bytes key_of(unsigned number, uint8_t room[static KEY_SIZE_MAX])
{
    const size_t size = number % 50 == 0 ? KEY_SIZE_MAX : 8 + number % 9;

    memset(room, 'x', size);
    bytes_store_big64(room, number);
    return bytes_of(room, size);
}

static void assert_steps(const struct names *names, const bool *has, unsigned from, bool reverse)
{
    uint8_t room[KEY_SIZE_MAX];
    struct names_cursor cursor =
        from == KEYS ? names_end(names) : names_seek(names, key_of(from, room));
    struct bytes key;

    for (unsigned i = from - reverse; i < KEYS; i += reverse ? -1U : 1U) {
        if (has[i]) {
            assert_true(names_step(names, &cursor, reverse, &key));
            assert_true(bytes_equal(key, key_of(i, room)));
        }
    }
    assert_false(names_step(names, &cursor, reverse, &key));
}

static void grow_and_shrink(bool dense)
{
    static const uint32_t adds_per_million[] = {1000000, 800000, 500000, 50000, 0, 0, 700000};
    struct prng prng = {.state = 1};
    struct names names = {.dense = dense};
    bool has[KEYS] = {0};
    uint8_t room[KEY_SIZE_MAX];
    uint64_t bytes = 0;

    for (unsigned round = 0; round < ARRAY_SIZE(adds_per_million); round++) {
        for (unsigned i = 0; i < 2 * KEYS; i++) {
            const unsigned number = (unsigned)prng_below(&prng, KEYS);
            const struct bytes key = key_of(number, room);

            bytes -= has[number] * (key.size + 4);
            has[number] = prng_chance(&prng, adds_per_million[round]);
            bytes += has[number] * (key.size + 4);
            if (has[number])
                names_add(&names, key, false);
            else
                names_remove(&names, key);
        }
        assert_steps(&names, has, 0, false);
        assert_steps(&names, has, KEYS, true);
        assert_steps(&names, has, (unsigned)prng_below(&prng, KEYS), false);
        assert_steps(&names, has, (unsigned)prng_below(&prng, KEYS), true);
        assert_in_range(names_memory(&names), bytes, 3 * bytes + 8192);
    }
    names_fini(&names);
}

static void test_keys_stay_in_order_while_the_set_grows_and_shrinks(void **)
{
    grow_and_shrink(false);
    grow_and_shrink(true);
}

static void test_keys_that_come_together_find_their_places(void **)
{
    static uint8_t rooms[NAMES_TOGETHER][KEY_SIZE_MAX];
    struct prng prng = {.state = 1};
    struct names names = {0};
    bool has[KEYS] = {0};

    for (unsigned round = 0; round < KEYS / 8; round++) {
        struct bytes keys[NAMES_TOGETHER];

        for (unsigned i = 0; i < NAMES_TOGETHER; i++) {
            const unsigned number = (unsigned)prng_below(&prng, KEYS);

            keys[i] = key_of(number, rooms[i]);
            has[number] = true;
        }
        names_include(&names, keys, NAMES_TOGETHER);
    }
    assert_steps(&names, has, 0, false);
    names_fini(&names);
}

static void assert_next_live(const struct names *names, bool reverse, unsigned number)
{
    struct names_cursor cursor = reverse ? names_end(names) : (struct names_cursor){0};
    uint8_t room[KEY_SIZE_MAX];
    struct bytes key;

    names_skip_deleted(names, &cursor, reverse);
    assert_true(names_step(names, &cursor, reverse, &key));
    assert_true(bytes_equal(key, key_of(number, room)));
}

static void test_a_run_of_deleted_keys_is_skipped_up_to_a_live_one(void **)
{
    struct names names = {0};
    uint8_t room[KEY_SIZE_MAX];

    for (unsigned number = 0; number < KEYS; number += 2)
        names_append(&names, key_of(number, room), number != 3000);
    for (unsigned number = 1; number < KEYS; number += 2) /* this splits the leaves */
        names_append(&names, key_of(number, room), true);
    for (unsigned number = 0; number < 3000; number += 7) {
        names_add(&names, key_of(number, room), false);
        assert_next_live(&names, false, number);
        assert_next_live(&names, true, 3000);
        names_add(&names, key_of(number, room), true);
        names_remove(&names, key_of(number + 1, room));
    }
    assert_next_live(&names, false, 3000);
    names_fini(&names);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_keys_stay_in_order_while_the_set_grows_and_shrinks),
        cmocka_unit_test(test_keys_that_come_together_find_their_places),
        cmocka_unit_test(test_a_run_of_deleted_keys_is_skipped_up_to_a_live_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
