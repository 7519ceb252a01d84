/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of counters, sets and maps, on copies of one object that join as replicas do. */
#include "proto/model/typed_edit.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

struct copy {
    struct object object;
    struct buffer bytes;
    struct edit_rules rules;
};

static struct copy copies[3], *const a = &copies[0], *const b = &copies[1], *const c = &copies[2];
static struct editor editor;
static struct context seen;

static int begin(void **)
{
    for (unsigned i = 0; i < ARRAY_SIZE(copies); i++) {
        copies[i].rules = (struct edit_rules){
            .actor = {.run = i + 1, .e = 1}, .seen = &seen, .increments = 1, .epoch = 1};
    }
    return 0;
}

static int end(void **)
{
    for (unsigned i = 0; i < ARRAY_SIZE(copies); i++) {
        object_fini(&copies[i].object);
        buffer_fini(&copies[i].bytes);
    }
    editor_fini(&editor);
    context_fini(&seen);
    return 0;
}

/* Gives the object bytes of its own. */
static void store(struct copy *copy)
{
    struct buffer bytes = {0};

    object_encode(&copy->object, &bytes);
    buffer_fini(&copy->bytes);
    copy->bytes = bytes;
    assert_true(object_decode(&copy->object, buffer_bytes(&bytes)));
}

static void pull(struct copy *to, const struct copy *from)
{
    object_join(&to->object, &from->object);
    store(to);
}

static void edit(struct copy *copy, struct item_change change)
{
    editor.changes.count = 0;
    item_changes_add(&editor.changes, change);
    assert_null(edit_change(&editor, &copy->object, data_type_of_kind(change.adds), &copy->rules));
    store(copy);
}

static void add(struct copy *copy, int64_t amount)
{
    edit(copy, (struct item_change){.adds = ITEM_COUNTER, .amount = amount});
}

static void add_element(struct copy *copy, const char *name)
{
    edit(copy, (struct item_change){.adds = ITEM_ELEMENT, .name = bytes_of_string(name)});
}

static void set_field(struct copy *copy, const char *value, uint64_t stamp)
{
    copy->rules.stamp = stamp;
    edit(copy, (struct item_change){.adds = ITEM_VALUE, .value = bytes_of_string(value)});
}

static void delete_seen(struct copy *copy)
{
    edit_delete(&editor, &copy->object, &copy->rules);
    store(copy);
}

static void delete_all(struct copy *copy)
{
    context_of(&seen, &copy->object);
    delete_seen(copy);
}

/* All zeroes: nothing shows. */
static struct item first_item(const struct copy *copy, uint64_t wall_ms)
{
    CLEANUP(items_fini) struct items items = {0};

    items_of(&items, &copy->object, wall_ms);
    items_sum_windows(&items);
    assert_int_equal(items.count > 0, object_types(&copy->object, wall_ms) != 0);
    return items.count > 0 ? items.at[0] : (struct item){0};
}

static int64_t value(const struct copy *copy)
{
    return first_item(copy, 0).count;
}

static struct tally_base base(const struct copy *copy)
{
    CLEANUP(counter_fini) struct counter counter = {0};

    for (unsigned i = 0; i < copy->object.version_count; i++)
        counter_join_encoded(&counter, item_payload(&copy->object.versions[i]));
    return counter.added.base;
}

static void enter(uint64_t epoch, uint64_t complete)
{
    for (unsigned i = 0; i < ARRAY_SIZE(copies); i++) {
        copies[i].rules.epoch = epoch;
        copies[i].rules.complete = complete;
    }
}

static void test_concurrent_increments_count_once_each(void **)
{
    add(a, 1);
    pull(b, a);
    add(a, 10);
    add(b, -100);
    pull(a, b);
    pull(b, a);
    assert_int_equal(value(b), -89);
    enter(5, 1);
    add(a, 1000);
    add(b, 10000);
    pull(a, b);
    assert_int_equal(base(a).total, -89);
    assert_int_equal(value(a), 10911);
}

