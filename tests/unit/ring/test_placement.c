/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/memory.h"
#include "proto/base/prng.h"
#include "ring/layout.h"
#include "ring/placement/placement.h"
#include "ring/placement/water_fill.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { NODES_MAX = 40, CASES = 400 };

struct fixture {
    uint8_t seed[HASH_KEY_SIZE];
    struct placement_node nodes[NODES_MAX];
    struct placement_input input;
    uint64_t shares[NODES_MAX];
    uint32_t targets[NODES_MAX];
    unsigned zone_limit;
};

/* `weights` and `zones` of `count` nodes; ids rise. */
static void fixture_init(struct fixture *f, unsigned partitions, unsigned n_max, unsigned count)
{
    *f = (struct fixture){.seed = {1, 2, 3}};
    f->input = (struct placement_input){.seed = f->seed,
                                        .partitions = partitions,
                                        .n_max = n_max,
                                        .nodes = f->nodes,
                                        .node_count = count,
                                        .zone_count = 1};
    for (unsigned i = 0; i < count; i++)
        f->nodes[i] = (struct placement_node){.id = 10 + 7 * i, .weight = 1};
}

static void fixture_zones(struct fixture *f, unsigned zone_count)
{
    f->input.zone_count = zone_count;
    for (unsigned i = 0; i < f->input.node_count; i++)
        f->nodes[i].zone = i % zone_count;
}

static void fixture_fill(struct fixture *f)
{
    f->zone_limit = water_fill_zone_limit(&f->input);
    water_fill_shares(&f->input, f->zone_limit, f->shares);
    water_fill_targets(&f->input, f->zone_limit, f->shares, f->targets);
}

static double share_of(const struct fixture *f, unsigned node)
{
    return (double)f->shares[node] / (1 << SHARE_BITS);
}

static void assert_near(double a, double b)
{
    assert_true(a - b < 0.001 && b - a < 0.001);
}

static void test_shares_are_proportional_to_weight(void **)
{
    struct fixture f;

    fixture_init(&f, 1024, 3, 6);
    f.nodes[2].weight = 2;
    fixture_fill(&f);
    for (unsigned i = 0; i < 6; i++)
        assert_near(share_of(&f, i), i == 2 ? 2 * 3072 / 7.0 : 3072 / 7.0);
}

static void test_no_node_gets_more_than_one_copy_and_the_rest_goes_to_the_others(void **)
{
    struct fixture f;

    fixture_init(&f, 1024, 3, 5);
    f.nodes[0].weight = 100;
    f.nodes[4].weight = 3;
    fixture_fill(&f); /* 1024 to the first; the last would get 2048 x 3 / 6: just full, too */
    assert_near(share_of(&f, 0), 1024);
    assert_near(share_of(&f, 4), 1024);
    for (unsigned i = 1; i < 4; i++)
        assert_near(share_of(&f, i), 1024 / 3.0);
}

static void test_no_zone_gets_more_than_one_copy_where_zones_suffice(void **)
{
    struct fixture f;

    fixture_init(&f, 256, 3, 8);
    fixture_zones(&f, 4);
    f.nodes[1].weight = 20; /* with node 5 in zone 1 */
    fixture_fill(&f);
    assert_int_equal(f.zone_limit, 1);
    assert_near(share_of(&f, 1), 256 * 20 / 21.0);
    assert_near(share_of(&f, 5), 256 / 21.0);
    assert_near(share_of(&f, 0), 512 / 6.0);
    assert_near(share_of(&f, 7), 512 / 6.0);
}

static void test_the_zone_limit_is_as_low_as_the_zones_allow(void **)
{
    struct fixture f;

    fixture_init(&f, 64, 3, 6);
    fixture_zones(&f, 3);
    assert_int_equal(water_fill_zone_limit(&f.input), 1);
    fixture_zones(&f, 2);
    assert_int_equal(water_fill_zone_limit(&f.input), 2);
    fixture_zones(&f, 1);
    assert_int_equal(water_fill_zone_limit(&f.input), 3);
    f.input.n_max = 5;
    f.input.zone_count = 2; /* one node alone in its zone: four must share the other */
    f.nodes[5].zone = 1;
    assert_int_equal(water_fill_zone_limit(&f.input), 4);
}

