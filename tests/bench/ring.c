/* SPDX-License-Identifier: Apache-2.0
 *
 * How evenly a layout spreads its partitions, and how many copies move when one node joins or
 * leaves, both against the best that could be had. Judges the bars below and fails if one is
 * missed. `--quick` draws fewer seeds and leaves out what is only printed. */
#include "proto/base/bits.h"
#include "proto/base/memory.h"
#include "proto/base/prng.h"
#include "ring/layout.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { N_MAX = 3, NODES_MAX = 51, SEEDS_MAX = 100 };

static const unsigned sizes[] = {3, 5, 6, 10, 50};
static const unsigned partition_counts[] = {256, 1024, 4096};
static const unsigned zone_counts[] = {1, 3};

struct options {
    bool quick;
    unsigned seeds;
};

struct table {
    unsigned count;
    struct layout_member members[NODES_MAX];
};

struct row {
    unsigned partitions, nodes, zones;
    bool weighted;
};

/* Ratios to the optimum, one per seed that had such a change. */
struct sample {
    unsigned count;
    double at[SEEDS_MAX];
};

struct result {
    double load;    /* the highest load / fair share of any node and seed */
    double primary; /* the same of first owners */
    struct sample join, leave, emptied;
    unsigned zones_shared; /* partitions with two owners in one zone, though zones suffice */
    double build_ms;       /* mean */
};

struct bars {
    bool judged;
    double load, movement, movement_max;
};

static struct bars bars_of(const struct row *row)
{
    if (row->nodes <= 10 && row->partitions == 1024)
        return (struct bars){.judged = true, .load = 1.03, .movement = 1.15, .movement_max = 4};
    if (row->nodes == 50 && row->partitions == 4096)
        return (struct bars){.judged = true, .load = 1.06, .movement = 1.2, .movement_max = 4};
    return (struct bars){0};
}

static uint32_t weight_of(const struct row *row, unsigned index)
{
    return row->weighted ? 100u << (index / row->zones % 3) : 100;
}

static void add_member(struct table *table, struct prng *prng, unsigned zone, uint32_t weight)
{
    struct layout_member *member = &table->members[table->count++];

    assert(table->count <= NODES_MAX);
    *member = (struct layout_member){.id = prng_next(prng) | 1, .rev = 1, .weight = weight};
    (void)snprintf(member->name, sizeof(member->name), "n%u", table->count);
    (void)snprintf(member->zone, sizeof(member->zone), "z%u", zone);
}

static struct layout *build(const struct row *row, uint64_t seed, const struct table *table)
{
    struct layout_parameters parameters = {.n_max = N_MAX, .partitions = row->partitions};
    struct layout *layout;

    memcpy(parameters.ring_seed, &seed, sizeof(seed));
    if (layout_new(&parameters, 1, table->members, table->count, &layout) != 0)
        abort();
    return layout;
}

static unsigned zone_number(const struct layout_member *member)
{
    return (unsigned)(member->zone[1] - '0');
}

/* Slots of one zone at a water level, before its own limit. */
static double zone_level(const struct table *table, unsigned zone, double level, double whole)
{
    double sum = 0;

    for (unsigned i = 0; i < table->count; i++) {
        if (zone_number(&table->members[i]) == zone)
            sum += MIN(level * table->members[i].weight, whole);
    }
    return sum;
}

static unsigned zone_size(const struct table *table, unsigned zone)
{
    unsigned size = 0;

    for (unsigned i = 0; i < table->count; i++)
        size += zone_number(&table->members[i]) == zone;
    return size;
}

/* How many owners of a partition a zone must take at most, if all take as few as they can. */
static unsigned zone_limit(const struct row *row, const struct table *table)
{
    unsigned limit = 0;
    unsigned room = 0;

    while (room < MIN(N_MAX, table->count)) {
        limit++;
        room = 0;
        for (unsigned z = 0; z < row->zones; z++)
            room += MIN(limit, zone_size(table, z));
    }
    return limit;
}