static void test_a_delete_takes_exactly_what_it_saw(void **)
{
    add(a, 1);
    pull(b, a);
    context_of(&seen, &b->object);
    add(b, 10);
    add(a, 100);
    delete_seen(b);
    assert_int_equal(value(b), 10);
    pull(a, b);
    assert_int_equal(value(a), 110);
    delete_all(a);
    assert_int_equal(first_item(a, 0).kind, 0);
    add(a, 0);
    assert_int_equal(first_item(a, 0).kind, ITEM_COUNTER);
}

static void test_a_context_from_before_a_purge_takes_nothing(void **)
{
    add(a, 1);
    enter(5, 1);
    add(a, 10);
    context_of(&seen, &a->object);
    enter(9, 0);
    add(b, 100);
    delete_seen(b);
    assert_int_equal(value(b), 100);
}

static void test_owners_that_purged_and_that_did_not_get_one_base(void **)
{
    add(a, 1);
    delete_all(a);
    enter(5, 0);
    add(b, 10); /* it has purged the counter */
    pull(a, b);
    enter(9, 5);
    add(a, 100);
    add(b, 1000);
    assert_int_equal(base(a).total, base(b).total);
    pull(a, b);
    assert_int_equal(value(a), 1110);
}

static void test_a_counter_that_is_not_empty_keeps_its_base_after_a_pause(void **)
{
    add(a, 1);
    enter(5, 0);
    add(a, 10);
    enter(9, 5);
    add(a, 100);
    assert_int_equal(base(a).total, 11);
    assert_int_equal(value(a), 111);
}

static void test_a_later_delete_does_not_change_the_base(void **)
{
    add(a, 1);
    context_of(&seen, &a->object);
    enter(5, 0);
    add(a, 10);
    pull(b, a);
    enter(9, 5);
    delete_seen(a);
    add(b, 100);
    assert_int_equal(base(a).total, base(b).total);
    delete_all(b);
    pull(a, b);
    assert_int_equal(first_item(a, 0).kind, 0);
}

static void test_an_empty_counter_goes_only_by_a_purge_and_alone(void **)
{
    struct object_outlook outlook;

    add(a, 1);
    pull(b, a);
    delete_all(a);
    assert_false(object_expire(&a->object, UINT64_MAX));
    add(b, 10);
    pull(a, b);
    assert_int_equal(typed_strip(&a->object), 0);
    assert_int_equal(value(a), 10);

    delete_all(a);
    add_element(a, "x");
    assert_true(object_outlook(buffer_bytes(&a->bytes), &outlook));
    assert_in_range(typed_strip(&a->object), 1, outlook.surplus);
    assert_int_equal(a->object.version_count, 1);
}

static void test_windows_are_counters_of_their_own(void **)
{
    a->rules.window_ms = 1000;
    add(a, 1);
    a->rules.window_ms = 2000;
    add(a, 10);
    assert_int_equal(editor.changes.at[0].amount, 11);
    assert_int_equal(first_item(a, 999).count, 11);
    assert_int_equal(first_item(a, 999).expires_ms, 2000);
    assert_int_equal(first_item(a, 1000).count, 10);
    a->rules.wall_ms = 1000;
    add(a, 100);
    assert_int_equal(editor.changes.at[0].amount, 110);
}

static void test_a_concurrent_add_wins_and_the_latest_value(void **)
{
    add_element(a, "x");
    pull(b, a);
    context_of(&seen, &b->object);
    add_element(a, "x");
    add_element(c, "x");
    pull(b, a);
    pull(b, c);
    delete_seen(b);
    assert_int_equal(b->object.version_count, 2);
    assert_int_equal(typed_size(&b->object, DATA_SET, 0), 1);
    delete_all(b);
    pull(a, b);

    set_field(a, "old", 5);
    set_field(b, "new", 7);
    pull(a, b);
    assert_memory_equal(first_item(a, 0).value.data, "new", 3);
    set_field(b, "end", 1); /* its clock has gone back */
    pull(b, a);
    assert_memory_equal(first_item(b, 0).value.data, "end", 3);
}