static void test_targets_are_whole_and_complete(void **)
{
    struct fixture f;
    unsigned sum = 0;

    fixture_init(&f, 1024, 3, 7);
    fixture_fill(&f);
    for (unsigned i = 0; i < 7; i++) {
        assert_true(f.targets[i] == 438 || f.targets[i] == 439);
        sum += f.targets[i];
    }
    assert_int_equal(sum, 3072);
}

static unsigned zone_use(const struct fixture *f, const uint16_t *row, unsigned count,
                         unsigned zone)
{
    unsigned use = 0;

    for (unsigned k = 0; k < count; k++)
        use += f->nodes[row[k]].zone == zone;
    return use;
}

static void check_row(const struct fixture *f, const struct placement *p, unsigned partition)
{
    const uint16_t *row = p->order + (size_t)partition * p->order_count;
    uint64_t seen = 0;

    for (unsigned k = 0; k < p->order_count; k++) {
        assert_true(row[k] < f->input.node_count);
        assert_false(seen >> row[k] & 1);
        seen |= UINT64_C(1) << row[k];
    }
    for (unsigned z = 0; z < f->input.zone_count; z++)
        assert_true(zone_use(f, row, p->owner_count, z) <= p->zone_limit);
    /* Each fallback is of a zone that no other zone with nodes left is used less than. */
    for (unsigned k = p->owner_count; k < p->order_count; k++) {
        unsigned use = zone_use(f, row, k, f->nodes[row[k]].zone);

        for (unsigned i = 0; i < f->input.node_count; i++) {
            bool used = zone_use(f, row, k, f->nodes[i].zone) >= use;

            for (unsigned j = 0; j < k && !used; j++)
                used = row[j] == i;
            assert_true(used);
        }
    }
}

static void check_loads(const struct fixture *f, const struct placement *p)
{
    uint32_t loads[NODES_MAX] = {0};

    for (unsigned q = 0; q < f->input.partitions; q++) {
        for (unsigned k = 0; k < p->owner_count; k++)
            loads[p->order[(size_t)q * p->order_count + k]]++;
    }
    for (unsigned i = 0; i < f->input.node_count; i++) {
        assert_true(loads[i] <= f->input.partitions);
        assert_true(loads[i] <= 1.05 * share_of(f, i) + 1);
    }
}

static void random_case(struct prng *prng, struct fixture *f)
{
    static const uint32_t weights[] = {1, 1, 1, 2, 4, 50, 1000000, UINT32_MAX};
    const unsigned nodes = 1 + (unsigned)prng_below(prng, NODES_MAX);
    const unsigned copies = 1 + (unsigned)prng_below(prng, 7);

    fixture_init(f, 16u << prng_below(prng, 5), copies, nodes);
    /* The digest of 0.12 below is of cases that were drawn like this. */
    const uint64_t zones_max = f->input.node_count < 1 + prng_below(prng, 12)
                                   ? f->input.node_count
                                   : 1 + prng_below(prng, 12);
    f->input.zone_count = 1 + (unsigned)prng_below(prng, zones_max);
    for (unsigned i = 0; i < f->input.node_count; i++) {
        f->nodes[i].id += prng_below(prng, 7);
        f->nodes[i].zone =
            i < f->input.zone_count ? i : (unsigned)prng_below(prng, f->input.zone_count);
        f->nodes[i].weight = weights[prng_below(prng, ARRAY_SIZE(weights))];
    }
    f->seed[15] = (uint8_t)prng_next(prng);
}

/* Uneven zones, weights of nine magnitudes, more copies than zones or nodes: a placement always
 * exists, and always keeps its promises. */
static void test_places_any_members_within_their_limits(void **)
{
    struct prng prng = {.state = 5};

    for (unsigned c = 0; c < CASES; c++) {
        struct fixture f;
        struct placement p;

        random_case(&prng, &f);
        fixture_fill(&f);
        placement_init(&p, &f.input);
        assert_int_equal(p.owner_count, MIN(f.input.n_max, f.input.node_count));
        assert_int_equal(p.order_count, MIN(PREFLIST_MAX, f.input.node_count));
        assert_int_equal(p.zone_limit, f.zone_limit);
        for (unsigned q = 0; q < f.input.partitions; q++)
            check_row(&f, &p, q);
        check_loads(&f, &p);
        placement_fini(&p);
    }
}

