/* SPDX-License-Identifier: Apache-2.0
 *
 * What whole nodes advise in `status`, and which losses they refuse without `force`. */
#include "node/status/status.h"
#include "tests/unit/node/regions/region_fixture.h"

enum { A, B, C, DEAD_MS = 15000, FORCE = RPC_OPTION_FORCE };

static bool answer_has(struct fixture *f, uint32_t request, const char *words)
{
    const struct buffer *answer = &f->rig.answers[request].bytes;

    return memmem(answer->data, answer->size, words, strlen(words)) != NULL;
}

static bool status_has(struct fixture *f, unsigned machine, const char *words)
{
    return answer_has(f, node_rig_status(&f->rig, machine), words);
}

static int64_t stopped(struct fixture *f, unsigned machine)
{
    return node_rig_number(&f->rig, node_rig_status(&f->rig, machine),
                           "register_partitions_stopped", NULL);
}

static uint32_t give_up(struct fixture *f, enum rpc_method method, const char *name, uint64_t more)
{
    const struct rpc_options options = {.set = RPC_OPTION_LOST | more, .lost = true, .force = true};
    CLEANUP(buffer_fini) struct buffer parameter = {0};

    if (method == RPC_REGION) {
        pack_map(&parameter, 2);
        pack_entry_str(&parameter, "action", "remove");
        pack_str(&parameter, "name");
    } else {
        pack_array(&parameter, 1);
    }
    pack_str(&parameter, name);
    return node_rig_command(&f->rig, A, method, buffer_bytes(&parameter), &options);
}

static const char *name_of(struct fixture *f, unsigned machine)
{
    const struct layout *layout = f->rig.machines[A].node->cluster.layout;

    return layout->members[layout_find(layout, node_rig_id(machine))].name;
}

static void test_each_node_names_a_member_that_stays_slow(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    f->rig.group_size = 2;
    f->rig.delay_ms = 50; /* to and from C */
    node_rig_run(&f->rig, 25000);
    assert_true(status_has(f, A, "gamma answers far later") && status_has(f, B, "Needs attention"));
    assert_true(status_has(f, C, "gamma answers far later"));
    f->rig.delay_ms = 1;
    node_rig_run(&f->rig, 15000);
    assert_false(status_has(f, A, "far later") || status_has(f, C, "far later"));
}

static void as_copy(struct node_config *config)
{
    config->state_copied = true;
}

static void check_second_loss(struct fixture *f, bool wiped)
{
    form(f, 3, 3);
    f->rig.machines[C].refuses = true;
    node_rig_kill(&f->rig, C);
    node_rig_run(&f->rig, DEAD_MS);
    assert_int_equal(stopped(f, A), 0);
    assert_true(status_has(f, A, "replace ") && !status_has(f, A, "--force"));

    node_rig_kill(&f->rig, B);
    if (wiped) {
        disk_wipe(&f->rig.machines[B].disk);
        f->rig.machines[B].wipes++;
    }
    f->rig.configure = wiped ? NULL : as_copy;
    node_rig_start(&f->rig, B);
    node_rig_run(&f->rig, DEAD_MS);
    for (unsigned machine = A; machine <= B; machine++) {
        assert_int_equal(stopped(f, machine), f->rig.machines[A].node->env.config.partitions);
        assert_true(status_has(f, machine, "registers have no majority"));
        assert_true(status_has(f, machine, " --force --plan"));
    }
    assert_int_equal(status_has(f, B, "--trust-store"), !wiped);
    assert_true(answer_has(f, give_up(f, RPC_REMOVE, name_of(f, C), 0),
                           "has lost data or may run on an old copy"));

    f->rig.configure = NULL;
    node_rig_start(&f->rig, C);
    node_rig_run(&f->rig, DEAD_MS);
    for (unsigned machine = A; machine <= C; machine++)
        assert_false(stopped(f, machine) || status_has(f, machine, "does not answer"));
}

static void test_a_member_may_have_last_copies_beside_a_wiped_owner(void **state)
{
    check_second_loss(*state, true);
}

static void test_a_member_may_have_last_copies_beside_a_restored_owner(void **state)
{
    check_second_loss(*state, false);
}

