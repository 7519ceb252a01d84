/* SPDX-License-Identifier: Apache-2.0
 *
 * The simulator's checker, against short histories that each break one promise: it must object, and
 * to the right one. Beside each is the same history with the promise kept, which it must accept. */
#include "tests/unit/support/checker_fixture.h"

static void test_1_an_acknowledged_value_that_is_nowhere(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0}, nothing = {0};

    (void)put(world, &object, NULL);
    checker_settled(&world->checker, KEY, &object);
    expect_kept(world);
    checker_settled(&world->checker, KEY, &nothing);
    expect_broken(world, 1);
}

static void test_1_a_copy_less_than_was_acknowledged_is_enough(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0}, nothing = {0};

    (void)put(world, &object, NULL);
    checker_lost(&world->checker, 0, true, 0);
    checker_lost(&world->checker, 1, true, 0);
    checker_settled(&world->checker, KEY, &nothing); /* both copies were destroyed */
    expect_kept(world);
}

static void test_1_one_copy_destroyed_of_two_is_no_excuse(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0}, nothing = {0};

    (void)put(world, &object, NULL);
    checker_lost(&world->checker, 0, true, 0);
    checker_settled(&world->checker, KEY, &nothing);
    expect_broken(world, 1);
}

static void delete_all(struct world *world, struct object *object)
{
    CLEANUP(context_fini) struct context context = {0};
    unsigned op;

    context_of(&context, object);
    op = begin(world, OP_DELETE, &context);
    object_delete(object, &context);
    end(world, op, 2);
    expect_kept(world);
}

static void test_2_a_deleted_value_that_is_back(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};
    unsigned first = put(world, &object, NULL);
    struct version back = {.dot = object.versions[0].dot};

    delete_all(world, &object);
    checker_settled(&world->checker, KEY, &object);
    expect_kept(world);
    back.value = value_bytes(world, op_at(world, first)->value);
    object.versions = mem_resize(object.versions, 1, sizeof(back));
    object.version_capacity = object.version_count = 1;
    object.versions[0] = back;
    checker_settled(&world->checker, KEY, &object);
    expect_broken(world, 2);
}

/* The value expires in a second. Then `clocks` machines are a minute ahead, and it is reclaimed. */
static void reclaim_early(struct world *world, uint8_t flags, unsigned clocks)
{
    CLEANUP(object_fini) struct object object = {0};

    (void)mint(world, &object, begin(world, OP_PUT, NULL), actor);
    object.versions[0].expires_ms = 1000;
    object.versions[0].flags = flags;
    checker_object(&world->checker, world->key, &object, "in a test");
    for (unsigned i = 0; i < LEDGER_NODES; i++)
        world->checker.ahead_ms[i] = i < clocks ? 60000 : 0;
    assert_true(object_reclaim(&object, 60000));
    checker_object(&world->checker, world->key++, &object, "in a test");
}

static void test_3_a_value_that_one_wrong_clock_drops(void **state)
{
    reclaim_early(*state, 0, 2);
    expect_kept(*state);
    reclaim_early(*state, 0, 1);
    expect_broken(*state, 3);
}

static void test_3_a_last_write_that_one_wrong_clock_empties(void **state)
{
    reclaim_early(*state, VERSION_LWW, 2);
    expect_kept(*state);
    reclaim_early(*state, VERSION_LWW, 1);
    expect_broken(*state, 3);
}

/* A put that was repeated, and done twice; returns its operation. */
static unsigned put_twice(struct world *world, struct object *first, struct object *second)
{
    unsigned op = begin(world, OP_PUT, NULL);

    (void)mint(world, first, op, actor);
    (void)mint(world, second, op, second_actor);
    checker_object(&world->checker, KEY, first, "in a test");
    checker_object(&world->checker, KEY, second, "in a test");
    write_to(world, op, 0x3);
    end(world, op, 2);
    expect_kept(world);
    return op;
}