static void add_attempt(struct copy *copy, uint8_t flags)
{
    copy->rules.id = (struct request_id){{1, 2, 3, 4, 5, 6, 7}};
    copy->rules.flags = VERSION_NAMED | flags;
    add_element(copy, "x");
}

static void test_removing_a_retry_removes_its_first_attempt(void **)
{
    add_attempt(a, 0);
    add_attempt(b, VERSION_RETRY);
    delete_all(b);
    pull(a, b);
    assert_int_equal(a->object.version_count, 0);
}

static void test_removing_a_retry_leaves_an_add_that_it_has_not_seen(void **)
{
    add_element(a, "x");
    add_attempt(a, 0);
    add_attempt(b, VERSION_RETRY);
    delete_all(b);
    pull(a, b);
    assert_int_equal(a->object.version_count, 1);
}

static void test_only_idle_twins_of_counters_leave_the_clock(void **)
{
    add_element(b, "x");
    pull(a, b);
    delete_all(a);
    for (; a->rules.actor.e <= 4; a->rules.actor.e++) {
        assert_false(typed_trim(&a->object, 2));
        add(a, 1);
        pull(c, a->rules.actor.e == 1 ? a : c);
    }
    assert_true(typed_trim(&a->object, 2));
    assert_int_equal(a->object.clock.count, 2);
    pull(a, b);
    pull(a, c);
    assert_int_equal(object_types(&a->object, 0), 1U << DATA_COUNTER);
    assert_int_equal(value(a), 4);
    assert_true(typed_strip(&a->object) > 0); /* the first version has returned */
    assert_int_equal(value(a), 4);
}

static void test_a_twin_is_needed_while_another_copy_has_its_expired_window(void **)
{
    a->rules.window_ms = 1000;
    add(a, 1);
    pull(b, a);
    assert_false(typed_trim_revives(&a->object, &b->object));
    assert_true(object_expire(&a->object, 1000));
    assert_true(typed_trim_revives(&a->object, &b->object));
}

static void test_sets_that_grew_apart_join(void **)
{
    static uint16_t names[2 * TYPED_ITEMS_MAX];

    for (unsigned side = 0; side < 2; side++) {
        editor.changes.count = 0;
        for (unsigned i = side; i < ARRAY_SIZE(names); i += 2) {
            names[i] = (uint16_t)i;
            item_changes_add(&editor.changes, (struct item_change){.adds = ITEM_ELEMENT,
                                                                   .name = bytes_of(&names[i], 2)});
        }
        assert_null(item_changes_settle(&editor.changes));
        assert_null(edit_change(&editor, &copies[side].object, DATA_SET, &copies[side].rules));
        store(&copies[side]);
    }
    pull(a, b);
    assert_int_equal(typed_size(&a->object, DATA_SET, 0), ARRAY_SIZE(names));
}

/* Whether `b` refuses a delete with a context from `a`. It stays as it was. */
static bool refuses_context_of_a(void)
{
    context_of(&seen, &a->object);
    b->rules.seen_is_gone = !context_covered(&seen, &b->object);
    edit_delete(&editor, &b->object, &b->rules);
    assert_true(object_decode(&b->object, buffer_bytes(&b->bytes)));
    return editor.unmatched;
}

static void fold_first_epoch(struct copy *copy)
{
    copy->rules.epoch = 5;
    copy->rules.complete = 1;
    add(copy, 100);
    assert_int_equal(base(copy).through, 1);
}

static void test_the_sums_show_lost_increments(void **)
{
    add(b, 30);
    fold_first_epoch(b);
    add(a, 15);
    assert_true(refuses_context_of_a()); /* the same number, with another total */
    add(a, 15);
    assert_true(refuses_context_of_a()); /* the same total, of more increments */
}