static void test_a_member_may_have_the_last_copy_of_a_damaged_key(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    assert_string_equal(code(f, node_rig_put(&f->rig, A, "k", text("precious"), NULL)), "");
    node_rig_run(&f->rig, 500);
    node_rig_kill(&f->rig, C);
    node_rig_kill(&f->rig, B);
    damage(f, B, "precious");
    node_rig_start(&f->rig, B);
    node_rig_run(&f->rig, DEAD_MS);
    assert_true(answer_has(f, give_up(f, RPC_REMOVE, name_of(f, C), 0), "has lost data"));
}

static void test_a_minority_needs_force_to_give_a_region_up_and_can_take_that_back(void **state)
{
    struct fixture *f = form_regions(state, 3, 1, set_region);

    lose_region(f, A);
    assert_true(status_has(f, A, "only 1 of 3 members answer") && !status_has(f, A, "--lost"));
    assert_true(status_has(f, B, "region a answers: check the network"));
    assert_true(status_has(f, B, "region remove a --lost --force --plan"));
    assert_true(stopped(f, A) > 0 && stopped(f, B) == 0);
    assert_true(answer_has(f, give_up(f, RPC_REGION, "b", 0), "only 1 of them answer"));
    assert_false(status_has(f, A, "To keep them"));

    assert_string_equal(code(f, give_up(f, RPC_REGION, "b", FORCE)), "");
    node_rig_run(&f->rig, 1000);
    assert_true(status_has(f, A, "To keep them"));
    assert_string_equal(code(f, node_rig_ask(&f->rig, A, RPC_CANCEL, NULL)), "");
    cut_region(f, A, false);
    node_rig_run(&f->rig, 2 * (uint64_t)DEAD_MS);
    for (unsigned machine = A; machine <= C; machine++) {
        const struct node *node = f->rig.machines[machine].node;

        assert_true(node->cluster.epoch->number > 1 && !node->progress.changing);
        assert_string_equal(code(f, put(f, machine, "k", RPC_QUORUM_EACH)), "");
        assert_true(epoch_region_serves(node->cluster.epoch, 1));
    }
}

static void set_zone(struct node_config *config)
{
    config->zone[0] = "abcca"[config->node_id - node_rig_id(0)];
    config->zone[1] = '\0';
}

static void test_the_second_loss_in_a_zone_is_advised_with_force(void **state)
{
    enum { D = C + 1 };
    struct fixture *f = *state;

    node_rig_init(&f->rig, 5, 3);
    f->rig.configure = set_zone;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 3000);
    f->rig.machines[C].refuses = true;
    node_rig_kill(&f->rig, C);
    node_rig_kill(&f->rig, D);
    node_rig_run(&f->rig, DEAD_MS);
    assert_true(status_has(f, A, "replace ") && !status_has(f, A, "--force"));
    assert_string_equal(code(f, give_up(f, RPC_REMOVE, name_of(f, C), 0)), "");
    node_rig_run(&f->rig, 1000);
    assert_true(answer_has(f, give_up(f, RPC_REMOVE, name_of(f, D), 0), "--force accepts this"));
    assert_true(status_has(f, A, " --force --plan") && status_has(f, B, " --force --plan"));
}

enum { OUTER_PORT = 8000 };

static void put_c_behind_nat(struct node_config *config)
{
    if (config->node_id == node_rig_id(C))
        config->node_address.port = OUTER_PORT;
}

static void form_with_nat(struct fixture *f)
{
    node_rig_init(&f->rig, 3, 3);
    f->rig.configure = put_c_behind_nat;
    f->rig.forwarded_port = OUTER_PORT;
    node_rig_form(&f->rig);
}

static void run_without_blaming_the_address(struct fixture *f, unsigned ms)
{
    for (unsigned passed = 0; passed < ms; passed += 250) {
        node_rig_run(&f->rig, 250);
        assert_false(status_has(f, A, "advertise"));
    }
}

static void cut_c_off(struct fixture *f, bool cut)
{
    for (unsigned other = A; other <= B; other++)
        f->rig.cut[other][C] = f->rig.cut[C][other] = cut;
    node_rig_release(&f->rig);
}

