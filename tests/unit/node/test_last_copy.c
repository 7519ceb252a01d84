/* SPDX-License-Identifier: Apache-2.0
 *
 * Whole nodes that have no readable copy of a key. */
#include "node/machine.h"
#include "repair/purge_private.h"
#include "tests/unit/support/node_fixture.h"

enum harm { HARM_VALUE, HARM_NAME_BYTE, HARM_NAME, HARMS };
enum ending { END_PUT, END_LWW, END_DELETE, END_DELETE_AS_LIBRARY, END_PUT_AS_LIBRARY, ENDINGS };

static const char key[] = "the key of the test";

static void harm_record(struct fixture *f, unsigned machine, enum harm harm)
{
    damage(f, machine, harm == HARM_VALUE ? "precious" : key);
    if (harm == HARM_NAME)
        damage(f, machine, key + 1);
}

static void restart(struct fixture *f, unsigned machine, bool wiped)
{
    node_rig_kill(&f->rig, machine);
    if (wiped) {
        disk_wipe(&f->rig.machines[machine].disk);
        f->rig.machines[machine].wipes++;
    }
    node_rig_start(&f->rig, machine);
}

static void form_and_put(struct fixture *f, unsigned copies)
{
    form(f, copies, copies);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("precious"), NULL)), "");
    node_rig_run(&f->rig, 500);
}

/* Machine 0 has the damaged record, and the two others are wiped. */
static void lose_last_copy(struct fixture *f, enum harm harm)
{
    form_and_put(f, 3);
    harm_record(f, 0, harm);
    restart(f, 1, true);
    restart(f, 2, true);
    node_rig_run(&f->rig, 10000);
}

static void check_gets_fail(struct fixture *f)
{
    for (unsigned i = 0; i < f->rig.count * f->rig.count * 3; i++) {
        const unsigned machine = i % f->rig.count, variant = i / f->rig.count % 3;
        struct rpc_options options;

        rpc_options_default(&options);
        options.set = RPC_OPTION_R | (variant == 1 ? RPC_OPTION_NOTFOUND_OK : 0) |
                      (variant == 2 ? RPC_OPTION_HEAD : 0);
        options.r = 1 + (int32_t)(i / f->rig.count / 3);
        options.notfound_ok = variant == 1;
        options.head = variant == 2;
        if (f->rig.machines[machine].node)
            assert_string_equal(code(f, node_rig_get(&f->rig, machine, key, &options)),
                                "incomplete");
    }
}

static bool status_names_key(struct fixture *f, unsigned machine)
{
    const struct buffer *answer = &f->rig.answers[node_rig_status(&f->rig, machine)].bytes;

    return memmem(answer->data, answer->size, key, strlen(key)) != NULL;
}

static int64_t unreadable(struct fixture *f, unsigned machine)
{
    return node_rig_number(&f->rig, node_rig_status(&f->rig, machine), "unreadable_keys", NULL);
}

static bool is_put(enum ending ending)
{
    return ending == END_PUT || ending == END_PUT_AS_LIBRARY;
}

static uint32_t write_anew(struct fixture *f, enum ending ending, unsigned machine)
{
    struct rpc_options head;
    uint32_t read;

    if (ending == END_LWW) {
        f->options.set |= RPC_OPTION_LWW;
        f->options.lww = true;
    }
    if (ending == END_DELETE_AS_LIBRARY || ending == END_PUT_AS_LIBRARY) {
        rpc_options_default(&head);
        head.set = RPC_OPTION_HEAD | RPC_OPTION_NOTFOUND_OK;
        head.head = true;
        head.notfound_ok = is_put(ending);
        read = node_rig_get(&f->rig, machine, key, &head);
        assert_int_equal(node_rig_number(&f->rig, read, "siblings", NULL), 1);
        f->options.set |= RPC_OPTION_CONTEXT;
        f->options.context = node_rig_context(&f->rig, read);
    }
    return is_put(ending) ? node_rig_put(&f->rig, machine, key, text("anew"), &f->options)
                          : node_rig_delete(&f->rig, machine, key, &f->options);
}

static void check_ended(struct fixture *f, enum ending ending)
{
    for (unsigned i = 0; i < f->rig.count; i++) {
        assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, i, key, NULL)),
                         is_put(ending));
        assert_int_equal(unreadable(f, i), 0);
        assert_false(status_names_key(f, i));
    }
}

static void start_over(struct fixture *f)
{
    node_rig_fini(&f->rig);
    rpc_options_default(&f->options);
}

static void check_write_ends_it(struct fixture *f, enum ending ending, unsigned machine)
{
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    assert_string_equal(code(f, write_anew(f, ending, machine)), "");
    check_ended(f, ending);
}