static void test_2_a_deleted_value_that_is_back_by_its_second_attempt(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object first = {0}, second = {0};
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct store_record record = {
        .key = {.bucket = ledger_bucket(KEY), .key = ledger_key_bytes(KEY)}};

    (void)put_twice(world, &first, &second);
    object_encode(&first, &bytes);
    record.object = buffer_bytes(&bytes);
    checker_stored(&world->checker, 0, &record);
    delete_all(world, &first);
    object_join(&first, &second);
    world->checker.started_us[1] = world->now_us; /* it took the put, and does not remember it */
    checker_settled(&world->checker, KEY, &first);
    expect_kept(world);
    world->checker.started_us[1] = 0;
    checker_settled(&world->checker, KEY, &first);
    expect_broken(world, 2);
}

static void test_3_a_value_that_was_replaced_under_its_other_dot(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object first = {0}, second = {0};
    unsigned op = put_twice(world, &first, &second), get;

    checker_object(&world->checker, KEY, &first, "in a test");
    get = begin(world, OP_GET, NULL);
    show(world, get, op_at(world, op)->value);
    tell(world, get, &second);
    end(world, get, 2);
    delete_all(world, &second);
    first.version_count = 0; /* who had the second buries the first */
    checker_object(&world->checker, KEY, &first, "in a test");
    expect_kept(world);
}

static void test_3_a_value_of_which_no_attempt_was_replaced(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object first = {0}, second = {0};

    (void)put_twice(world, &first, &second);
    checker_object(&world->checker, KEY, &first, "in a test");
    first.version_count = 0;
    checker_object(&world->checker, KEY, &first, "in a test");
    expect_broken(world, 3);
}

static void test_1_a_delete_that_is_forgotten(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0}, nothing = {0};

    (void)put(world, &object, NULL);
    delete_all(world, &object);
    checker_settled(&world->checker, KEY, &nothing);
    expect_broken(world, 1);
}

static void test_3_a_value_that_nobody_replaced_is_gone(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};

    (void)put(world, &object, NULL);
    object.version_count = 0; /* its dot stays covered */
    checker_object(&world->checker, KEY, &object, "in a test");
    expect_broken(world, 3);
}

static void test_3_what_was_replaced_shows_beside_what_replaced_it(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0}, old = {0};
    CLEANUP(context_fini) struct context context = {0};
    unsigned first = put(world, &object, NULL), second, get;

    object_join(&old, &object);
    context_of(&context, &object);
    second = put(world, &object, &context);
    get = begin(world, OP_GET, NULL);
    show(world, get, op_at(world, second)->value);
    tell(world, get, &object);
    end(world, get, 2);
    expect_kept(world);
    get = begin(world, OP_GET, NULL);
    show(world, get, op_at(world, first)->value);
    show(world, get, op_at(world, second)->value);
    tell(world, get, &object);
    end(world, get, 2);
    expect_broken(world, 3);
}

static void test_4_a_dot_that_names_two_values(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0}, other = {0};
    unsigned op;

    (void)put(world, &object, NULL);
    op = begin(world, OP_PUT, NULL);
    (void)mint(world, &other, op, actor); /* as if it had never seen the first */
    checker_object(&world->checker, KEY, &other, "in a test");
    expect_broken(world, 4);
}

static void test_4_a_value_that_nobody_put(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};
    const struct version version = {.dot = {actor, 1}, .value = bytes_of_string("invented")};

    assert_true(object_put(&object, NULL, &version));
    checker_object(&world->checker, KEY, &object, "in a test");
    expect_broken(world, 4);
}

static void test_5_a_context_that_claims_the_unseen(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};
    unsigned first = put(world, &object, NULL), second, get;

    second = begin(world, OP_PUT, NULL);
    (void)mint(world, &object, second, second_actor);
    checker_object(&world->checker, KEY, &object, "in a test");
    get = begin(world, OP_GET, NULL);
    show(world, get, op_at(world, first)->value);
    show(world, get, op_at(world, second)->value);
    tell(world, get, &object);
    end(world, get, 2);
    expect_kept(world);
    get = begin(world, OP_GET, NULL);
    show(world, get, op_at(world, first)->value);
    tell(world, get, &object);
    end(world, get, 2);
    expect_broken(world, 5);
}

