/* SPDX-License-Identifier: Apache-2.0 */
#include "node/overload/fair_queue.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

enum { WAITERS_MAX = 512, OLD_MS = 100 };

struct waiter {
    struct fair_place place;
    char name;
    uint32_t weight;
};

static struct fair_queue queue;
static struct waiter waiters[WAITERS_MAX];
static unsigned count;

/* A connection belongs to the token with its number of tens. The names L to N are light. */
static struct waiter *add(char name, uint64_t connection, uint64_t key)
{
    struct waiter *waiter = &waiters[count++];

    *waiter = (struct waiter){.name = name, .weight = 1, .place.old_ms = OLD_MS};
    waiter->place.light = name >= 'L' && name <= 'N';
    fair_queue_add(&queue, &waiter->place,
                   (const uint64_t[]){connection / 10 + 1, connection, key * 1000});
    return waiter;
}

/* Empties the queue, and returns the names in the order of their turns. */
static const char *order_at(uint64_t now_ms)
{
    static char order[WAITERS_MAX + 1];

    for (unsigned i = 0; i < count; i++) {
        struct waiter *next = CONTAINER_OF(fair_queue_next(&queue, now_ms), struct waiter, place);

        order[i] = next->name;
        fair_queue_remove(&queue, &next->place, next->weight);
    }
    order[count] = '\0';
    count = 0;
    fair_queue_fini(&queue);
    fair_queue_init(&queue);
    return order;
}

static void test_connections_take_turns(void **)
{
    for (unsigned i = 0; i < 3; i++)
        (void)add((char)('a' + i), 1, i);
    (void)add('X', 2, 7);
    assert_string_equal(order_at(0), "aXbc");
}

static void test_a_token_gains_nothing_by_more_connections(void **)
{
    for (unsigned i = 0; i < 3; i++)
        (void)add((char)('a' + i), 1 + i, i);
    (void)add('X', 10, 7);
    (void)add('Y', 10, 8);
    assert_string_equal(order_at(0), "aXbYc");
}

static void test_the_newest_go_first_only_after_a_refusal_and_while_the_oldest_is_old(void **)
{
    for (unsigned refused = 0; refused < 2; refused++) {
        for (uint64_t now_ms = 0; now_ms <= OLD_MS; now_ms += OLD_MS) {
            for (unsigned i = 0; i < 3; i++)
                (void)add((char)('a' + i), 1, i);
            if (refused)
                fair_queue_note_overrun(&waiters[0].place);
            assert_string_equal(order_at(now_ms), refused && now_ms == OLD_MS ? "cba" : "abc");
        }
    }
}

static void test_one_key_keeps_its_order_and_lets_others_pass(void **)
{
    for (unsigned refused = 0; refused < 2; refused++) {
        for (unsigned i = 0; i < 3; i++)
            (void)add((char)('a' + i), 1, 1);
        (void)add('X', 1, 2);
        if (refused)
            fair_queue_note_overrun(&waiters[0].place);
        assert_string_equal(order_at(OLD_MS), refused ? "Xabc" : "aXbc");
    }
}

static void test_a_heavy_request_costs_its_connection_turns(void **)
{
    add('A', 1, 10)->weight = 3;
    (void)add('B', 1, 11);
    for (unsigned i = 0; i < 4; i++)
        (void)add('x', 2, i);
    assert_string_equal(order_at(0), "AxxxBx");
}

static void test_a_hot_key_gets_one_share_however_many_ask_for_it(void **)
{
    for (unsigned i = 0; i < 8; i++)
        (void)add('H', 1 + i, 100);
    for (unsigned i = 0; i < 4; i++)
        (void)add('x', 9, i);
    assert_string_equal(order_at(0), "HxHxHxHxHHHH");
}

static bool is_wanted(void *names, struct fair_place *place)
{
    return strchr(names, CONTAINER_OF(place, struct waiter, place)->name) != NULL;
}

static void test_light_turns_go_by_token_and_cost_nobody_a_place(void **)
{
    char all[] = "aLMN";

    (void)add('a', 1, 1);
    (void)add('L', 2, 2);
    (void)add('M', 3, 3);
    (void)add('N', 10, 4);
    for (const char *name = "LNMNL"; *name; name++) {
        struct fair_place *place = fair_queue_next_light(&queue, 0, is_wanted, all);

        assert_int_equal(CONTAINER_OF(place, struct waiter, place)->name, *name);
    }
    assert_string_equal(order_at(0), "aNLM");
}

static void test_a_connection_that_cannot_use_a_turn_keeps_its_order(void **)
{
    char all[] = "aL", none[] = "";

    (void)add('a', 1, 1);
    (void)add('L', 1, 2);
    assert_null(fair_queue_next_light(&queue, 0, is_wanted, all));
    assert_null(fair_queue_next_if(&queue, 0, is_wanted, none));
    assert_string_equal(order_at(0), "aL");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_connections_take_turns),
        cmocka_unit_test(test_a_token_gains_nothing_by_more_connections),
        cmocka_unit_test(test_the_newest_go_first_only_after_a_refusal_and_while_the_oldest_is_old),
        cmocka_unit_test(test_one_key_keeps_its_order_and_lets_others_pass),
        cmocka_unit_test(test_a_heavy_request_costs_its_connection_turns),
        cmocka_unit_test(test_a_hot_key_gets_one_share_however_many_ask_for_it),
        cmocka_unit_test(test_light_turns_go_by_token_and_cost_nobody_a_place),
        cmocka_unit_test(test_a_connection_that_cannot_use_a_turn_keeps_its_order),
    };

    fair_queue_init(&queue);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