static void test_the_address_of_a_node_behind_nat_is_not_blamed_for_its_absence(void **state)
{
    struct fixture *f = *state;

    form_with_nat(f);
    for (unsigned away_ms = 2000; away_ms <= 32000; away_ms *= 4) {
        run_without_blaming_the_address(f, DEAD_MS);
        node_rig_kill(&f->rig, C);
        run_without_blaming_the_address(f, away_ms);
        f->rig.machines[C].reads_stall = true;
        node_rig_start(&f->rig, C);
        run_without_blaming_the_address(f, away_ms);
        f->rig.machines[C].reads_stall = false;
        node_rig_release(&f->rig);
        run_without_blaming_the_address(f, DEAD_MS);
        assert_false(status_has(f, A, "does not answer"));
        cut_c_off(f, true);
        run_without_blaming_the_address(f, away_ms);
        cut_c_off(f, false);
    }
    run_without_blaming_the_address(f, DEAD_MS);
}

static void test_an_unreachable_address_is_named_only_while_its_node_runs(void **state)
{
    struct fixture *f = *state;

    form_with_nat(f);
    node_rig_kill(&f->rig, C);
    f->rig.forwarded_port = 0;
    node_rig_start(&f->rig, C);
    node_rig_run(&f->rig, 20000);
    f->rig.machines[A].state_lines = 0;
    for (unsigned second = 0; second < 30; second++) {
        node_rig_run(&f->rig, 1000);
        for (unsigned machine = A; machine <= C; machine++) {
            assert_true(status_has(f, machine, "10.0.0.3:7000, but advertises 10.0.0.3:8000"));
            assert_false(status_has(f, machine, "start it") || status_has(f, machine, "firewall"));
        }
    }
    assert_in_range(f->rig.machines[A].state_lines, 0, 6);
    node_rig_kill(&f->rig, C);
    node_rig_run(&f->rig, 20000);
    assert_true(status_has(f, A, "gamma does not answer") && !status_has(f, A, "advertise"));
}

static void test_no_replacement_is_offered_in_the_first_minutes_of_a_partition(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    node_rig_run(&f->rig, 60000);
    cut_c_off(f, true);
    for (unsigned ms = DEAD_MS; ms < 285000; ms += DEAD_MS) {
        node_rig_run(&f->rig, DEAD_MS);
        assert_true(status_has(f, A, "gamma does not answer: check the network"));
        assert_false(status_has(f, A, "replace") || status_has(f, C, "replace"));
    }
    node_rig_run(&f->rig, 3 * (uint64_t)DEAD_MS);
    assert_true(status_has(f, A, "replace gamma gamma") && !status_has(f, C, "replace"));
}

static void test_the_alarm_of_a_node_that_is_cut_off_is_short(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    cut_c_off(f, true);
    node_rig_run(&f->rig, DEAD_MS);
    assert_true(status_has(
        f, C,
        "alpha, beta do not answer: check the network, and that they run. This node is cut off. "
        "This side has no majority. Some keys have no quorum. Some registers are unavailable"));
}

static void test_the_dashboard_gets_the_figures_of_a_member_that_answers_late(void **state)
{
    struct fixture *f = *state;
    struct background *background;

    form(f, 3, 3);
    background = &node_of(f, A)->background;
    f->rig.group_size = 2;
    f->rig.delay_ms = 50; /* to and from C */
    node_rig_run(&f->rig, 25000);
    repair_status_set_figures(&node_of(f, C)->background, text("figures"));
    background->reporting.watched_ms = background->env->now_ms;
    node_rig_run(&f->rig, 2000);
    assert_non_null(repair_status_figures(background, node_rig_id(C)));
}

static void let_the_fourth_join(struct node_config *config)
{
    config->join = true;
    config->expect.count = 0;
}

static void let_the_fourth_join_an_unknown_region(struct node_config *config)
{
    let_the_fourth_join(config);
    config->region[0] = 'x';
}

static void start_a_fourth(struct fixture *f, void (*configure)(struct node_config *config))
{
    form(f, 3, 3);
    node_rig_run(&f->rig, 15000);
    f->rig.configure = configure;
    node_rig_add(&f->rig);
}