static void test_all_owners_report_the_key_until_it_is_written(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < (unsigned)HARMS * ENDINGS; i++) {
        if (i > 0)
            start_over(f);
        lose_last_copy(f, i % HARMS);
        check_gets_fail(f);
        for (unsigned machine = 0; machine < 3; machine++) {
            assert_int_equal(unreadable(f, machine), 1);
            assert_int_equal(status_names_key(f, machine), i % HARMS != HARM_NAME);
        }
        check_write_ends_it(f, i / HARMS, i / 2 % 3);
        restart(f, 1, false);
        node_rig_run(&f->rig, 3000);
        check_ended(f, i / HARMS);
    }
}

static void test_every_copy_may_be_damaged(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < 2 * (unsigned)HARMS * ENDINGS; i++) {
        if (i > 0)
            start_over(f);
        form_and_put(f, i < (unsigned)HARMS * ENDINGS ? 1 : 3);
        for (unsigned machine = 0; machine < f->rig.count; machine++)
            harm_record(f, machine, i % HARMS);
        check_gets_fail(f);
        node_rig_run(&f->rig, 1000);
        check_gets_fail(f);
        check_write_ends_it(f, i / HARMS % ENDINGS, 0);
    }
}

static void test_the_report_outlives_restarts_and_the_damaged_store(void **state)
{
    struct fixture *f = *state;

    for (enum harm harm = 0; harm < HARMS; harm++) {
        if (harm > 0)
            start_over(f);
        lose_last_copy(f, harm);
        for (unsigned i = 0; i < 6; i++) {
            restart(f, i % 3, i >= 3);
            node_rig_run(&f->rig, 6000);
            check_gets_fail(f);
        }
        assert_int_equal(status_names_key(f, 0), harm != HARM_NAME);
    }
}

static void test_the_others_report_and_take_writes_while_the_damaged_owner_is_away(void **state)
{
    struct fixture *f = *state;

    for (enum ending ending = 0; ending < ENDINGS; ending++) {
        if (ending > 0)
            start_over(f);
        lose_last_copy(f, HARM_VALUE);
        node_rig_kill(&f->rig, 0);
        node_rig_run(&f->rig, 100);
        check_gets_fail(f);
        assert_string_equal(code(f, write_anew(f, ending, 1)), "");
        node_rig_start(&f->rig, 0);
        node_rig_run(&f->rig, 10000);
        check_ended(f, ending);
    }
}

/* Otherwise machines 0 and 1 could make a read quorum that lacks an acknowledged write. */
static void test_no_write_replaces_damage_while_an_owner_with_a_copy_is_away(void **state)
{
    struct fixture *f = *state;

    form_and_put(f, 3);
    node_rig_kill(&f->rig, 2);
    harm_record(f, 0, HARM_VALUE);
    harm_record(f, 1, HARM_VALUE);
    node_rig_run(&f->rig, 100);
    check_gets_fail(f);
    assert_string_equal(code(f, write_anew(f, END_PUT, 0)), "unavailable");
    assert_string_equal(code(f, write_anew(f, END_DELETE, 0)), "incomplete");
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 10000);
    check_ended(f, END_PUT);
}

static void test_a_whole_copy_replaces_markers(void **state)
{
    struct fixture *f = *state;

    for (enum harm harm = 0; harm < HARMS; harm++) {
        if (harm > 0)
            start_over(f);
        form_and_put(f, 3);
        node_rig_kill(&f->rig, 2);
        harm_record(f, 0, harm);
        restart(f, 1, true);
        node_rig_run(&f->rig, 6000);
        assert_int_equal(unreadable(f, 1), 1);
        node_rig_start(&f->rig, 2);
        node_rig_run(&f->rig, 10000);
        check_ended(f, END_PUT);
    }
}

/* The start finds a header that it cannot read, and no checkpoint knows the key. */
static void test_unknown_keys_are_reported_only_if_no_owner_has_kept_its_data(void **state)
{
    struct fixture *f = *state;

    for (unsigned wiped = 0; wiped < 3; wiped++) {
        if (wiped > 0)
            start_over(f);
        form_and_put(f, 3);
        harm_record(f, 0, HARM_NAME);
        for (unsigned i = 0; i < 3; i++)
            restart(f, i, i > 0 && i <= wiped);
        node_rig_run(&f->rig, 10000);
        if (wiped == 2) {
            check_gets_fail(f);
            assert_string_equal(code(f, write_anew(f, END_PUT, 1)), "");
            assert_string_equal(code(f, node_rig_get(&f->rig, 1, "another", NULL)), "incomplete");
            f->options.set = RPC_OPTION_LOST;
            f->options.lost = true;
            assert_string_equal(code(f, node_rig_ask(&f->rig, 1, RPC_REPAIR, &f->options)), "");
            node_rig_run(&f->rig, 20000);
        }
        check_ended(f, END_PUT);
        assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 1, "another", NULL)), 0);
    }
}

