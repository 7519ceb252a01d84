/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of the window and of the order, and the vectors by which the other libraries are tested
 * against them. After a change of the rules, `TESTS_WRITE=1 tests/run --quick client_pacing` writes
 * the vectors anew. */
#include "proto/base/prng.h"
#include "proto/client/lib/pacing.h"
#include "tests/unit/proto/vector_file.h"

#include <stdlib.h>

enum { TIMEOUT = 64, WINDOWS = 3, ENDS = 128, QUEUES = 6, QUEUE_STEPS = 96 };

/* Returns the size of a window of 100 after an attempt that has had half of it in use. */
static unsigned size_after(enum pacing_end end, uint64_t took, uint64_t answered)
{
    struct pacing_window window = {.size = 100, .answered_us = answered};

    pacing_note_end(&window, (struct pacing_call){10, 10, 10 + TIMEOUT, 50}, end, 50, 10 + took);
    return window.size;
}

static void test_an_answer_is_slow_only_beside_the_time_of_a_lone_call(void **)
{
    struct pacing_window window = {.size = 2};
    struct pacing_call call = {.deadline_us = TIMEOUT, .load = 2};

    pacing_note_end(&window, call, PACING_ANSWERED, 2, 40);
    call.load = 3;
    pacing_note_end(&window, call, PACING_ANSWERED, 3, 48);
    for (unsigned i = 0; i < 32; i++) {
        assert_int_equal(window.size, 4);
        pacing_note_end(&window, call, PACING_ANSWERED, 4, 49);
    }
    assert_int_equal(window.size, 5);
}

static void test_a_refusal_or_timeout_cuts_from_what_is_under_way(void **)
{
    assert_int_equal(size_after(PACING_REFUSED, 1, 0), 48);
    assert_int_equal(size_after(PACING_TIMED_OUT, 1, 0), 48);
    assert_int_equal(size_after(PACING_ANSWERED, TIMEOUT, 0), 48);
}

static void test_a_timeout_does_not_count_if_a_later_call_was_in_time(void **)
{
    assert_int_equal(size_after(PACING_TIMED_OUT, TIMEOUT, 11), 100);
    assert_int_equal(size_after(PACING_TIMED_OUT, TIMEOUT, 10), 48);
    assert_int_equal(size_after(PACING_REFUSED, 1, 11), 48);
}

/* When the newest calls go first, the older ones lie behind them in a narrow link. */
static void test_a_timeout_counts_if_only_calls_ahead_of_it_were_in_time(void **)
{
    const struct pacing_call newest = {.made_us = 20, .sent_us = 20, .deadline_us = 20 + TIMEOUT};

    for (uint64_t sent_us = 19; sent_us <= 21; sent_us++) {
        const struct pacing_call older = {.sent_us = sent_us, .deadline_us = TIMEOUT};
        struct pacing_window window = {.size = 100};

        pacing_note_end(&window, newest, PACING_ANSWERED, 100, TIMEOUT - 1);
        assert_int_equal(pacing_note_end(&window, older, PACING_TIMED_OUT, 100, TIMEOUT),
                         sent_us >= newest.sent_us);
    }
}

static void test_the_newest_goes_first_when_the_queue_cannot_be_cleared_in_time(void **)
{
    const struct pacing_call oldest = {.deadline_us = TIMEOUT};

    assert_false(pacing_newest_first(oldest, 100, 0, 32));
    assert_true(pacing_newest_first(oldest, 100, 0, 33));
    assert_false(pacing_newest_first(oldest, 100, 100, 48));
    assert_true(pacing_newest_first(oldest, 101, 100, 48));
    assert_false(pacing_newest_first(oldest, 2, 100, 56));
    assert_true(pacing_newest_first(oldest, 2, 100, 57));
}

/* --- the vectors --- */

static const char legend[] =
    "# SPDX-License-Identifier: Apache-2.0\n"
    "# The window and the order of waiting calls (proto/client/LOAD.md), as libshoal has them.\n"
    "# tests/unit/proto/client/test_client_pacing.c writes this file. The times have no unit.\n"
    "#\n"
    "# window    A new connection begins.\n"
    "# idle      It is idle, and no call waits.\n"
    "# answered|refused|timed_out MADE SENT DEADLINE LOAD UNDER_WAY NOW SIZE\n"
    "#           An attempt ends, and the window then has this size. LOAD and UNDER_WAY count\n"
    "#           the calls under way when it was sent and now, both including itself.\n"
    "# queue     A new queue begins.\n"
    "# join CALL MADE DEADLINE\n"
    "#           The call with this number begins to wait.\n"
    "# next NOW CALL\n"
    "#           There is room for one call, and this one goes.\n";

