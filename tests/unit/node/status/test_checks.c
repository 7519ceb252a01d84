/* SPDX-License-Identifier: Apache-2.0
 *
 * The checks that need several machines, or much time. tests/cluster/operations/test_doctor.py has
 * the others. */
#include "node/status/checks.h"
#include "node/status/status.h"
#include "tests/unit/node/regions/region_fixture.h"

static const char *boots; /* a letter for the boot id of each machine, or '?' for none */

static void set_boot(struct node_config *config)
{
    const char letter = boots[config->node_id - node_rig_id(0)];

    memset(config->boot_id, 0, sizeof(config->boot_id));
    if (letter != '?')
        config->boot_id[0] = letter;
}

static void set_boot_and_region(struct node_config *config)
{
    set_boot(config);
    set_region(config);
}

static struct check_view view_of(struct fixture *f)
{
    const struct node *node = f->rig.machines[0].node;

    return (struct check_view){.node = node, .facts = &node->findings.setup};
}

/* Changes what the first node believes of the members' machines. In `hosts`, a digit stands for an
 * address, and 'L' for loopback. */
static enum check_outcome machines_with(struct fixture *f, const char *ids, const char *hosts)
{
    const struct check_view view = view_of(f);

    for (unsigned i = 0; ids[i]; i++) {
        struct cluster_member *member =
            (struct cluster_member *)cluster_find(&view.node->cluster, node_rig_id(i));

        member->meta.boot_digest = ids[i] == '?' ? 0 : (uint32_t)ids[i];
        member->address = address_ipv4(hosts[i] == 'L' ? 0x7f000001 : 0x0a000000U + hosts[i], 7501);
    }
    return check_machines(&view).outcome;
}

static void test_machines_are_told_apart_by_boot_id_and_by_address(void **state)
{
    static const struct {
        const char *boots, *hosts;
        enum check_outcome outcome;
    } cases[] = {
        {"abc", "123", CHECK_PASSED},
        {"abc", "111", CHECK_PASSED}, /* behind NAT */
        {"abc", "LLL", CHECK_PASSED}, /* through tunnels */
        {"aab", "123", CHECK_FAILED}, /* containers on two hosts */
        {"aaa", "112", CHECK_FAILED},
        {"???", "112", CHECK_FAILED},
        {"aaa", "123", CHECK_FAILED_QUIETLY}, /* Compose */
        {"aaa", "LLL", CHECK_FAILED_QUIETLY},
        {"aaa", "LL1", CHECK_FAILED_QUIETLY},
        {"aaa", "111", CHECK_FAILED_QUIETLY},
        {"aa?", "123", CHECK_FAILED_QUIETLY}, /* Compose during an upgrade from 0.13 */
        {"ab?", "123", CHECK_UNSEEN},
        {"???", "LLL", CHECK_UNSEEN},
    };
    struct fixture *f = form_regions(state, 1, 3, NULL);

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        if (machines_with(f, cases[i].boots, cases[i].hosts) != cases[i].outcome)
            fail_msg("boot ids %s, addresses %s", cases[i].boots, cases[i].hosts);
    }
}

static void test_gossip_carries_the_boot_id_and_each_member_advises(void **state)
{
    struct fixture *f;

    boots = "aba";
    f = form_regions(state, 1, 3, set_boot);
    for (unsigned i = 0; i < 3; i++) {
        assert_true(says(f, node_rig_status(&f->rig, i), "would take both. Use at least"));
        assert_int_equal(f->rig.machines[i].node->background.reporting.findings.size, 0);
    }
    f->rig.machines[0].node->findings.setup.accepted = checks_bit("machines");
    assert_false(says(f, node_rig_status(&f->rig, 0), "would take both. Use at least"));
}

static void test_members_of_different_regions_may_share_a_machine(void **state)
{
    struct check_view view;

    boots = "abab";
    view = view_of(form_regions(state, 2, 2, set_boot_and_region));
    assert_int_equal(check_machines(&view).outcome, CHECK_PASSED);
    assert_non_null(strstr(check_copies(&view).text, "only 2 of three copies in the region a"));
}

/* Changes the zones in the first node's layout. Each member gets a letter, or '-' for no zone. */
static struct check_result zones_with(struct fixture *f, const char *zones)
{
    const struct check_view view = view_of(f);
    struct layout *layout = (struct layout *)view.node->cluster.layout;