static void test_a_node_that_joins_by_itself_needs_no_attention(void **state)
{
    struct fixture *f = *state;
    bool shown_as_joining = false;

    start_a_fourth(f, let_the_fourth_join);
    for (unsigned ms = 0; ms < 15000; ms += 100) {
        node_rig_run(&f->rig, 100);
        for (unsigned machine = A; machine <= C; machine++)
            assert_false(status_has(f, machine, "has not been added"));
        shown_as_joining |= status_has(f, A, "joining\xc3");
    }
    assert_true(shown_as_joining && !status_has(f, A, "joining\xc3"));
    assert_int_equal(node_of(f, A)->cluster.layout->member_count, 4);
}

static void test_a_node_that_fails_to_join_is_a_stray(void **state)
{
    struct fixture *f = *state;

    start_a_fourth(f, let_the_fourth_join_an_unknown_region);
    node_rig_run(&f->rig, 15000);
    assert_true(status_has(f, A, "delta runs, but has not been added"));
    assert_false(status_has(f, A, "joining\xc3"));
}

static void lose_large_frames_of_c(struct fixture *f)
{
    f->rig.small_mtu = 1 << C;
    for (unsigned i = 0; i < 10; i++) {
        (void)node_rig_put(&f->rig, A, "k", bytes_of(f->big, BIG), NULL);
        node_rig_run(&f->rig, 5000);
    }
}

static void test_links_that_keep_stalling_suggest_a_wrong_mtu(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    lose_large_frames_of_c(f);
    assert_true(status_has(f, A, "to gamma keep opening and then timing out"));
    assert_true(status_has(f, B, "check the MTU"));
    f->rig.small_mtu = 0;
    node_rig_run(&f->rig, 100000);
    for (unsigned machine = A; machine <= C; machine++)
        assert_false(status_has(f, machine, "MTU"));
}

static void run_without_blaming_the_mtu(struct fixture *f, unsigned ms)
{
    for (unsigned passed = 0; passed < ms; passed += 1000) {
        (void)node_rig_put(&f->rig, A, "k", text("v"), NULL);
        node_rig_run(&f->rig, 1000);
        assert_false(status_has(f, A, "MTU") || status_has(f, B, "MTU"));
    }
}

static void test_crashes_pauses_and_partitions_suggest_no_wrong_mtu(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    for (unsigned round = 0; round < 12; round++) {
        if (round < 4)
            node_rig_kill(&f->rig, C);
        else if (round < 8)
            f->rig.machines[C].frozen = true;
        else
            cut_c_off(f, true);
        run_without_blaming_the_mtu(f, round < 4 ? 1000 : DEAD_MS);
        if (round < 4)
            node_rig_start(&f->rig, C);
        f->rig.machines[C].frozen = false;
        cut_c_off(f, false);
        run_without_blaming_the_mtu(f, 5000);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_each_node_names_a_member_that_stays_slow),
        TEST(test_a_member_may_have_last_copies_beside_a_wiped_owner),
        TEST(test_a_member_may_have_last_copies_beside_a_restored_owner),
        TEST(test_a_member_may_have_the_last_copy_of_a_damaged_key),
        TEST(test_a_minority_needs_force_to_give_a_region_up_and_can_take_that_back),
        TEST(test_the_second_loss_in_a_zone_is_advised_with_force),
        TEST(test_the_address_of_a_node_behind_nat_is_not_blamed_for_its_absence),
        TEST(test_an_unreachable_address_is_named_only_while_its_node_runs),
        TEST(test_no_replacement_is_offered_in_the_first_minutes_of_a_partition),
        TEST(test_the_alarm_of_a_node_that_is_cut_off_is_short),
        TEST(test_the_dashboard_gets_the_figures_of_a_member_that_answers_late),
        TEST(test_a_node_that_joins_by_itself_needs_no_attention),
        TEST(test_a_node_that_fails_to_join_is_a_stray),
        TEST(test_links_that_keep_stalling_suggest_a_wrong_mtu),
        TEST(test_crashes_pauses_and_partitions_suggest_no_wrong_mtu),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