/* Fair shares in slots, by bisection: on purpose not the way that ring/ computes them. */
static void fair_shares(const struct row *row, const struct table *table, double *ret_shares)
{
    double whole = row->partitions;
    double wanted = MIN(N_MAX, table->count) * whole;
    double limit = zone_limit(row, table) * whole;
    double low = 0;
    double high = whole;

    for (unsigned round = 0; round < 100; round++) {
        double level = (low + high) / 2;
        double sum = 0;

        for (unsigned z = 0; z < row->zones; z++)
            sum += MIN(zone_level(table, z, level, whole), limit);
        *(sum < wanted ? &low : &high) = level;
    }
    for (unsigned z = 0; z < row->zones; z++) {
        double zone_low = 0;
        double zone_high = high;

        for (unsigned round = 0; round < 100; round++) {
            double level = (zone_low + zone_high) / 2;

            *(zone_level(table, z, level, whole) < limit ? &zone_low : &zone_high) = level;
        }
        for (unsigned i = 0; i < table->count; i++) {
            if (zone_number(&table->members[i]) == z)
                ret_shares[i] = MIN(zone_high * table->members[i].weight, whole);
        }
    }
}

static bool owns(const struct layout *layout, unsigned partition, uint64_t id)
{
    const uint16_t *owners = layout->owners + (size_t)partition * layout->owner_count;

    for (unsigned k = 0; k < layout->owner_count; k++) {
        if (layout->members[owners[k]].id == id)
            return true;
    }
    return false;
}

static void measure_load(const struct row *row, const struct table *table,
                         const struct layout *layout, struct result *result)
{
    double shares[NODES_MAX];

    fair_shares(row, table, shares);
    for (unsigned i = 0; i < table->count; i++) {
        int index = layout_find(layout, table->members[i].id);
        unsigned load = 0;
        unsigned primary = 0;

        for (unsigned p = 0; p < row->partitions; p++) {
            load += owns(layout, p, table->members[i].id);
            primary += layout->owners[(size_t)p * layout->owner_count] == index;
        }
        result->load = MAX(result->load, load / shares[i]);
        result->primary = MAX(result->primary, primary * layout->owner_count / shares[i]);
    }
    for (unsigned p = 0; p < row->partitions && row->zones >= N_MAX; p++) {
        unsigned seen = 0;

        for (unsigned k = 0; k < layout->owner_count; k++) {
            unsigned member = layout->owners[(size_t)p * layout->owner_count + k];

            seen |= 1u << zone_number(&layout->members[member]);
        }
        result->zones_shared += BITS_COUNT(seen) < layout->owner_count;
    }
}

/* Copies that have a new holder. */
static double moved(const struct layout *before, const struct layout *after)
{
    unsigned count = 0;

    for (unsigned p = 0; p < after->parameters.partitions; p++) {
        for (unsigned k = 0; k < after->owner_count; k++) {
            unsigned member = after->owners[(size_t)p * after->owner_count + k];

            count += !owns(before, p, after->members[member].id);
        }
    }
    return count;
}

/* What must move at the least: what each node's fair share grows by. */
static double optimum(const struct row *row, const struct table *before, const struct table *after)
{
    double old[NODES_MAX];
    double new[NODES_MAX];
    double sum = 0;

    fair_shares(row, before, old);
    fair_shares(row, after, new);
    for (unsigned i = 0; i < after->count; i++) {
        double had = 0;

        for (unsigned j = 0; j < before->count; j++) {
            if (before->members[j].id == after->members[i].id)
                had = old[j];
        }
        sum += MAX(0, new[i] - had);
    }
    return sum;
}

static void measure_change(const struct row *row, uint64_t seed, const struct table *before,
                           const struct table *after, struct sample *sample)
{
    struct layout *old = build(row, seed, before);
    struct layout *new = build(row, seed, after);
    double least = optimum(row, before, after);
    double count = moved(old, new);

    assert(sample->count < SEEDS_MAX);
    if (least >= 0.5)
        sample->at[sample->count++] = count / least;
    else if (count > 0)
        sample->at[sample->count++] = 1e9;
    layout_free(old);
    layout_free(new);
}

