/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/loop/event_queue.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { ROUNDS = 100, MIXED = 50 };

static void push(struct event_queue *queue, uint64_t number)
{
    uint8_t bytes[MIXED];
    struct event event = {.kind = EVENT_DISK_READ, .from = number};

    memset(bytes, (int)number, sizeof(bytes));
    event.bytes = bytes_of(bytes, number % MIXED); /* some have none */
    event_queue_push(queue, &event);
}

static void pop(struct event_queue *queue, uint64_t number)
{
    uint8_t bytes[MIXED];
    struct event event;

    memset(bytes, (int)number, sizeof(bytes));
    assert_true(event_queue_pop(queue, &event));
    assert_int_equal(event.kind, EVENT_DISK_READ);
    assert_int_equal(event.from, number);
    assert_true(bytes_equal(event.bytes, bytes_of(bytes, number % MIXED)));
}

static void test_events_keep_their_order_and_their_bytes(void **)
{
    struct event_queue queue = {0};
    struct event event;
    uint64_t pushed = 0, popped = 0;

    for (unsigned round = 1; round < ROUNDS; round++) {
        for (unsigned i = 0; i < round; i++)
            push(&queue, pushed++);
        for (unsigned i = 0; i < round - round % 3; i++) /* now and then to the end */
            pop(&queue, popped++);
        if (round % 7 == 0) {
            while (popped < pushed)
                pop(&queue, popped++);
        }
    }
    while (popped < pushed)
        pop(&queue, popped++);
    assert_false(event_queue_pop(&queue, &event));
    event_queue_fini(&queue);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_events_keep_their_order_and_their_bytes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