static void test_6_owners_that_stay_different(void **state)
{
    struct world *world = *state;
    const struct bytes same[] = {bytes_of_string("a"), bytes_of_string("a")};
    const struct bytes differ[] = {bytes_of_string("a"), bytes_of_string("b")};

    checker_replicas(&world->checker, KEY, same, 2);
    expect_kept(world);
    checker_replicas(&world->checker, KEY, differ, 2);
    expect_broken(world, 6);
}

static void test_7_more_acks_than_copies(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};
    unsigned op = begin(world, OP_PUT, NULL);

    (void)mint(world, &object, op, actor);
    write_to(world, op, 0x1);
    end(world, op, 2);
    expect_broken(world, 7);
}

static void test_7_more_acks_than_copies_of_a_repeated_put_that_expires(void **state)
{
    struct world *world = *state;
    const unsigned op = begin(world, OP_PUT, NULL);

    op_at(world, op)->attempts = 2;
    op_at(world, op)->expires = true;
    write_to(world, op, 0x1);
    end(world, op, 2);
    expect_broken(world, 7);
}

static void test_7_more_acks_than_copies_of_a_last_write(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};
    unsigned op;

    world->key = LWW_KEY;
    world->checker.ledger.key[LWW_KEY].stored_on = OWNERS;
    op = begin(world, OP_PUT, NULL);
    op_at(world, op)->lww = true;
    (void)mint(world, &object, op, actor);
    checker_object(&world->checker, LWW_KEY, &object, "in a test");
    write_to(world, op, 0x1);
    end(world, op, 2);
    expect_broken(world, 7);
}

static void test_1_damage_to_another_key_is_no_excuse(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0}, nothing = {0};

    (void)put(world, &object, NULL);
    checker_damaged(&world->checker, 0, 1U << KEY, true);
    checker_damaged(&world->checker, 1, 1U << LWW_KEY, true);
    checker_settled(&world->checker, KEY, &nothing);
    expect_broken(world, 1);
}

static void test_2_a_rescue_excuses_only_the_writes_that_the_guarantees_name(void **state)
{
    struct world *world = *state;
    struct ledger *ledger = &world->checker.ledger;
    const unsigned value = op_at(world, begin(world, OP_PUT, NULL))->value;
    struct op *write = op_at(world, begin(world, OP_PUT, NULL));

    write->needed = 1;
    write->receivers = ledger->values[value].rescued_by = 0x1;
    ledger->values[value].rescued_past_us = write->begin_us + 1;
    assert_false(ledger_escapes_by_rescue(ledger, value, write)); /* at the cut-off node */
    write->receivers = 0x2;
    assert_true(ledger_escapes_by_rescue(ledger, value, write));

    write->receivers = ledger->values[value].spared_by = 0x1;
    assert_false(ledger_escapes_by_rescue(ledger, value, write)); /* after the return */
    ledger->values[write->value].rescued_by = 0x1;
    assert_true(ledger_escapes_by_rescue(ledger, value, write));
}

static void test_7_fewer_acks_than_were_asked_for(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};
    unsigned op = begin(world, OP_PUT, NULL);

    (void)mint(world, &object, op, actor);
    write_to(world, op, 0x3);
    end(world, op, 1);
    expect_broken(world, 7);
}

static void test_7_durable_means_synced(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};
    unsigned op = begin(world, OP_PUT, NULL);

    (void)mint(world, &object, op, actor);
    write_to(world, op, 0x3);
    checker_synced(&world->checker, 0, 0, 1);
    op_at(world, op)->durable = 2;
    end(world, op, 2);
    expect_broken(world, 7);
}

static void test_7_what_was_said_not_to_have_happened(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};
    unsigned op = begin(world, OP_PUT, NULL);

    op_at(world, op)->state = OP_REFUSED;
    checker_settled(&world->checker, KEY, &object);
    expect_kept(world);
    write_to(world, op, 0x1);
    checker_settled(&world->checker, KEY, &object);
    expect_broken(world, 7);
}