static void test_the_version_vector_shows_lost_increments(void **)
{
    add(a, 1);
    pull(b, a);
    add(a, 1);
    add(b, 30);
    add(b, 30);
    assert_false(refuses_context_of_a()); /* shares can be matched exactly */
    fold_first_epoch(b);
    assert_true(refuses_context_of_a());
}

static void test_an_old_context_is_not_mistaken_for_a_loss(void **)
{
    add(a, 1);
    pull(b, a);
    fold_first_epoch(b);
    assert_false(refuses_context_of_a());
    pull(a, b);
    object_clear(&b->object); /* a purge */
    b->rules.actor.run = 9;
    enter(9, 0);
    add(b, 3);
    assert_false(refuses_context_of_a());
}

static void test_a_counter_decodes_only_whole(void **)
{
    CLEANUP(counter_fini) struct counter counter = {0};
    CLEANUP(buffer_fini) struct buffer again = {0};
    struct bytes bytes;

    add(a, INT64_MIN);
    enter(300, 1);
    add(a, INT64_MAX);
    delete_all(a);
    bytes = item_payload(&a->object.versions[0]);
    assert_true(counter_decode(&counter, bytes));
    counter_encode(&counter, &again);
    assert_true(bytes_equal(bytes, buffer_bytes(&again)));
    while (bytes.size-- > 0)
        assert_false(counter_decode(&counter, bytes));
}

static void shed(struct copy *copy, uint64_t settled)
{
    typed_shed(&copy->object, settled, &seen);
    if (seen.typed)
        delete_seen(copy);
    store(copy);
}

static void test_a_removed_counter_is_shed_when_its_last_write_is_settled(void **)
{
    add(a, 5);
    shed(a, 9);
    assert_int_equal(value(a), 5);
    enter(2, 0);
    delete_all(a);
    shed(a, 1);
    assert_int_equal(typed_usage(&a->object, 0).removed, 1);
    assert_int_equal(typed_usage(&a->object, 0).items, 0);
    shed(a, 2);
    assert_int_equal(a->object.version_count, 0);
}

static void test_a_counter_that_two_deletes_emptied_is_joined_before_it_is_shed(void **)
{
    CLEANUP(context_fini) struct context other = {0};

    add(a, 5);
    add(b, 7);
    context_of(&seen, &a->object);
    context_of(&other, &b->object);
    pull(a, b);
    pull(b, a);
    b->rules.seen = &other;
    delete_seen(a);
    delete_seen(b);
    pull(a, b);
    enter(9, 0);
    shed(a, 1);
    shed(a, 1);
    assert_int_equal(a->object.version_count, 1);
    shed(a, 9);
    assert_int_equal(a->object.version_count, 0);
}

static void test_a_version_that_a_trim_has_revived_goes_with_its_shed_successor(void **)
{
    add(c, 5);
    pull(a, c);
    delete_all(a);
    assert_true(typed_trim(&a->object, 0));
    pull(c, a);
    assert_int_equal(c->object.version_count, 2);
    shed(a, 1);
    pull(a, c);
    assert_int_equal(a->object.version_count, 0);
}

static void test_a_lifetime_hides_the_whole_key_and_only_a_purge_drops_it(void **)
{
    struct object_outlook outlook;

    a->rules.sets_lifetime = b->rules.sets_lifetime = true;
    a->rules.lifetime_ms = b->rules.lifetime_ms = 100;
    add_element(a, "x");
    pull(b, a);
    b->rules.wall_ms = 50;
    add_element(b, "y");
    assert_int_equal(typed_size(&a->object, DATA_SET, 99), 1);
    assert_int_equal(first_item(a, 100).kind, 0);
    assert_true(object_outlook(buffer_bytes(&a->bytes), &outlook));
    assert_int_equal(outlook.end_ms, 100);
    assert_false(object_reclaim(&a->object, 120));
    pull(a, b);
    assert_int_equal(typed_size(&a->object, DATA_SET, 149), 2);
    assert_int_equal(typed_size(&a->object, DATA_SET, 150), 0);
    delete_all(a);
    assert_int_equal(a->object.version_count, 0);
}

