/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/read_quorum.h"
#include "proto/wire/message.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static const uint8_t tree_key[HASH_KEY_SIZE] = {1};

/* Three owners and two fallbacks, an object that they may hold, and the steps of a read. */
struct fixture {
    struct read_quorum get;
    struct read_effects effects;
    struct preflist list;
    struct read_options options;
    bool down[PREFLIST_MAX];
    uint32_t costs[PREFLIST_MAX];
    struct buffer a, b; /* encoded: two concurrent values */
    struct hash128 digest_a, digest_b;
};

static void encode_value(struct buffer *buffer, struct hash128 *digest, uint64_t run,
                         const char *value)
{
    struct object object = {0};
    struct version version = {.dot = {.actor = {.run = run, .e = 1}, .counter = 1},
                              .value = bytes_of_string(value)};

    version.request_id.bytes[0] = (uint8_t)run;
    assert_true(object_put(&object, NULL, &version));
    object_encode(&object, buffer);
    *digest = object_digest(&object, tree_key, bytes_of_string("b"), bytes_of_string("k"));
    object_fini(&object);
}

static int setup(void **state)
{
    struct fixture *f = test_calloc(1, sizeof(*f));

    f->list = (struct preflist){.owner_count = 3, .count = 5, .member = {0, 1, 2, 3, 4}};
    f->options = (struct read_options){.n = 3, .r = 2, .pr = 1, .sloppy = true};
    f->costs[1] = 1;
    f->costs[2] = 2;
    encode_value(&f->a, &f->digest_a, 1, "a");
    encode_value(&f->b, &f->digest_b, 2, "b");
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    read_quorum_fini(&f->get);
    buffer_fini(&f->a);
    buffer_fini(&f->b);
    test_free(f);
    return 0;
}

static void step(struct fixture *f, const struct read_event *event)
{
    read_quorum_step(&f->get, event, &f->effects);
}

static void start(struct fixture *f)
{
    f->options.bucket = bytes_of_string("b");
    f->options.key = bytes_of_string("k");
    f->options.tree_key = tree_key;
    read_quorum_init(&f->get, &f->options, &f->list, f->down, f->costs);
    read_quorum_start(&f->get, 0, &f->effects);
}

static void reply(struct fixture *f, unsigned target, const struct buffer *object)
{
    step(f, &(struct read_event){.kind = READ_REPLY,
                                 .target = target,
                                 .caught_up = true,
                                 .absent = object == NULL,
                                 .object = object ? buffer_bytes(object) : bytes_of(NULL, 0)});
}

static void reply_digest(struct fixture *f, unsigned target, struct hash128 digest)
{
    step(f, &(struct read_event){.kind = READ_REPLY,
                                 .target = target,
                                 .caught_up = true,
                                 .is_digest = true,
                                 .digest = digest});
}

static void lose(struct fixture *f, unsigned target)
{
    step(f,
         &(struct read_event){.kind = READ_FAILED, .target = target, .outcome = MESSAGE_NOT_READY});
}

/* Otherwise a retried put would be acknowledged although no replica has it. */
static void test_a_request_was_done_only_where_an_object_shows_for_it(void **state)
{
    struct fixture *f = *state;
    struct read_event event = {
        .kind = READ_REPLY, .caught_up = true, .absent = true, .applied = true};

    f->options.want_full = f->options.ask_all = true;
    start(f);
    step(f, &event);
    assert_false(f->get.applied);
    event.target = 1;
    event.absent = false;
    event.object = bytes_of_string("no object");
    step(f, &event);
    assert_false(f->get.applied);
    event.target = 2;
    event.object = buffer_bytes(&f->a);
    step(f, &event);
    assert_true(f->get.applied);
}

static void test_asks_the_best_r_one_for_the_object_and_the_rest_for_digests(void **state)
{
    struct fixture *f = *state;

    start(f);
    assert_int_equal(f->effects.ask_count, 2);
    assert_int_equal(f->effects.asks[0].target, 0);
    assert_false(f->effects.asks[0].digest);
    assert_int_equal(f->effects.asks[1].target, 1);
    assert_true(f->effects.asks[1].digest);
}

static void test_counts_an_equal_digest(void **state)
{
    struct fixture *f = *state;

    start(f);
    reply_digest(f, 1, f->digest_a);
    assert_false(f->effects.answer);
    reply(f, 0, &f->a);
    assert_true(f->effects.answer);
    assert_int_equal(f->get.outcome, READ_OK);
    assert_int_equal(f->get.answers.owners, 2);
    assert_true(f->get.finished);
}