static void test_8_a_read_that_overlaps_a_write_it_does_not_know(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0}, nothing = {0};
    unsigned get;

    (void)put(world, &object, NULL);
    get = begin(world, OP_GET, NULL);
    tell(world, get, &nothing);
    op_at(world, get)->notfound_ok = true;
    op_at(world, get)->needed = 1;
    end(world, get, 1); /* of three owners two took the write: one alone need not know it */
    expect_kept(world);
    get = begin(world, OP_GET, NULL);
    tell(world, get, &nothing);
    end(world, get, 2);
    expect_broken(world, 8);
}

/* A get with the context of a put that machine 0 applied twice, before it was wiped. */
static void miss_a_write(struct world *world, unsigned holder)
{
    CLEANUP(object_fini) struct object first = {0};
    CLEANUP(object_fini) struct object second = {0};
    CLEANUP(context_fini) struct context context = {0};
    const unsigned op = begin(world, OP_PUT, NULL);
    unsigned get;

    (void)mint(world, &first, op, (struct actor){.run = 1, .e = op + 1});
    (void)mint(world, &second, op, (struct actor){.run = 2, .e = op + 1});
    checker_object(&world->checker, KEY, &first, "in a test");
    checker_object(&world->checker, KEY, &second, "in a test");
    write_to(world, op, 1U | 1U << holder);
    checker_on_disk(&world->checker, KEY, holder, &second);
    checker_lost(&world->checker, 0, true, 0);
    context_of(&context, &second);
    get = begin(world, OP_GET, &context);
    op_at(world, get)->context.epoch = 5;
    end(world, get, 2);
}

static void test_8_a_horizon_is_no_excuse_while_an_owner_has_the_write(void **state)
{
    struct world *world = *state;

    world->checker.horizons[1] = 6;
    miss_a_write(world, 0);
    expect_kept(world);
    miss_a_write(world, 2);
    expect_broken(world, 8);
}

static void test_8_only_the_later_horizon_of_an_owner_is_an_excuse(void **state)
{
    struct world *world = *state;

    world->checker.horizons[1] = 5;
    world->checker.horizons[3] = 6;
    miss_a_write(world, 0);
    expect_broken(world, 8);
}

static void test_8_not_found_needs_owners(void **state)
{
    struct world *world = *state;
    unsigned get = begin(world, OP_GET, NULL);

    op_at(world, get)->fallbacks = 1;
    end(world, get, 1);
    expect_broken(world, 8);
}

static void test_1_overwrites_that_erase_each_other(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};
    unsigned slow;

    world->blind = true;
    slow = begin(world, OP_PUT, NULL);
    (void)mint(world, &object, slow, actor);
    (void)put(world, &object, NULL);
    write_to(world, slow, 0x3);
    end(world, slow, 2);
    object.version_count = 1;
    checker_settled(&world->checker, KEY, &object);
    expect_kept(world);
    object.version_count = 0;
    checker_settled(&world->checker, KEY, &object);
    expect_broken(world, 1);
}

static void test_3_a_delete_that_removes_a_value_after_its_timeout(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};
    unsigned op;

    world->blind = true;
    op = begin(world, OP_DELETE, NULL);
    op_at(world, op)->attempts = 2;
    end(world, op, 2);
    (void)put(world, &object, NULL);
    object.version_count = 0; /* the other attempt still has time */
    checker_object(&world->checker, KEY, &object, "in a test");
    expect_kept(world);
    world->now_us += TIMEOUT_US;
    (void)put(world, &object, NULL);
    object.version_count = 0;
    checker_object(&world->checker, KEY, &object, "in a test");
    expect_broken(world, 3);
}

static void test_10_a_put_that_is_begun_after_its_timeout(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object first = {0}, second = {0};
    unsigned op = begin(world, OP_PUT, NULL);

    world->now_us += TIMEOUT_US;
    (void)mint(world, &first, op, actor);
    checker_object(&world->checker, KEY, &first, "in a test");
    world->now_us++;
    checker_object(&world->checker, KEY, &first, "in a test"); /* a copy may be late */
    expect_kept(world);
    (void)mint(world, &second, op, second_actor);
    checker_object(&world->checker, KEY, &second, "in a test");
    expect_broken(world, 10);
}

