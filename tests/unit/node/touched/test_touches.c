/* SPDX-License-Identifier: Apache-2.0
 *
 * A loop's list of the registers that transactions have touched. */
#include "node/replica/touches/touches.h"
#include "proto/model/transaction_state.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

enum { NOW_MS = 1000, LOST = -1 };
enum content { PLAIN, DECISION, PUT_INTENT, CHECK_INTENT, SNAPSHOT_INTENT };

static void store(struct touches *touches, unsigned number, enum content content)
{
    static const enum register_action actions[] = {[PUT_INTENT] = REGISTER_PUT,
                                                   [CHECK_INTENT] = REGISTER_CHECK,
                                                   [SNAPSHOT_INTENT] = REGISTER_GET};
    CLEANUP(buffer_fini) struct buffer part = {0};
    CLEANUP(buffer_fini) struct buffer state = {0};
    CLEANUP(buffer_fini) struct buffer record = {0};
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    const struct bytes name =
        register_name(bytes_of_string("bank"), bytes_of(&number, sizeof(number)), room);
    struct register_view view = {.version = 1};

    if (content == DECISION) {
        decision_append(&part, &(struct decision){0});
        view.decisions = buffer_bytes(&part);
    } else if (content != PLAIN) {
        intent_encode(&(struct intent){.action = actions[content], .home = name}, &part);
        view.intent = buffer_bytes(&part);
    }
    register_view_encode(&view, &state);
    register_encode(&(struct register_record){.step = 1, .state = buffer_bytes(&state)}, &record);
    touches_note(touches, &(struct store_record){.key.key = name, .object = buffer_bytes(&record)});
}

/* Returns how many entries follow the place, or LOST. */
static int read_all(struct touches *touches, uint64_t *place)
{
    CLEANUP(buffer_fini) struct buffer guests = {0};
    struct bytes name;
    uint64_t version;
    int count = 0;

    do {
        if (!touches_read(touches, NOW_MS, bytes_of(NULL, 0), SIZE_MAX, place, &guests))
            return LOST;
    } while (*place < touches_end(touches));
    for (struct reader reader = {.rest = buffer_bytes(&guests)};
         guest_next(&reader, &name, &version);)
        count++;
    return count;
}

static void test_decisions_and_the_intents_of_commits_are_touches(void **state)
{
    CLEANUP(touches_fini) struct touches touches = {0};
    uint64_t place = touches_begin(&touches, NOW_MS);

    (void)state;
    for (enum content content = PLAIN; content <= SNAPSHOT_INTENT; content++) {
        store(&touches, 1, content);
        assert_int_equal(read_all(&touches, &place),
                         content != PLAIN && content != SNAPSHOT_INTENT);
    }
}

static void test_a_watch_begins_with_the_unfinished_registers(void **state)
{
    CLEANUP(touches_fini) struct touches touches = {0};
    uint64_t place;

    (void)state;
    store(&touches, 1, PUT_INTENT);
    store(&touches, 2, DECISION);
    store(&touches, 3, PUT_INTENT);
    store(&touches, 3, PLAIN);
    assert_int_equal(touches.list.size, 0);
    for (unsigned i = 0; i < 3; i++) {
        place = touches_begin(&touches, NOW_MS);
        assert_int_equal(read_all(&touches, &place), 2);
    }
    assert_int_equal(touches_end(&touches), 2); /* new watches cannot flood the list */
}

static void test_a_watch_that_falls_behind_is_lost(void **state)
{
    CLEANUP(touches_fini) struct touches touches = {0};
    uint64_t slow = touches_begin(&touches, NOW_MS), quick = slow, late;

    (void)state;
    store(&touches, 1, PUT_INTENT);
    assert_int_equal(read_all(&touches, &quick), 1);
    while (touches.first == 0) {
        store(&touches, 2, PUT_INTENT);
        assert_int_equal(read_all(&touches, &quick), 1);
        assert_true(touches.list_bytes <= TOUCHES_BYTES_MAX);
    }
    assert_int_equal(read_all(&touches, &slow), LOST);
    store(&touches, 2, PLAIN);
    late = touches_begin(&touches, NOW_MS);
    assert_int_equal(read_all(&touches, &late), 1);
}

static void test_a_watch_that_has_paused_too_long_is_lost(void **state)
{
    CLEANUP(touches_fini) struct touches touches = {0};
    uint64_t place = touches_begin(&touches, NOW_MS);

    (void)state;
    touches_tick(&touches, NOW_MS + TOUCHES_KEPT_MS - 1);
    assert_int_equal(read_all(&touches, &place), 0);
    touches_tick(&touches, NOW_MS + TOUCHES_KEPT_MS);
    store(&touches, 1, PUT_INTENT);
    store(&touches, 1, PLAIN);
    assert_int_equal(read_all(&touches, &place), LOST);
    (void)touches_begin(&touches, NOW_MS);
    assert_int_equal(read_all(&touches, &place), LOST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_decisions_and_the_intents_of_commits_are_touches),
        cmocka_unit_test(test_a_watch_begins_with_the_unfinished_registers),
        cmocka_unit_test(test_a_watch_that_falls_behind_is_lost),
        cmocka_unit_test(test_a_watch_that_has_paused_too_long_is_lost),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