static void test_fetches_what_differs_before_it_counts(void **state)
{
    struct fixture *f = *state;

    start(f);
    reply(f, 0, &f->a);
    reply_digest(f, 1, f->digest_b);
    assert_false(f->effects.answer);
    assert_int_equal(f->effects.ask_count, 1);
    assert_int_equal(f->effects.asks[0].target, 1);
    assert_false(f->effects.asks[0].digest);
    reply(f, 1, &f->b);
    assert_true(f->effects.answer);
    assert_int_equal(f->get.merged.version_count, 2);
}

static void test_fetches_a_digest_when_the_object_never_comes(void **state)
{
    struct fixture *f = *state;

    start(f);
    reply_digest(f, 1, f->digest_a);
    lose(f, 0);
    assert_true(f->effects.ask_count >= 1);
    reply(f, 1, &f->a);
    assert_false(f->get.answered); /* one of two */
}

static void test_repairs_whoever_answered_with_less(void **state)
{
    struct fixture *f = *state;
    CLEANUP(buffer_fini) struct buffer merged = {0};
    unsigned behind[PREFLIST_MAX];

    f->options.r = 3;
    start(f);
    reply(f, 0, &f->a);
    reply(f, 1, NULL);
    reply(f, 2, &f->b);
    assert_true(f->get.finished);
    object_encode(&f->get.merged, &merged);
    assert_int_equal(read_quorum_behind(&f->get, buffer_bytes(&merged), behind), 3);
}

static void test_fetches_what_differs_after_the_answer_too(void **state)
{
    struct fixture *f = *state;
    CLEANUP(buffer_fini) struct buffer merged = {0};
    unsigned behind[PREFLIST_MAX];

    f->options.sampled = true;
    start(f);
    reply(f, 0, &f->a);
    reply_digest(f, 1, f->digest_a);
    assert_true(f->get.answered);
    reply_digest(f, 2, f->digest_b);
    assert_false(f->get.finished);
    assert_int_equal(f->effects.ask_count, 1);
    assert_int_equal(f->effects.asks[0].target, 2);
    assert_false(f->effects.asks[0].digest);
    reply(f, 2, &f->b);
    assert_true(f->get.finished);
    assert_int_equal(read_quorum_behind(&f->get, read_quorum_bytes(&f->get, &merged), behind), 3);
}

/* A tombstone that so many others wrote, from `first` on. */
static void encode_crowd(struct buffer *buffer, uint64_t first, unsigned count)
{
    struct object object = {0};

    for (unsigned i = 0; i < count; i++)
        version_vector_add(&object.clock, (struct dot){{.run = first + i, .e = 1}, 1});
    buffer_clear(buffer);
    object_encode(&object, buffer);
    object_fini(&object);
}

static void test_what_is_together_more_than_an_object_is_no_answer(void **state)
{
    struct fixture *f = *state;
    unsigned behind[PREFLIST_MAX];

    encode_crowd(&f->a, 1, VERSION_VECTOR_ENTRIES_MAX);
    encode_crowd(&f->b, 2, VERSION_VECTOR_ENTRIES_MAX);
    for (unsigned early = 0; early < 2; early++) { /* it turns out before the answer, or after */
        f->options.r = 2 - early;
        f->options.sampled = f->options.notfound_ok = true;
        start(f);
        reply(f, 0, &f->a);
        assert_int_equal(f->get.answered, early);
        reply_digest(f, 1, f->digest_b);
        reply(f, 1, &f->b);
        assert_true(f->get.finished);
        assert_false(f->get.has_merged);
        assert_int_equal(f->get.outcome, early ? READ_OK : READ_E_TOO_LARGE);
        assert_int_equal(read_quorum_behind(&f->get, bytes_of(NULL, 0), behind), 0);
    }
}

static void test_asks_a_fallback_for_each_owner_that_is_down(void **state)
{
    struct fixture *f = *state;

    f->down[0] = f->down[1] = true;
    start(f);
    assert_int_equal(f->effects.ask_count, 2);
    assert_int_equal(f->effects.asks[0].target, 2);
    assert_int_equal(f->effects.asks[1].target, 3);
    reply(f, 3, NULL);
    reply(f, 2, &f->a);
    assert_int_equal(f->get.outcome, READ_OK);
    assert_int_equal(f->get.answers.owners, 1);
    assert_int_equal(f->get.answers.fallbacks, 1);
}