/* Two lww puts in a row, then a read that shows the second, then one that shows `stale`. */
static void read_after_two_writes(struct world *world, unsigned stale)
{
    CLEANUP(object_fini) struct object object = {0};
    unsigned get;

    world->key = LWW_KEY;
    (void)put(world, &object, NULL);
    (void)put(world, &object, NULL);
    get = begin(world, OP_GET, NULL);
    show(world, get, 2);
    end(world, get, 2);
    expect_kept(world);
    get = begin(world, OP_GET, NULL);
    if (stale > 0)
        show(world, get, stale);
    end(world, get, 2);
}

static void test_12_the_earlier_write_wins(void **state)
{
    read_after_two_writes(*state, 1);
    expect_broken(*state, 12);
}

static void test_12_no_write_wins(void **state)
{
    read_after_two_writes(*state, 0);
    expect_broken(*state, 12);
}

static void test_13_a_clock_without_bound(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object object = {0};

    for (uint32_t e = 1; e <= CHECKER_CLOCK_MAX + 1; e++)
        version_vector_add(&object.clock, (struct dot){{0x77, e}, 1});
    checker_object(&world->checker, KEY, &object, "in a test");
    expect_broken(world, 13);
}

static void test_14_a_quiet_cluster_that_does_not_answer(void **state)
{
    struct world *world = *state;
    CLEANUP(object_fini) struct object nothing = {0};
    unsigned get = begin(world, OP_GET, NULL);

    op_at(world, get)->state = OP_REFUSED;
    checker_final_read(&world->checker, get, &nothing);
    expect_broken(world, 14);
}

static void test_14_a_frame_that_is_none(void **state)
{
    struct world *world = *state;

    checker_frame(&world->checker, bytes_of_string("garbage"), true);
    expect_broken(world, 14);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_1_an_acknowledged_value_that_is_nowhere),
        TEST(test_1_a_copy_less_than_was_acknowledged_is_enough),
        TEST(test_1_one_copy_destroyed_of_two_is_no_excuse),
        TEST(test_1_a_delete_that_is_forgotten),
        TEST(test_2_a_deleted_value_that_is_back),
        TEST(test_2_a_deleted_value_that_is_back_by_its_second_attempt),
        TEST(test_3_a_value_that_nobody_replaced_is_gone),
        TEST(test_3_a_value_that_was_replaced_under_its_other_dot),
        TEST(test_3_a_value_of_which_no_attempt_was_replaced),
        TEST(test_3_what_was_replaced_shows_beside_what_replaced_it),
        TEST(test_3_a_value_that_one_wrong_clock_drops),
        TEST(test_3_a_last_write_that_one_wrong_clock_empties),
        TEST(test_4_a_dot_that_names_two_values),
        TEST(test_4_a_value_that_nobody_put),
        TEST(test_5_a_context_that_claims_the_unseen),
        TEST(test_6_owners_that_stay_different),
        TEST(test_7_more_acks_than_copies),
        TEST(test_7_more_acks_than_copies_of_a_repeated_put_that_expires),
        TEST(test_7_more_acks_than_copies_of_a_last_write),
        TEST(test_1_damage_to_another_key_is_no_excuse),
        TEST(test_2_a_rescue_excuses_only_the_writes_that_the_guarantees_name),
        TEST(test_7_fewer_acks_than_were_asked_for),
        TEST(test_7_durable_means_synced),
        TEST(test_7_what_was_said_not_to_have_happened),
        TEST(test_8_a_read_that_overlaps_a_write_it_does_not_know),
        TEST(test_8_a_horizon_is_no_excuse_while_an_owner_has_the_write),
        TEST(test_8_only_the_later_horizon_of_an_owner_is_an_excuse),
        TEST(test_8_not_found_needs_owners),
        TEST(test_1_overwrites_that_erase_each_other),
        TEST(test_3_a_delete_that_removes_a_value_after_its_timeout),
        TEST(test_10_a_put_that_is_begun_after_its_timeout),
        TEST(test_12_the_earlier_write_wins),
        TEST(test_12_no_write_wins),
        TEST(test_13_a_clock_without_bound),
        TEST(test_14_a_quiet_cluster_that_does_not_answer),
        TEST(test_14_a_frame_that_is_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