static void run_until_caught_up(struct fixture *f, unsigned machine)
{
    const struct replica *replica = &f->rig.machines[machine].node->replica;
    const uint64_t end_ms = f->rig.now_ms + 10000;

    do {
        assert_true(f->rig.now_ms < end_ms);
        node_rig_run(&f->rig, 100);
    } while (replica->env->phase != NODE_SERVING || replica->votes.catching_up);
}

/* The two others have copied from a whole store, so they have all that it loses a moment later. */
static void test_owners_that_recovered_before_the_damage_have_kept_their_data(void **state)
{
    struct fixture *f = *state;

    form_and_put(f, 3);
    for (unsigned machine = 1; machine < 3; machine++) {
        restart(f, machine, true);
        run_until_caught_up(f, machine);
    }
    harm_record(f, 0, HARM_NAME);
    restart(f, 0, false);
    node_rig_run(&f->rig, 10000);
    assert_string_equal(code(f, node_rig_get(&f->rig, 1, "another", NULL)), "");
    check_ended(f, END_PUT);
}

static bool only_others_compare(void *, unsigned from, unsigned, const struct message *message)
{
    return from != 0 || message->kind != MESSAGE_EXCHANGE;
}

/* The second restart makes the damaged owner forget that it has helped them. */
static void test_owners_that_recovered_from_the_damaged_store_have_not_kept_their_data(void **state)
{
    struct fixture *f = *state;

    form_and_put(f, 3);
    harm_record(f, 0, HARM_NAME);
    f->rig.filter = only_others_compare;
    for (unsigned machine = 0; machine < 3; machine++)
        restart(f, machine, machine > 0);
    run_until_caught_up(f, 1);
    run_until_caught_up(f, 2);
    f->rig.filter = NULL;
    restart(f, 0, false);
    node_rig_run(&f->rig, 10000);
    check_gets_fail(f);
}

static bool only_first_compares(void *, unsigned from, unsigned, const struct message *message)
{
    return from == 0 || message->kind != MESSAGE_EXCHANGE;
}

/* The repair of a second key makes the store give up the segment with the destroyed record. */
static void test_a_marker_takes_the_place_of_a_destroyed_record(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    f->rig.filter = only_first_compares;
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "second", text("shared"), NULL)), "");
    node_rig_kill(&f->rig, 1);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    set_quorum(f, RPC_OPTION_W, 1);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("precious"), &f->options)), "");
    node_rig_run(&f->rig, 500);
    harm_record(f, 0, HARM_NAME);
    damage(f, 0, "shared");
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, NULL)), "incomplete");
    node_rig_start(&f->rig, 1);
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 20000);
    assert_int_equal(unreadable(f, 0), 1);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, NULL)), "incomplete");
}

static void test_a_get_that_meets_damage_asks_every_owner(void **state)
{
    struct fixture *f = *state;

    form_without_exchange(f, 3, 3);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("precious"), NULL)), "");
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 3000);
    harm_record(f, 0, HARM_VALUE);
    f->options.set = RPC_OPTION_N;
    f->options.n = 1;
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, key, &f->options)), 1);
}

static void test_a_hint_replaces_the_damaged_record_of_a_sole_owner(void **state)
{
    struct fixture *f = *state;
    char name[NODE_RIG_KEY_SIZE];

    form(f, 2, 1);
    node_rig_key(&f->rig, (const unsigned[]){0}, 1, 0, name);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, name, text("precious"), NULL)), "");
    node_rig_run(&f->rig, 500);
    node_rig_kill(&f->rig, 0);
    damage(f, 0, "precious");
    node_rig_run(&f->rig, 100);
    set_quorum(f, RPC_OPTION_PW, 0);
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, name, text("anew"), &f->options)), "");
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 10000);
    assert_int_equal(node_hint_count(f->rig.machines[1].node), 0);
    assert_int_equal(unreadable(f, 0), 0);
}

/* --- what a purge has left behind --- */

static bool is_copy;

static void purge_soon(struct node_config *config)
{
    config->epoch_ms = config->purge_delay_ms = 1000;
    config->state_copied = is_copy;
}

static bool spare_last(void *, unsigned, unsigned to, const struct message *message)
{
    return to != 2 || message->kind != MESSAGE_PURGE || message->payload.data[0] != PURGE_COMMIT;
}

static void damage_last_record(struct disk *disk, const char *name)
{
    uint8_t *last = NULL;

    for (unsigned i = 0; i < disk->file_count; i++) {
        const struct buffer *seen = &disk->files[i].seen;

        for (size_t at = 0; at + strlen(name) < seen->size; at++)
            last = memcmp(seen->data + at, name, strlen(name)) == 0 ? seen->data + at : last;
    }
    assert(last);
    last[strlen(name) + 2] ^= 0xff;
}