static unsigned draw(struct prng *prng, unsigned bound)
{
    return (unsigned)prng_below(prng, bound);
}

/* The numbers are coarse, so that they often lie exactly on a limit. Once, the window opens
 * fully, as on an idle connection. */
static void write_window(FILE *out, struct prng *prng, unsigned loss_percent)
{
    static const char *const names[] = {"answered", "refused", "timed_out"};
    struct pacing_window window = {.size = PACING_CALLS_MAX};

    (void)fputs("window\n", out);
    for (unsigned step = 1, now = 4 * TIMEOUT; step <= ENDS; step++) {
        const bool is_lost = draw(prng, 100) < loss_percent;
        const enum pacing_end end = is_lost ? 1 + draw(prng, 2) : PACING_ANSWERED;
        const unsigned load = 1 + draw(prng, 16);
        const unsigned sent = now - 8 * draw(prng, load <= PACING_CALLS_MIN ? 3 : 9);
        const unsigned made = sent - 16 * (draw(prng, 4) == 0);
        const unsigned under_way = draw(prng, 4) ? window.size + draw(prng, 2) : load;
        const struct pacing_call call = {made, sent, made + (TIMEOUT << (draw(prng, 4) == 0)),
                                         load};

        pacing_note_end(&window, call, end, under_way, now);
        (void)fprintf(out, "%s %u %u %u %u %u %u %u\n", names[end], made, sent,
                      (unsigned)call.deadline_us, load, under_way, now, window.size);
        now += 8 * draw(prng, 2);
        if (step == ENDS / 4 * 3) {
            window.size = PACING_CALLS_MAX;
            (void)fputs("idle\n", out);
        }
    }
}

/* The queue begins with `depth` calls, and then slowly shrinks. */
static void write_queue(FILE *out, struct prng *prng, unsigned depth)
{
    struct {
        struct pacing_call call;
        unsigned number, served_before;
    } waiting[QUEUE_STEPS];
    unsigned first = 0, end = 0, served = 0, now = 0;

    (void)fputs("queue\n", out);
    for (unsigned step = 0; step < QUEUE_STEPS; step++) {
        if (step < depth || first == end || draw(prng, 5) < 2) {
            waiting[end].call = (struct pacing_call){.made_us = now, .deadline_us = now + TIMEOUT};
            waiting[end].number = step;
            waiting[end++].served_before = served;
            (void)fprintf(out, "join %u %u %u\n", step, now, now + TIMEOUT);
        } else {
            bool newest;

            now += 4 * draw(prng, 3);
            newest = pacing_newest_first(waiting[first].call, end - first,
                                         served++ - waiting[first].served_before, now);
            (void)fprintf(out, "next %u %u\n", now, waiting[newest ? --end : first++].number);
        }
    }
}

static void test_the_vectors_follow_the_rules(void **)
{
    struct prng prng = {.state = 1}; /* this seed reaches each limit of the rules */
    char *wanted = NULL, *found = NULL;
    size_t size = 0, capacity = 0;
    FILE *file = open_memstream(&wanted, &size);

    (void)fputs(legend, file);
    for (unsigned i = 0; i < WINDOWS; i++)
        write_window(file, &prng, 5 + 15 * i);
    for (unsigned i = 0; i < QUEUES; i++)
        write_queue(file, &prng, 10 + 2 * i);
    assert_int_equal(fclose(file), 0);
    if (getenv("TESTS_WRITE")) {
        assert_non_null(file = fopen(VECTORS "/pacing.txt", "w"));
        assert_int_equal(fwrite(wanted, 1, size, file), size);
        assert_int_equal(fclose(file), 0);
    }
    assert_non_null(file = fopen(VECTORS "/pacing.txt", "r"));
    assert_int_equal(getdelim(&found, &capacity, '\0', file), size);
    assert_int_equal(fclose(file), 0);
    assert_true(strcmp(found, wanted) == 0);
    free(found);
    free(wanted);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_answer_is_slow_only_beside_the_time_of_a_lone_call),
        cmocka_unit_test(test_a_refusal_or_timeout_cuts_from_what_is_under_way),
        cmocka_unit_test(test_a_timeout_does_not_count_if_a_later_call_was_in_time),
        cmocka_unit_test(test_a_timeout_counts_if_only_calls_ahead_of_it_were_in_time),
        cmocka_unit_test(test_the_newest_goes_first_when_the_queue_cannot_be_cleared_in_time),
        cmocka_unit_test(test_the_vectors_follow_the_rules),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