static void test_first_owners_are_spread_evenly(void **)
{
    struct fixture f;
    struct placement p;
    unsigned firsts[10] = {0};

    fixture_init(&f, 1024, 3, 10);
    fixture_zones(&f, 3);
    fixture_fill(&f);
    placement_init(&p, &f.input);
    for (unsigned q = 0; q < 1024; q++)
        firsts[p.order[(size_t)q * p.order_count]]++;
    for (unsigned i = 0; i < 10; i++)
        assert_true(firsts[i] <= 1.05 * share_of(&f, i) / 3);
    placement_fini(&p);
}

static void test_fallbacks_are_spread_over_the_other_nodes(void **)
{
    struct fixture f;
    struct placement p;
    unsigned stands_in[10] = {0};

    fixture_init(&f, 1024, 3, 10);
    placement_init(&p, &f.input);
    for (unsigned q = 0; q < 1024; q++)
        stands_in[p.order[(size_t)q * p.order_count + 3]]++;
    for (unsigned i = 0; i < 10; i++)
        assert_in_range(stands_in[i], 50, 200);
    placement_fini(&p);
}

static unsigned count_moved(const struct placement *before, const struct placement *after,
                            unsigned partitions)
{
    unsigned moved = 0;

    for (unsigned e = 0; e < partitions * after->owner_count; e++) {
        size_t q = e / after->owner_count;
        uint16_t owner = after->order[q * after->order_count + e % after->owner_count];
        bool had = false;

        for (unsigned k = 0; k < before->owner_count; k++)
            had = had || before->order[q * before->order_count + k] == owner;
        moved += !had;
    }
    return moved;
}

/* The joining node has the highest id, so indexes mean the same nodes before and after. */
static void test_a_joining_node_moves_little_more_than_its_share(void **)
{
    struct fixture f;
    struct placement before;
    struct placement after;

    fixture_init(&f, 1024, 3, 9);
    f.nodes[9] = (struct placement_node){.id = 1000, .weight = 1};
    placement_init(&before, &f.input);
    f.input.node_count = 10;
    placement_init(&after, &f.input);
    assert_in_range(count_moved(&before, &after, 1024), 290, 307 * 115 / 100);
    placement_fini(&before);
    placement_fini(&after);
}

static void test_another_seed_is_another_placement(void **)
{
    struct fixture f;
    struct placement a;
    struct placement b;

    fixture_init(&f, 64, 3, 9);
    placement_init(&a, &f.input);
    f.seed[0] ^= 1;
    placement_init(&b, &f.input);
    assert_in_range(count_moved(&a, &b, 64), 64, 3 * 64);
    placement_fini(&a);
    placement_fini(&b);
}

/* Each member computes the fallbacks itself, so all releases must get the same ones. */
static void test_placements_equal_those_of_0_12(void **)
{
    struct prng prng = {.state = 12};
    uint64_t digest = 0;

    for (unsigned c = 0; c < CASES; c++) {
        struct fixture f;
        struct placement p;

        random_case(&prng, &f);
        placement_init(&p, &f.input);
        for (size_t i = 0; i < (size_t)f.input.partitions * p.order_count; i++)
            digest = prng_mix(digest + p.order[i] + 1);
        placement_fini(&p);
    }
    assert_int_equal(digest, UINT64_C(0x8add4e58a314618c));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_shares_are_proportional_to_weight),
        cmocka_unit_test(test_no_node_gets_more_than_one_copy_and_the_rest_goes_to_the_others),
        cmocka_unit_test(test_no_zone_gets_more_than_one_copy_where_zones_suffice),
        cmocka_unit_test(test_the_zone_limit_is_as_low_as_the_zones_allow),
        cmocka_unit_test(test_targets_are_whole_and_complete),
        cmocka_unit_test(test_places_any_members_within_their_limits),
        cmocka_unit_test(test_first_owners_are_spread_evenly),
        cmocka_unit_test(test_fallbacks_are_spread_over_the_other_nodes),
        cmocka_unit_test(test_a_joining_node_moves_little_more_than_its_share),
        cmocka_unit_test(test_another_seed_is_another_placement),
        cmocka_unit_test(test_placements_equal_those_of_0_12),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
