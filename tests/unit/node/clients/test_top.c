/* SPDX-License-Identifier: Apache-2.0 */
#include "node/clients/top.h"
#include "proto/msgpack/json.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* True: it was sampled. */
static bool answer(struct top *top, uint64_t now_ms, uint32_t key, uint16_t port, uint64_t took_us)
{
    if (!top_wants(top, now_ms, took_us))
        return false;
    top_add(top, &(struct top_request){.now_ms = now_ms,
                                       .took_us = took_us,
                                       .bucket = bytes_of_string("b"),
                                       .key = bytes_of(&key, sizeof(key)),
                                       .client.address = address_ipv4(0x7f000001, port)});
    return true;
}

static json_t *ask(const struct top *top, uint64_t now_ms)
{
    CLEANUP(buffer_fini) struct buffer samples = {0}, packed = {0};

    top_samples(top, now_ms, &samples);
    top_pack(buffer_bytes(&samples), (struct top_viewer){.names = true}, &packed);
    return packed_json(buffer_bytes(&packed));
}

static json_int_t cell(const json_t *result, const char *ranking, size_t row, const char *name)
{
    return json_integer_value(
        json_object_get(json_array_get(json_object_get(result, ranking), row), name));
}

static void test_few_samples_find_a_periodic_key_and_a_rare_slow_client(void **)
{
    CLEANUP(top_fini) struct top top = {0};
    json_auto_t *result = NULL;
    unsigned samples = 0;

    for (uint32_t i = 0; i < 1000000; i++) {
        samples += answer(&top, i / 100, i % 4 == 0 ? 0 : i, 1, 100);
        if (i % 400000 == 7777)
            answer(&top, i / 100, 0, 2, 50000);
    }
    result = ask(&top, 9999);
    assert_in_range(samples, 1000, 2500);
    assert_in_range(json_integer_value(json_object_get(result, "requests")), 980000, 1000003);
    assert_in_range(cell(result, "keys", 0, "gets"), 200000, 300000);
    assert_in_range(cell(result, "keys", 1, "gets"), 0, 1);
    assert_int_equal(cell(result, "clients", 0, "gets"), 3);
    assert_int_equal(cell(result, "clients", 0, "mean_us"), 50000);
    assert_int_equal(cell(result, "clients", 1, "mean_us"), 100);
}

static void test_a_light_load_is_exact_and_a_past_burst_is_forgotten(void **)
{
    CLEANUP(top_fini) struct top top = {0};
    json_auto_t *result = NULL, *later = NULL;
    uint64_t now_ms = 20000;

    for (unsigned i = 0; i < 50000; i++)
        answer(&top, 8000, 99, 1, 100);
    for (uint32_t key = 1; key <= 30; key++)
        for (unsigned i = 0; i < key * 7 % 31; i++, now_ms += 20)
            answer(&top, now_ms, key, 1, 100);
    result = ask(&top, now_ms);
    for (unsigned row = 0; row <= TOP_ROWS_MAX; row++)
        assert_int_equal(cell(result, "keys", row, "gets"), row < TOP_ROWS_MAX ? 30 - row : 0);
    later = ask(&top, now_ms + TOP_WINDOW_MS);
    assert_int_equal(cell(later, "keys", 0, "gets"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_few_samples_find_a_periodic_key_and_a_rare_slow_client),
        cmocka_unit_test(test_a_light_load_is_exact_and_a_past_burst_is_forgotten),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