    for (unsigned i = 0; i < layout->member_count; i++) {
        const char letter = zones[layout->members[i].id - node_rig_id(0)];

        memset(layout->members[i].zone, 0, sizeof(layout->members[i].zone));
        if (letter != '-')
            layout->members[i].zone[0] = letter;
    }
    return check_zones(&view);
}

static void test_a_region_in_one_zone_fails_quietly(void **state)
{
    static const struct {
        const char *zones;
        enum check_outcome outcome;
    } cases[] = {
        {"xyxy", CHECK_PASSED},
        {"----", CHECK_PASSED},
        {"xxyz", CHECK_FAILED_QUIETLY},
        {"--xx", CHECK_FAILED_QUIETLY},
        /* A quiet failure does not hide advice about another region. */
        {"xxy-", CHECK_FAILED},
        {"y-xx", CHECK_FAILED},
    };
    struct fixture *f = form_regions(state, 2, 2, set_region);

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        if (zones_with(f, cases[i].zones).outcome != cases[i].outcome)
            fail_msg("zones %s", cases[i].zones);
    }
    assert_non_null(strstr(zones_with(f, "xyzz").text, "of the region b lie in the zone z"));
}

static void test_nothing_passes_that_the_driver_has_not_looked_at(void **state)
{
    struct check_result (*const checks[])(const struct check_view *view) = {
        check_store_in_place, check_lasting_store, check_barriers,   check_restart,
        check_memory,         check_data_dir,      check_certificate};
    struct fixture *f = form_regions(state, 1, 3, NULL);
    const struct check_view view = view_of(f);

    f->rig.machines[0].node->env.config.tls = TLS_REQUIRED;
    for (unsigned i = 0; i < ARRAY_SIZE(checks); i++)
        assert_int_equal(checks[i](&view).outcome, CHECK_UNSEEN);
    f->rig.machines[0].node->env.config.tls = TLS_OFF;
    assert_int_equal(check_certificate(&view).outcome, CHECK_PASSED);
}

static void test_a_seed_without_an_address_is_unseen_while_a_member_is_away(void **state)
{
    struct setup_facts facts = {.settings = CHECK_PASSES,
                                .seed_addresses = check_result(CHECK_FAILED, "no address")};
    struct check_view view = view_of(form_regions(state, 1, 3, NULL));

    view.facts = &facts;
    assert_int_equal(check_settings(&view).outcome, CHECK_FAILED);
    ((struct cluster_member *)cluster_find(&view.node->cluster, node_rig_id(1)))->state =
        GOSSIP_DEAD;
    assert_int_equal(check_settings(&view).outcome, CHECK_UNSEEN);
    facts.settings = check_result(CHECK_FAILED, "another mistake");
    assert_string_equal(check_settings(&view).text, "another mistake");
}

static void test_a_backup_counts_for_a_day(void **state)
{
    struct fixture *f = form_regions(state, 1, 3, NULL);
    struct env *env = &f->rig.machines[0].node->env;
    const struct loop_status sum = {.backup_done_ms = env->now_ms};
    struct check_view view = view_of(f);

    view.sum = &sum;
    env->now_ms += 24 * 3600 * 1000;
    assert_int_equal(check_backup(&view).outcome, CHECK_PASSED);
    env->now_ms += 2 * 3600 * 1000;
    assert_string_equal(check_backup(&view).text, "the last backup was reported 26 h ago");

    /* Even a node that has restarted would have heard of a backup by now. */
    f->rig.machines[0].node->replica.files.has_state = true;
    view.sum = &(struct loop_status){0};
    assert_int_equal(check_backup(&view).outcome, CHECK_FAILED);
    env->now_ms = sum.backup_done_ms;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_machines_are_told_apart_by_boot_id_and_by_address),
        TEST(test_gossip_carries_the_boot_id_and_each_member_advises),
        TEST(test_members_of_different_regions_may_share_a_machine),
        TEST(test_a_region_in_one_zone_fails_quietly),
        TEST(test_nothing_passes_that_the_driver_has_not_looked_at),
        TEST(test_a_seed_without_an_address_is_unseen_while_a_member_is_away),
        TEST(test_a_backup_counts_for_a_day),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
