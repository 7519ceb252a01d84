/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/retries/recent_requests.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static struct request_id numbered(uint32_t number)
{
    struct request_id id = {{0}};

    memcpy(id.bytes, &number, sizeof(number));
    id.bytes[15] = 9;
    return id;
}

static void add_recent(struct recent *recent, uint32_t from, uint32_t to, uint64_t now_ms)
{
    for (uint32_t i = from; i < to; i++) {
        struct recent_put put = {.id = numbered(i)};

        recent_add(recent, i, &put, now_ms);
    }
}

static void test_recent_ids_reach_back_for_a_minute_at_70000_a_second(void **)
{
    struct recent *recent = recent_new((uint8_t[HASH_KEY_SIZE]){1});
    struct request_id first = numbered(0);
    uint32_t added = 0;
    uint64_t memory;

    for (uint64_t ms = 0; ms < 60000; ms += 100, added += 7000)
        add_recent(recent, added, added + 7000, ms);
    assert_true(recent_has(recent, 0, &first));
    assert_false(recent_has(recent, 1, &first)); /* of another key */
    memory = recent_memory(recent);
    assert_true(memory >= (uint64_t)added * sizeof(uint64_t));
    add_recent(recent, added, added + 2 * RECENT_TABLE_IDS, 60000 + RECENT_MS);
    assert_false(recent_has(recent, 0, &first)); /* and its memory was given back */
    assert_true(recent_memory(recent) < memory / 8);
    first = numbered(added - 1);
    assert_true(recent_has(recent, added - 1, &first));
    recent_free(recent);
}

static void test_an_id_is_found_at_once_with_its_latest_variant(void **)
{
    struct recent *recent = recent_new((uint8_t[HASH_KEY_SIZE]){1});

    for (uint16_t i = 0; i < 100; i++) {
        const struct recent_put put = {.id = numbered(i / 3U), .variant = i};

        recent_add(recent, 5, &put, 1);
        assert_true(recent_has_put(recent, 5, &put));
    }
    recent_free(recent);
}

static void test_in_little_memory_old_ids_are_known_to_be_forgotten(void **)
{
    struct recent *recent = recent_new((uint8_t[HASH_KEY_SIZE]){1});
    const struct request_id first = numbered(0), later = numbered(3 * RECENT_TABLE_IDS);

    recent_limit_memory(recent, 3 << 20);
    add_recent(recent, 0, 4 * RECENT_TABLE_IDS + 1, 1000);
    assert_in_range(recent_memory(recent), 0, 3 << 20);
    assert_false(recent_has(recent, 0, &first));
    assert_true(recent_forgot(recent, &first, 1000, 1000000));
    assert_true(recent_has(recent, 3 * RECENT_TABLE_IDS, &later));
    recent_free(recent);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_id_is_found_at_once_with_its_latest_variant),
        cmocka_unit_test(test_recent_ids_reach_back_for_a_minute_at_70000_a_second),
        cmocka_unit_test(test_in_little_memory_old_ids_are_known_to_be_forgotten),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
