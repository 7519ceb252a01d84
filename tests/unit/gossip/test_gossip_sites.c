/* SPDX-License-Identifier: Apache-2.0
 *
 * Gossip among sites of three nodes each, over the simulated network. */
#include "tests/sim/world/gossip_world.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { SITE = 3, NODES = 3 * SITE, TRIALS = 40 };

static void run_s(struct world *world, uint64_t seconds)
{
    (void)world_run(world, seconds * WORLD_SECOND_US, NULL, 0);
}

/* Datagrams between sites take half of the round trip, and some of them are lost. */
static void assemble(struct world *world, unsigned count, uint64_t seed, uint32_t round_trip_ms,
                     uint32_t lost_percent)
{
    const struct network_conditions far = {.delay_min_us = round_trip_ms * 500,
                                           .delay_max_us = round_trip_ms * 500 + 2000,
                                           .loss_per_million = lost_percent * 10000};

    world_init(world, count, seed, MUTANT_NONE);
    for (unsigned from = 0; from < count; from++) {
        for (unsigned to = 0; to < count; to++) {
            if (from / SITE != to / SITE)
                *network_between(&world->network, from, to) = far;
        }
    }
    for (unsigned i = 0; i < count; i++)
        world_start(world, i);
    assert_true(world_run(world, 10 * (uint64_t)WORLD_SECOND_US, world_is_whole, 0));
    run_s(world, 20);
    world->false_suspects = world->false_deaths = 0;
}

static void cut_between(struct world *world, unsigned site, unsigned other)
{
    for (unsigned i = 0; i < SITE * SITE; i++) {
        network_block(&world->network, site * SITE + i / SITE, other * SITE + i % SITE, true);
        network_block(&world->network, other * SITE + i % SITE, site * SITE + i / SITE, true);
    }
}

static void cut_first_site(struct world *world)
{
    for (unsigned other = 1; other < world->count / SITE; other++)
        cut_between(world, 0, other);
}

static bool neighbours_know_dead(struct world *world, unsigned node)
{
    return world->nodes[1].sees[node] == GOSSIP_DEAD && world->nodes[2].sees[node] == GOSSIP_DEAD;
}

static bool neighbours_know_payload(struct world *world, unsigned node)
{
    struct gossip_member self;

    assert_true(gossip_find(world->nodes[node].gossip, world->nodes[node].id, &self));
    return world->nodes[1].payload_versions[node] == self.payload_version &&
           world->nodes[2].payload_versions[node] == self.payload_version;
}

/* The first site is cut off, and soon something happens to its first node. Returns the longest time
 * that the two others needed to notice. */
static uint64_t slowest_ms(unsigned count, void (*happen)(struct world *, unsigned node),
                           bool (*noticed)(struct world *, unsigned node))
{
    uint64_t slowest_us = 0;

    for (uint64_t trial = 0; trial < TRIALS; trial++) {
        struct world world;
        uint64_t began_us;

        assemble(&world, count, trial + 1, 150, 0);
        cut_first_site(&world);
        (void)world_run(&world, trial * WORLD_SECOND_US / 8, NULL, 0);
        began_us = world.heap.now_us;
        happen(&world, 0);
        assert_true(world_run(&world, 60 * (uint64_t)WORLD_SECOND_US, noticed, 0));
        slowest_us = MAX(slowest_us, world.heap.now_us - began_us);
        world_fini(&world);
    }
    return slowest_us / 1000;
}

static void test_each_node_measures_who_is_far(void **)
{
    struct world world;

    assemble(&world, NODES, 1, 150, 10);
    for (unsigned i = 0; i < NODES * NODES; i++) {
        const unsigned from = i / NODES, to = i % NODES;
        const uint32_t far_ms = gossip_far_ms(world.nodes[from].gossip, world.nodes[to].id);

        if (from / SITE == to / SITE)
            assert_int_equal(far_ms, 0);
        else
            assert_in_range(far_ms, 149, 155);
    }
    world_fini(&world);
}

static void test_distance_makes_no_suspects(void **)
{
    static const uint32_t round_trips_ms[] = {30, 150, 400};

    for (unsigned i = 0; i < ARRAY_SIZE(round_trips_ms); i++) {
        struct world world;

        assemble(&world, NODES, 1, round_trips_ms[i], 5);
        run_s(&world, 600);
        assert_int_equal(world.false_suspects, 0);
        world_fini(&world);
    }
}

static void test_a_cut_does_not_delay_the_news_of_a_near_death(void **)
{
    assert_in_range(slowest_ms(NODES, world_kill, neighbours_know_dead), 3000,
                    slowest_ms(SITE, world_kill, neighbours_know_dead) + 400);
}

static void test_a_cut_does_not_delay_a_near_change(void **)
{
    assert_in_range(slowest_ms(NODES, world_change, neighbours_know_payload), 0, 300);
}

static void test_a_site_that_is_cut_off_stays_healthy_and_buries_the_others(void **)
{
    struct world world;

    assemble(&world, NODES, 1, 150, 0);
    cut_first_site(&world);
    world_kill(&world, 2);
    for (unsigned step = 0; step < 200; step++) {
        (void)world_run(&world, WORLD_SECOND_US / 10, NULL, 0);
        assert_int_equal(gossip_counters(world.nodes[0].gossip).health, 0);
    }
    for (unsigned i = 1; i < NODES; i++)
        assert_int_equal(world.nodes[0].sees[i], i == 1 ? GOSSIP_ALIVE : GOSSIP_DEAD);
    network_heal(&world.network);
    world_start(&world, 2);
    assert_true(world_run(&world, 5 * (uint64_t)WORLD_SECOND_US, world_is_whole, 0));
    world_fini(&world);
}

static void test_a_third_site_keeps_two_that_are_cut_apart_alive(void **)
{
    struct world world;

    assemble(&world, NODES, 1, 150, 0);
    cut_between(&world, 0, 1);
    run_s(&world, 120);
    assert_int_equal(world.false_deaths, 0);
    world_fini(&world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_node_measures_who_is_far),
        cmocka_unit_test(test_distance_makes_no_suspects),
        cmocka_unit_test(test_a_cut_does_not_delay_the_news_of_a_near_death),
        cmocka_unit_test(test_a_cut_does_not_delay_a_near_change),
        cmocka_unit_test(test_a_site_that_is_cut_off_stays_healthy_and_buries_the_others),
        cmocka_unit_test(test_a_third_site_keeps_two_that_are_cut_apart_alive),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