static void test_nothing_found_needs_r_owners(void **state)
{
    struct fixture *f = *state;

    f->down[0] = f->down[1] = true;
    start(f);
    reply(f, 2, NULL);
    reply(f, 3, NULL);
    for (unsigned i = 4; !f->get.answered && i < 5; i++)
        reply(f, i, NULL);
    assert_true(f->get.answered);
    assert_int_equal(f->get.outcome, READ_E_INCOMPLETE);
}

static void test_notfound_ok_is_content_with_fallbacks(void **state)
{
    struct fixture *f = *state;

    f->down[0] = f->down[1] = true;
    f->options.notfound_ok = true;
    start(f);
    reply(f, 2, NULL);
    reply(f, 3, NULL);
    assert_int_equal(f->get.outcome, READ_OK);
    assert_false(read_quorum_shows(&f->get));
}

static void test_without_sloppy_no_fallback_is_asked(void **state)
{
    struct fixture *f = *state;

    f->down[0] = f->down[1] = true;
    f->options.sloppy = false;
    start(f);
    assert_int_equal(f->effects.ask_count, 1);
    reply(f, 2, &f->a);
    assert_true(f->get.answered);
    assert_int_equal(f->get.outcome, READ_E_UNAVAILABLE);
}

static void test_a_store_that_is_catching_up_does_not_count(void **state)
{
    struct fixture *f = *state;

    start(f);
    reply(f, 0, &f->a);
    step(f,
         &(struct read_event){.kind = READ_REPLY, .target = 1, .absent = true, .caught_up = false});
    assert_false(f->get.answered);
    assert_int_equal(f->effects.ask_count, 1);
    assert_int_equal(f->effects.asks[0].target, 2);
    reply(f, 2, &f->a);
    assert_int_equal(f->get.outcome, READ_OK);
    assert_int_equal(f->get.answers.owners, 2);
    assert_int_equal(f->get.answers.fallbacks, 1); /* it did answer, and was merged */
}

static void test_a_context_keeps_it_asking(void **state)
{
    struct fixture *f = *state;
    struct context context = {0};
    struct object b = {0};

    assert_true(object_decode(&b, buffer_bytes(&f->b)));
    context_of(&context, &b);
    f->options.context = &context;
    start(f);
    reply(f, 0, &f->a);
    reply(f, 1, &f->a);
    assert_false(f->get.answered);
    reply(f, 2, &f->b);
    assert_int_equal(f->get.outcome, READ_OK);
    context_fini(&context);
    object_fini(&b);
}

static void test_a_context_is_looked_for_beyond_n(void **state)
{
    struct fixture *f = *state;
    struct context context = {0};
    struct object b = {0};

    assert_true(object_decode(&b, buffer_bytes(&f->b)));
    context_of(&context, &b);
    f->options.context = &context;
    f->options.n = f->options.r = 1;
    start(f);
    reply(f, 0, &f->a);
    reply(f, 1, &f->a);
    assert_false(f->get.answered);
    reply(f, 2, &f->b);
    assert_int_equal(f->get.outcome, READ_OK);
    context_fini(&context);
    object_fini(&b);
}

static void test_a_context_that_nobody_covers_is_stale_or_purged(void **state)
{
    struct fixture *f = *state;
    struct context context = {0};
    struct object b = {0};

    assert_true(object_decode(&b, buffer_bytes(&f->b)));
    context_of(&context, &b);
    f->options.context = &context;
    start(f);
    for (unsigned i = 0; i < 3; i++)
        reply(f, i, &f->a);
    for (unsigned i = 3; i < f->get.count; i++)
        read_quorum_step(&f->get, &(struct read_event){.kind = READ_FAILED, .target = i},
                         &f->effects);
    assert_int_equal(f->get.outcome, READ_E_STALE);
    start(f); /* it was purged, if the fallbacks lack it, and after them the owners still do */
    for (unsigned i = 0; i < f->get.count + 3; i++) {
        assert_false(f->get.answered);
        step(f, &(struct read_event){.kind = READ_REPLY,
                                     .target = i % f->get.count,
                                     .caught_up = i != 3, /* a fallback may be a new member */
                                     .object = buffer_bytes(&f->a)});
    }
    assert_true(f->get.answered);
    assert_int_equal(f->get.outcome, READ_OK);
    context_fini(&context);
    object_fini(&b);
}