/* Machine 2 misses the commit, or goes back to a copy from before the purge was prepared. */
static void leave_damaged_leftover(struct fixture *f, const char *name, bool restored)
{
    struct node_rig_machine *last = &f->rig.machines[2];
    const uint64_t end_ms = f->rig.now_ms + 60000;
    struct disk backup;

    disk_init(&backup, 1);
    f->rig.filter = spare_last;
    while (f->rig.machines[1].node->env.counters.purged == 0) {
        assert_true(f->rig.now_ms < end_ms);
        if (!restored || last->node->replica.files.purged_below == 0)
            disk_copy(&backup, &last->disk);
        node_rig_run(&f->rig, 100);
    }
    node_rig_kill(&f->rig, 2);
    if (restored)
        disk_copy(&last->disk, &backup);
    disk_fini(&backup);
    damage_last_record(&last->disk, name);
    f->rig.filter = NULL;
    is_copy = restored;
    node_rig_start(&f->rig, 2);
    is_copy = false;
}

static void test_the_damaged_leftover_of_a_purged_key_is_no_damaged_key(void **state)
{
    struct fixture *f = *state;
    char name[NODE_RIG_KEY_SIZE];

    for (unsigned i = 0; i < 4; i++) {
        const bool expires = i & 1;

        if (i > 0)
            start_over(f);
        node_rig_init(&f->rig, 3, 3);
        f->rig.configure = purge_soon;
        node_rig_form(&f->rig);
        node_rig_key(&f->rig, (const unsigned[]){0, 1, 2}, 3, 0, name);
        f->options.set = expires ? RPC_OPTION_TTL_MS : 0;
        f->options.ttl_ms = expires ? 100 : 0;
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, name, text("v"), &f->options)), "");
        if (!expires)
            assert_string_equal(code(f, node_rig_delete(&f->rig, 0, name, NULL)), "");
        leave_damaged_leftover(f, name, i & 2);
        node_rig_run(&f->rig, 20000);
        for (unsigned machine = 0; machine < 3; machine++) {
            assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, machine, name, NULL)),
                             0);
            assert_int_equal(unreadable(f, machine), 0);
        }
    }
}

static void start_last_first(struct fixture *f, unsigned wiped)
{
    for (unsigned machine = 3; machine-- > 0;) {
        is_copy = machine == 0 && wiped > 0;
        f->rig.configure = is_copy ? purge_soon : NULL;
        node_rig_start(&f->rig, machine);
        is_copy = false;
        node_rig_run(&f->rig, 3000);
    }
}

/* The others have missed the write, or have lost it while the damaged store was copied. */
static void test_a_last_copy_does_not_pass_for_the_leftover_of_a_purge(void **state)
{
    struct fixture *f = *state;

    for (unsigned wiped = 0; wiped < 3; wiped++) {
        if (wiped > 0)
            start_over(f);
        form(f, 3, 3);
        for (unsigned machine = 1 + wiped; machine < 3; machine++)
            node_rig_kill(&f->rig, machine);
        node_rig_run(&f->rig, 100);
        set_quorum(f, RPC_OPTION_W, 1);
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("precious"), &f->options)),
                            "");
        node_rig_run(&f->rig, 500);
        harm_record(f, 0, HARM_VALUE);
        node_rig_kill(&f->rig, 0);
        for (unsigned machine = 1; machine <= wiped; machine++) {
            node_rig_kill(&f->rig, machine);
            disk_wipe(&f->rig.machines[machine].disk);
            f->rig.machines[machine].wipes++;
        }
        start_last_first(f, wiped);
        node_rig_run(&f->rig, 20000);
        assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, NULL)), "incomplete");
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_all_owners_report_the_key_until_it_is_written),
        TEST(test_every_copy_may_be_damaged),
        TEST(test_the_report_outlives_restarts_and_the_damaged_store),
        TEST(test_the_others_report_and_take_writes_while_the_damaged_owner_is_away),
        TEST(test_no_write_replaces_damage_while_an_owner_with_a_copy_is_away),
        TEST(test_a_whole_copy_replaces_markers),
        TEST(test_unknown_keys_are_reported_only_if_no_owner_has_kept_its_data),
        TEST(test_owners_that_recovered_before_the_damage_have_kept_their_data),
        TEST(test_owners_that_recovered_from_the_damaged_store_have_not_kept_their_data),
        TEST(test_a_marker_takes_the_place_of_a_destroyed_record),
        TEST(test_a_get_that_meets_damage_asks_every_owner),
        TEST(test_a_hint_replaces_the_damaged_record_of_a_sole_owner),
        TEST(test_the_damaged_leftover_of_a_purged_key_is_no_damaged_key),
        TEST(test_a_last_copy_does_not_pass_for_the_leftover_of_a_purge),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
