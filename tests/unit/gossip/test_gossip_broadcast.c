/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/broadcast.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { ITEMS = 8 };

struct fixture {
    struct broadcast broadcast;
    struct broadcast_item items[ITEMS];
    unsigned room;
    unsigned taken[ITEMS], taken_count;
};

static bool add(void *context, struct broadcast_item *item)
{
    struct fixture *f = context;

    if (f->taken_count == f->room)
        return false;
    f->taken[f->taken_count++] = (unsigned)(item - f->items);
    return true;
}

/* One datagram with that much room; the items on it. */
static void fill(struct fixture *f, unsigned limit, unsigned room)
{
    f->room = room;
    f->taken_count = 0;
    broadcast_fill(&f->broadcast, limit, add, f);
}

static void test_limit_grows_with_the_logarithm(void **)
{
    assert_int_equal(broadcast_limit(1), 5);
    assert_int_equal(broadcast_limit(9), 5);
    assert_int_equal(broadcast_limit(10), 10);
    assert_int_equal(broadcast_limit(100), 15);
    assert_int_equal(broadcast_limit(1024), 20);
}

static void test_item_leaves_after_its_limit(void **)
{
    struct fixture f = {0};

    broadcast_put(&f.broadcast, &f.items[0]);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(f.broadcast.count, 1);
        fill(&f, 3, ITEMS);
        assert_int_equal(f.taken_count, 1);
    }
    assert_int_equal(f.broadcast.count, 0);
    fill(&f, 3, ITEMS);
    assert_int_equal(f.taken_count, 0);
}

static void test_least_sent_rides_first_and_nothing_twice(void **)
{
    struct fixture f = {0};

    broadcast_put(&f.broadcast, &f.items[0]);
    broadcast_put(&f.broadcast, &f.items[1]);
    fill(&f, 9, ITEMS);
    assert_int_equal(f.taken_count, 2);
    broadcast_put(&f.broadcast, &f.items[2]);
    fill(&f, 9, 1);
    assert_int_equal(f.taken[0], 2);
    fill(&f, 9, ITEMS);
    assert_int_equal(f.taken_count, 3);
}

static void test_newer_rumour_starts_anew(void **)
{
    struct fixture f = {0};

    broadcast_put(&f.broadcast, &f.items[0]);
    fill(&f, 2, ITEMS);
    broadcast_put(&f.broadcast, &f.items[0]);
    assert_int_equal(f.broadcast.count, 1);
    fill(&f, 2, ITEMS);
    assert_int_equal(f.broadcast.count, 1);
}

static void test_urgent_goes_before_what_was_sent_less(void **)
{
    struct fixture f = {0};

    f.broadcast.urgent = &f.items[5];
    broadcast_put(&f.broadcast, &f.items[5]);
    fill(&f, 9, ITEMS);
    for (unsigned i = 0; i < 4; i++)
        broadcast_put(&f.broadcast, &f.items[i]);
    fill(&f, 9, 2);
    assert_int_equal(f.taken[0], 5);
    assert_int_equal(f.taken[1], 3); /* then the newest */
}

static void test_removed_item_is_never_offered(void **)
{
    struct fixture f = {0};

    for (unsigned i = 0; i < 3; i++)
        broadcast_put(&f.broadcast, &f.items[i]);
    broadcast_remove(&f.broadcast, &f.items[1]);
    broadcast_remove(&f.broadcast, &f.items[1]);
    fill(&f, 9, ITEMS);
    assert_int_equal(f.taken_count, 2);
    assert_int_equal(f.taken[0], 2);
    assert_int_equal(f.taken[1], 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_limit_grows_with_the_logarithm),
        cmocka_unit_test(test_item_leaves_after_its_limit),
        cmocka_unit_test(test_least_sent_rides_first_and_nothing_twice),
        cmocka_unit_test(test_newer_rumour_starts_anew),
        cmocka_unit_test(test_urgent_goes_before_what_was_sent_less),
        cmocka_unit_test(test_removed_item_is_never_offered),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
