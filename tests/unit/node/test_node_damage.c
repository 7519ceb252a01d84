/* SPDX-License-Identifier: Apache-2.0
 *
 * Whole nodes whose disk gives back something else than was written, or refuses to read. */
#include "tests/unit/support/node_fixture.h"

static void test_a_damaged_record_is_repaired_by_a_read(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    form_without_exchange(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    request = node_rig_put(&f->rig, 0, key, text("precious"), NULL);
    assert_string_equal(code(f, request), "");
    node_rig_run(&f->rig, 500);
    damage(f, 0, "precious");
    request = node_rig_put(&f->rig, 0, key, text("more"), NULL); /* another owner coordinates */
    assert_string_equal(code(f, request), "");
    assert_int_equal(f->rig.frames[MESSAGE_FORWARD], 1);
    request = node_rig_get(&f->rig, 0, key, NULL);
    assert_int_equal(node_rig_values(&f->rig, request), 2);
    node_rig_run(&f->rig, 100);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    request = node_rig_get(&f->rig, 1, key, &f->options);
    assert_string_equal(code(f, request), "");
    assert_int_equal(node_rig_number(&f->rig, request, "answers", "owners"), 3);
    request = node_rig_put(&f->rig, 0, key, text("again"), NULL);
    assert_string_equal(code(f, request), "");
    assert_int_equal(f->rig.frames[MESSAGE_FORWARD], 1);
}

static void test_a_damaged_record_is_fetched_when_it_keeps_writes_out(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    form_without_exchange(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    request = node_rig_put(&f->rig, 0, key, text("precious"), NULL);
    assert_string_equal(code(f, request), "");
    node_rig_run(&f->rig, 500);
    damage(f, 2, "precious");
    request = node_rig_put(&f->rig, 0, key, text("more"), NULL);
    assert_string_equal(code(f, request), "");
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 1); /* for the owner */
    node_rig_run(&f->rig, 3000);
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 0);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    request = node_rig_get(&f->rig, 1, key, &f->options);
    assert_string_equal(code(f, request), "");
    assert_int_equal(node_rig_number(&f->rig, request, "answers", "owners"), 3);
}

/* It is there, so it takes no more of it. */
static void test_a_damaged_record_is_repaired_without_room_for_new_keys(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    form_without_exchange(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    request = node_rig_put(&f->rig, 0, key, text("precious"), NULL);
    assert_string_equal(code(f, request), "");
    node_rig_run(&f->rig, 500);
    node_rig_kill(&f->rig, 0);
    damage(f, 0, "precious");
    f->rig.machines[0].memory_max = 1;
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 5000);
    request = node_rig_get(&f->rig, 0, key, NULL);
    assert_int_equal(node_rig_values(&f->rig, request), 1);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL); /* a node that has just returned is asked last */
    (void)node_rig_get(&f->rig, 0, key, &f->options);
    node_rig_run(&f->rig, 100);
    request = node_rig_status(&f->rig, 0);
    assert_int_equal(node_rig_number(&f->rig, request, "unreadable_keys", NULL), 0);
}

/* The last machine keeps the value for the third owner, which is down, and cannot read it. */
static void damage_kept(struct fixture *f, char ret_key[static NODE_RIG_KEY_SIZE])
{
    static const unsigned owners[] = {0, 1, 2};
    uint32_t request;

    form_without_exchange(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, ret_key);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    request = node_rig_put(&f->rig, 0, ret_key, text("precious"), NULL);
    assert_string_equal(code(f, request), "");
    node_rig_run(&f->rig, 500);
    damage(f, 3, "precious");
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 1);
}

static void test_a_damaged_copy_is_renewed_and_delivered(void **state)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    damage_kept(f, key);
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 5000);
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 0);
    request = node_rig_status(&f->rig, 3);
    assert_int_equal(node_rig_number(&f->rig, request, "unreadable_keys", NULL), 0);
    node_rig_kill(&f->rig, 0);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ONE);
    request = node_rig_get(&f->rig, 2, key, &f->options);
    assert_int_equal(node_rig_values(&f->rig, request), 1);
}

static void test_a_damaged_copy_keeps_no_later_write_out(void **state)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    damage_kept(f, key);
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    for (unsigned i = 0; i < 2; i++) { /* the first finds out */
        request = node_rig_put(&f->rig, 0, key, text("more"), &f->options);
        node_rig_run(&f->rig, 100);
        assert_string_equal(code(f, request), "");
        assert_int_equal(node_rig_number(&f->rig, request, "acks", "fallbacks"), 1);
    }
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 5000);
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 0);
}

static void test_a_damaged_copy_that_nobody_else_has_ends(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    form_without_exchange(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    for (unsigned i = 0; i < 3; i++)
        node_rig_kill(&f->rig, i);
    node_rig_run(&f->rig, 100);
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ONE);
    set_quorum(f, RPC_OPTION_PW, 0);
    request = node_rig_put(&f->rig, 3, key, text("precious"), &f->options);
    assert_string_equal(code(f, request), "");
    node_rig_run(&f->rig, 500);
    damage(f, 3, "precious");
    request = node_rig_put(&f->rig, 3, key, text("more"), &f->options);
    assert_string_equal(code(f, request), "");
    node_rig_run(&f->rig, 500);
    damage(f, 3, "more");
    for (unsigned i = 0; i < 3; i++)
        node_rig_start(&f->rig, i);
    node_rig_run(&f->rig, 10000);
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 0);
    assert_string_equal(code(f, node_rig_get(&f->rig, 3, key, NULL)), "incomplete");
    assert_string_equal(code(f, node_rig_delete(&f->rig, 3, key, NULL)), "");
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 3, key, NULL)), 0);
}