/* The client saw 5 and 2 at one node, which was lost before it had passed the 2 on. */
static void test_a_delete_that_saw_a_lost_increment_takes_the_earlier_ones(void **)
{
    CLEANUP(counter_fini) struct counter lost = {0};
    CLEANUP(counter_fini) struct counter left = {0};

    counter_add(&lost, (struct share){.epoch = 1, .actor = 1, .count = 1, .total = 5});
    counter_join(&left, &lost);
    counter_add(&lost, (struct share){.epoch = 1, .actor = 1, .count = 1, .total = 2});
    counter_add(&left, (struct share){.epoch = 1, .actor = 2, .count = 1, .total = 30});
    assert_true(counter_reset(&left, &lost.added, 4));
    assert_int_equal(counter_value(&left).sum, 30);
}

static void test_a_reset_records_nothing_of_epochs_that_are_deleted_already(void **)
{
    CLEANUP(counter_fini) struct counter lost = {0};
    CLEANUP(counter_fini) struct counter left = {0};

    counter_add(&lost, (struct share){.epoch = 1, .actor = 1, .count = 1, .total = 5});
    counter_add(&left, (struct share){.epoch = 1, .actor = 2, .count = 1, .total = 30});
    assert_true(counter_fold(&left, 1));
    assert_true(counter_reset(&left, &left.added, 4));
    counter_add(&left, (struct share){.epoch = 5, .actor = 2, .count = 1, .total = 7});
    assert_false(counter_reset(&left, &lost.added, 5));
    assert_int_equal(left.resets[left.reset_count - 1].seen.count, 0);
    assert_int_equal(counter_value(&left).sum, 7);
    /* A fold ignores the resets of later epochs, so an earlier one must keep its shares. */
    assert_false(counter_reset(&left, &lost.added, 3));
    assert_int_equal(left.resets[0].seen.count, 1);
}

#define TEST(test) cmocka_unit_test_setup_teardown(test, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_concurrent_increments_count_once_each),
        TEST(test_a_delete_takes_exactly_what_it_saw),
        TEST(test_a_context_from_before_a_purge_takes_nothing),
        TEST(test_owners_that_purged_and_that_did_not_get_one_base),
        TEST(test_a_counter_that_is_not_empty_keeps_its_base_after_a_pause),
        TEST(test_a_later_delete_does_not_change_the_base),
        TEST(test_an_empty_counter_goes_only_by_a_purge_and_alone),
        TEST(test_windows_are_counters_of_their_own),
        TEST(test_a_concurrent_add_wins_and_the_latest_value),
        TEST(test_removing_a_retry_removes_its_first_attempt),
        TEST(test_removing_a_retry_leaves_an_add_that_it_has_not_seen),
        TEST(test_only_idle_twins_of_counters_leave_the_clock),
        TEST(test_a_twin_is_needed_while_another_copy_has_its_expired_window),
        TEST(test_sets_that_grew_apart_join),
        TEST(test_a_removed_counter_is_shed_when_its_last_write_is_settled),
        TEST(test_a_counter_that_two_deletes_emptied_is_joined_before_it_is_shed),
        TEST(test_a_version_that_a_trim_has_revived_goes_with_its_shed_successor),
        TEST(test_a_lifetime_hides_the_whole_key_and_only_a_purge_drops_it),
        TEST(test_the_sums_show_lost_increments),
        TEST(test_the_version_vector_shows_lost_increments),
        TEST(test_an_old_context_is_not_mistaken_for_a_loss),
        TEST(test_a_counter_decodes_only_whole),
        TEST(test_a_delete_that_saw_a_lost_increment_takes_the_earlier_ones),
        TEST(test_a_reset_records_nothing_of_epochs_that_are_deleted_already),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