static void test_the_deadline_answers_with_what_is_missing(void **state)
{
    struct fixture *f = *state;

    start(f);
    reply(f, 0, &f->a);
    step(f, &(struct read_event){.kind = READ_DEADLINE});
    assert_true(f->effects.answer);
    assert_int_equal(f->get.outcome, READ_E_TIMEOUT);
    assert_int_equal(read_quorum_counted(&f->get), 1);
    assert_true(f->get.finished);
}

static void test_a_silent_owner_is_waited_for_until_half_time(void **state)
{
    struct fixture *f = *state;

    f->options.r = 3;
    start(f);
    reply(f, 0, &f->a);
    reply(f, 1, &f->a);
    step(f, &(struct read_event){.kind = READ_HALF});
    assert_int_equal(f->effects.ask_count, 1);
    assert_int_equal(f->effects.asks[0].target, 3);
    reply(f, 3, NULL);
    assert_int_equal(f->get.outcome, READ_OK);
}

static void test_a_hurried_read_fetches_objects_from_owners_only(void **state)
{
    struct fixture *f = *state;

    start(f);
    reply_digest(f, 1, f->digest_a);
    step(f, &(struct read_event){.kind = READ_ALL_OWNERS});
    assert_int_equal(f->effects.ask_count, 2);
    reply(f, 2, NULL);
    assert_int_equal(f->effects.ask_count, 0);
    reply(f, 1, &f->a);
    assert_true(f->effects.answer);
    assert_int_equal(f->get.answers.owners, 2);
}

static void test_an_object_that_hangs_is_fetched_elsewhere(void **state)
{
    struct fixture *f = *state;

    start(f);
    reply_digest(f, 1, f->digest_a);
    step(f, &(struct read_event){.kind = READ_DOWN, .target = 0});
    assert_int_equal(f->effects.ask_count, 2);
    assert_int_equal(f->effects.asks[0].target, 1);
    assert_false(f->effects.asks[0].digest);
    assert_int_equal(f->effects.asks[1].target, 2);
    reply(f, 1, &f->a);
    reply_digest(f, 2, f->digest_a);
    assert_int_equal(f->get.outcome, READ_OK);
    assert_true(f->get.finished); /* it does not wait for what hangs */
}

static void test_a_hedge_asks_for_the_object_while_it_is_owed(void **state)
{
    struct fixture *f = *state;

    start(f);
    step(f, &(struct read_event){.kind = READ_HEDGE});
    assert_int_equal(f->effects.ask_count, 1);
    assert_int_equal(f->effects.asks[0].target, 2);
    assert_false(f->effects.asks[0].digest);
}

static void test_slow_owners_may_answer_until_the_deadline(void **state)
{
    struct fixture *f = *state;

    f->list.count = 3; /* there are no fallbacks */
    start(f);
    reply(f, 0, &f->a);
    step(f, &(struct read_event){.kind = READ_HALF});
    assert_int_equal(f->effects.ask_count, 1);
    lose(f, 2);
    assert_false(f->get.answered);
    reply(f, 1, &f->a);
    assert_int_equal(f->get.outcome, READ_OK);
}

static void test_a_fallback_that_lost_its_store_does_not_count(void **state)
{
    struct fixture *f = *state;

    f->down[0] = f->down[1] = true;
    f->options.notfound_ok = true;
    start(f);
    reply(f, 2, NULL);
    step(f,
         &(struct read_event){.kind = READ_REPLY, .target = 3, .absent = true, .caught_up = false});
    assert_false(f->get.answered);
    assert_int_equal(f->effects.ask_count, 1);
    assert_int_equal(f->effects.asks[0].target, 4);
}

static void test_counts_the_owners_that_have_not_answered(void **state)
{
    struct fixture *f = *state;

    start(f);
    reply(f, 0, &f->a);
    reply(f, 1, &f->a);
    assert_int_equal(f->get.answers.owners, 2);
    assert_int_equal(f->get.answers.unknown, 1);
}

static void test_what_is_no_object_is_never_believed(void **state)
{
    struct fixture *f = *state;

    f->options.want_full = true;
    start(f);
    f->b.size--;
    reply(f, 0, &f->b);
    reply(f, 1, &f->b); /* the same, once more */
    assert_int_equal(f->get.targets[0].state, READ_REFUSED);
    assert_int_equal(f->get.targets[1].state, READ_REFUSED);
    assert_false(f->get.has_merged);
    reply(f, 2, &f->a);
    assert_int_equal(f->get.targets[2].state, READ_MERGED);
    assert_int_equal(f->get.merged.version_count, 1);
}