/* The last machine keeps a value for owners that are down, and only one owner has it besides. */
static void keep_one(struct fixture *f, char ret_key[static NODE_RIG_KEY_SIZE])
{
    static const unsigned owners[] = {0, 1, 2};
    uint32_t request;

    form_without_exchange(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, ret_key);
    node_rig_kill(&f->rig, 1);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    request = node_rig_put(&f->rig, 0, ret_key, text("precious"), NULL);
    assert_string_equal(code(f, request), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 1);
}

static void test_a_copy_that_the_disk_refuses_waits_to_be_delivered(void **state)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    keep_one(f, key);
    node_rig_kill(&f->rig, 0);
    f->rig.machines[3].reads_fail = true;
    node_rig_start(&f->rig, 1);
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 10000);
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 1);
    f->rig.machines[3].reads_fail = false;
    node_rig_run(&f->rig, 5000);
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 0);
    request = node_rig_get(&f->rig, 1, key, NULL);
    assert_int_equal(node_rig_values(&f->rig, request), 1);
}

static void test_no_write_replaces_a_copy_that_the_disk_refuses(void **state)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    keep_one(f, key);
    f->rig.machines[3].reads_fail = true;
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ONE);
    request = node_rig_put(&f->rig, 0, key, text("more"), &f->options); /* it is sent there, too */
    assert_string_equal(code(f, request), "");
    node_rig_run(&f->rig, 3000);
    node_rig_kill(&f->rig, 0);
    node_rig_run(&f->rig, 100);
    set_quorum(f, RPC_OPTION_PW, 0);
    request = node_rig_put(&f->rig, 3, key, text("again"), &f->options);
    node_rig_run(&f->rig, 3000);
    assert_string_equal(code(f, request), "unavailable");
    f->rig.machines[3].reads_fail = false;
    node_rig_start(&f->rig, 1);
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 10000);
    request = node_rig_get(&f->rig, 1, key, NULL);
    assert_int_equal(node_rig_values(&f->rig, request), 1);
}

static void test_no_repair_replaces_a_record_that_the_disk_refuses(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    form_without_exchange(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    node_rig_kill(&f->rig, 1);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ONE);
    request = node_rig_put(&f->rig, 0, key, text("precious"), &f->options);
    assert_string_equal(code(f, request), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    f->rig.machines[0].reads_fail = true;
    node_rig_start(&f->rig, 1);
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 5000);
    request = node_rig_put(&f->rig, 1, key, text("more"), NULL);
    assert_string_equal(code(f, request), "");
    f->options.set = 0;
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    for (unsigned i = 0; i < 2; i++) { /* it repairs itself, or is sent the repair */
        request = node_rig_get(&f->rig, i, key, &f->options);
        node_rig_run(&f->rig, 3000);
        assert_string_equal(code(f, request), "unavailable");
    }
    f->rig.machines[0].reads_fail = false;
    request = node_rig_get(&f->rig, 1, key, &f->options);
    assert_int_equal(node_rig_values(&f->rig, request), 2);
}

/* Reads do not find a hint whose holder has become an owner, or is not the first fallback. */
static bool hide_hint_from_reads(void *, unsigned, unsigned to, const struct message *message)
{
    return to != 2 || message->kind != MESSAGE_READ;
}

static void test_a_hint_that_is_the_last_copy_replaces_a_damaged_record(void **state)
{
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form(f, 3, 2);
    node_rig_key(&f->rig, (const unsigned[]){0, 1}, 2, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("first value"), NULL)), "");
    node_rig_run(&f->rig, 1000);
    node_rig_kill(&f->rig, 0);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, key, text("second value"), NULL)), "");
    assert_int_equal(node_hint_count(f->rig.machines[2].node), 1);
    node_rig_kill(&f->rig, 1);
    disk_wipe(&f->rig.machines[1].disk);
    f->rig.machines[1].wipes++;
    damage(f, 0, "first value");
    f->rig.filter = hide_hint_from_reads;
    node_rig_start(&f->rig, 0);
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 15000);
    assert_int_equal(node_hint_count(f->rig.machines[2].node), 0);
    assert_int_equal(node_rig_number(&f->rig, node_rig_put(&f->rig, 0, key, text("third"), NULL),
                                     "siblings", NULL),
                     3);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_hint_that_is_the_last_copy_replaces_a_damaged_record),
        TEST(test_a_damaged_record_is_repaired_by_a_read),
        TEST(test_a_damaged_record_is_fetched_when_it_keeps_writes_out),
        TEST(test_a_damaged_record_is_repaired_without_room_for_new_keys),
        TEST(test_a_damaged_copy_is_renewed_and_delivered),
        TEST(test_a_damaged_copy_keeps_no_later_write_out),
        TEST(test_a_damaged_copy_that_nobody_else_has_ends),
        TEST(test_a_copy_that_the_disk_refuses_waits_to_be_delivered),
        TEST(test_no_write_replaces_a_copy_that_the_disk_refuses),
        TEST(test_no_repair_replaces_a_record_that_the_disk_refuses),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