static void measure_seed(const struct row *row, uint64_t seed, struct result *result)
{
    struct prng prng = {.state = seed};
    struct table table = {0};
    struct table joined;
    struct table left;
    struct layout *layout;
    unsigned leaver;

    for (unsigned i = 0; i < row->nodes; i++)
        add_member(&table, &prng, i % row->zones, weight_of(row, i));
    layout = build(row, seed, &table);
    measure_load(row, &table, layout, result);
    layout_free(layout);

    joined = table;
    add_member(&joined, &prng, (unsigned)prng_below(&prng, row->zones),
               weight_of(row, (unsigned)prng_below(&prng, row->nodes)));
    measure_change(row, seed, &table, &joined, &result->join);

    left = table;
    leaver = (unsigned)prng_below(&prng, row->nodes);
    left.members[leaver] = left.members[--left.count];
    measure_change(row, seed, &table, &left,
                   zone_size(&left, leaver % row->zones) ? &result->leave : &result->emptied);
}

static int compare_doubles(const void *a, const void *b)
{
    double x = *(const double *)a;
    double y = *(const double *)b;

    return x < y ? -1 : x > y;
}

/* Sorted samples give their median and maximum; 0 when there are none. */
static double median(const struct sample *sample)
{
    return sample->count ? sample->at[sample->count / 2] : 0;
}

static double maximum(const struct sample *sample)
{
    return sample->count ? sample->at[sample->count - 1] : 0;
}

static bool passes(const struct bars *bars, const struct result *result)
{
    if (result->zones_shared)
        return false;
    if (!bars->judged)
        return true;
    return result->load <= bars->load && median(&result->join) <= bars->movement &&
           median(&result->leave) <= bars->movement &&
           maximum(&result->join) <= bars->movement_max &&
           maximum(&result->leave) <= bars->movement_max;
}

static bool run_row(const struct row *row, const struct options *options)
{
    struct bars bars = bars_of(row);
    struct result result = {0};
    clock_t start = clock();
    bool pass;

    if (options->quick && !bars.judged)
        return true;
    for (unsigned s = 1; s <= options->seeds; s++)
        measure_seed(row, s * UINT64_C(0x9e3779b97f4a7c15), &result);
    result.build_ms = 1e3 * (double)(clock() - start) / CLOCKS_PER_SEC / options->seeds / 5;
    qsort(result.join.at, result.join.count, sizeof(double), compare_doubles);
    qsort(result.leave.at, result.leave.count, sizeof(double), compare_doubles);
    qsort(result.emptied.at, result.emptied.count, sizeof(double), compare_doubles);
    pass = passes(&bars, &result);
    printf("%5u %3u %2u %-5s  %.3f %.3f  %.2f %.2f  %.2f %.2f  %.2f  %6.1f  %s\n", row->partitions,
           row->nodes, row->zones, row->weighted ? "1:2:4" : "equal", result.load, result.primary,
           median(&result.join), maximum(&result.join), median(&result.leave),
           maximum(&result.leave), median(&result.emptied), result.build_ms,
           !pass         ? "FAIL"
           : bars.judged ? "PASS"
                         : "-");
    return pass;
}

int main(int argc, char **argv)
{
    struct options options = {.seeds = SEEDS_MAX};
    unsigned zones = ARRAY_SIZE(zone_counts);
    unsigned row_count = ARRAY_SIZE(partition_counts) * ARRAY_SIZE(sizes) * zones * 2;
    unsigned failed = 0;

    if (argc > 1 && strcmp(argv[1], "--quick") == 0)
        options = (struct options){.quick = true, .seeds = 7};
    if (hash_start() < 0)
        return 2;
    printf("    Q   S  Z weight load  first  join  max   leave max   empty     ms\n");
    for (unsigned i = 0; i < row_count; i++) {
        struct row row = {.weighted = i % 2,
                          .zones = zone_counts[i / 2 % zones],
                          .nodes = sizes[i / 2 / zones % ARRAY_SIZE(sizes)],
                          .partitions = partition_counts[i / 2 / zones / ARRAY_SIZE(sizes)]};

        failed += !run_row(&row, &options);
    }
    printf("%u rows failed, %u seeds each\n", failed, options.seeds);
    return failed ? 1 : 0;
}