static void test_begins_anew_in_the_memory_of_the_last_one(void **state)
{
    struct fixture *f = *state;
    CLEANUP(buffer_fini) struct buffer encoded = {0};

    start(f);
    reply(f, 0, &f->a);
    reply_digest(f, 1, f->digest_b);
    reply(f, 1, &f->b);
    assert_int_equal(f->get.merged.version_count, 2);
    start(f);
    assert_false(f->get.answered || f->get.finished || f->get.has_merged);
    assert_true(object_empty(&f->get.merged));
    reply(f, 0, &f->b);
    reply(f, 1, &f->b);
    assert_true(f->get.finished);
    assert_int_equal(f->get.merged.version_count, 1);
    assert_true(bytes_equal(read_quorum_bytes(&f->get, &encoded), buffer_bytes(&f->b)));
}

static void lose_unreadable(struct fixture *f, unsigned target)
{
    step(f, &(struct read_event){
                .kind = READ_FAILED, .target = target, .outcome = MESSAGE_UNREADABLE});
}

static void test_repairs_a_damaged_record_from_a_majority_of_all_writes(void **state)
{
    struct fixture *f = *state;
    unsigned behind[PREFLIST_MAX];

    start(f);
    lose_unreadable(f, 0);
    reply(f, 1, &f->a);
    reply(f, 2, &f->a);
    assert_true(f->get.finished);
    assert_int_equal(read_quorum_behind(&f->get, buffer_bytes(&f->a), behind), 1);
    assert_int_equal(behind[0], 0);
}

static void test_leaves_a_damaged_record_where_too_few_others_answered(void **state)
{
    struct fixture *f = *state;
    unsigned behind[PREFLIST_MAX];

    f->options.r = 1;
    start(f);
    lose_unreadable(f, 0);
    reply(f, 1, &f->a);
    assert_true(f->get.finished);
    assert_int_equal(read_quorum_behind(&f->get, buffer_bytes(&f->a), behind), 0);
}

static void test_a_new_owner_that_still_copies_counts_but_proves_no_absence(void **state)
{
    struct fixture *f = *state;

    f->down[0] = f->down[1] = f->down[4] = true;
    f->options.writers = 4;
    for (unsigned found = 0; found < 2; found++) {
        start(f);
        reply(f, 2, found ? &f->a : NULL);
        step(f, &(struct read_event){.kind = READ_REPLY, .target = 3, .absent = true});
        assert_true(f->get.answered);
        assert_int_equal(f->get.outcome, found ? READ_OK : READ_E_INCOMPLETE);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_request_was_done_only_where_an_object_shows_for_it),
        TEST(test_asks_the_best_r_one_for_the_object_and_the_rest_for_digests),
        TEST(test_counts_an_equal_digest),
        TEST(test_fetches_what_differs_before_it_counts),
        TEST(test_fetches_a_digest_when_the_object_never_comes),
        TEST(test_repairs_whoever_answered_with_less),
        TEST(test_fetches_what_differs_after_the_answer_too),
        TEST(test_what_is_together_more_than_an_object_is_no_answer),
        TEST(test_asks_a_fallback_for_each_owner_that_is_down),
        TEST(test_nothing_found_needs_r_owners),
        TEST(test_notfound_ok_is_content_with_fallbacks),
        TEST(test_without_sloppy_no_fallback_is_asked),
        TEST(test_a_store_that_is_catching_up_does_not_count),
        TEST(test_a_context_keeps_it_asking),
        TEST(test_a_context_is_looked_for_beyond_n),
        TEST(test_a_context_that_nobody_covers_is_stale_or_purged),
        TEST(test_the_deadline_answers_with_what_is_missing),
        TEST(test_a_silent_owner_is_waited_for_until_half_time),
        TEST(test_a_hurried_read_fetches_objects_from_owners_only),
        TEST(test_an_object_that_hangs_is_fetched_elsewhere),
        TEST(test_a_hedge_asks_for_the_object_while_it_is_owed),
        TEST(test_slow_owners_may_answer_until_the_deadline),
        TEST(test_a_fallback_that_lost_its_store_does_not_count),
        TEST(test_counts_the_owners_that_have_not_answered),
        TEST(test_what_is_no_object_is_never_believed),
        TEST(test_begins_anew_in_the_memory_of_the_last_one),
        TEST(test_repairs_a_damaged_record_from_a_majority_of_all_writes),
        TEST(test_leaves_a_damaged_record_where_too_few_others_answered),
        TEST(test_a_new_owner_that_still_copies_counts_but_proves_no_absence),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
