/* SPDX-License-Identifier: Apache-2.0
 *
 * Simulates a hundred gossip machines and checks what gossip promises: how soon a death and a
 * change are known, that nobody alive is buried, what idling costs, how soon a split heals, and
 * that a seed repeats its run. Exits with 1 when a bar is missed.
 *
 *     sim_gossip [--seed N] [--quick] [--only SCENARIO] [--mutant NAME | --mutants]
 *
 * `--mutant` breaks the machines on purpose and runs the scenario that must notice; `--mutants`
 * does so with each and exits with 1 if one passes unnoticed. */
#include "tests/sim/world/gossip_world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { NODES = 100, SAMPLES_MAX = 2000 };

enum {
    BAR_DEAD_MS = 8000,
    BAR_CHANGE_MS = 500,
    BAR_IDLE_BYTES = 500, /* a node and second */
    BAR_HEAL_MS = 5000,
    BAR_JOIN_MS = 10000,
};

struct options {
    uint64_t seed;
    bool quick;
    bool mutants;
    const char *only;
    enum world_mutant mutant;
};

struct samples {
    unsigned count;
    uint64_t ms[SAMPLES_MAX];
};

struct run {
    const struct options *options;
    enum world_mutant mutant;
    bool missed; /* some bar */
};

static const uint32_t losses[] = {0, 50000, 250000};

/* How much of something to try: a broken machine shows soon. */
static unsigned amount(const struct run *run, unsigned quick, unsigned full)
{
    if (run->mutant != MUTANT_NONE)
        return MAX(quick / 10, 1);
    return run->options->quick ? quick : full;
}

/* At how many of `losses`, of the `all` that a scenario looks at. */
static unsigned losses_count(const struct run *run, unsigned all)
{
    return run->mutant != MUTANT_NONE ? 1 : all;
}

static int compare_ms(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;

    return (left > right) - (left < right);
}

static uint64_t percentile(struct samples *samples, unsigned percent)
{
    assert(samples->count > 0);

    qsort(samples->ms, samples->count, sizeof(samples->ms[0]), compare_ms);
    return samples->ms[(samples->count * percent + 99) / 100 - 1]; /* nearest rank */
}

static void check(struct run *run, const char *what, uint64_t value, uint64_t bar)
{
    bool met = value <= bar;

    printf("  %-52s %8" PRIu64 "  bar %8" PRIu64 "  %s\n", what, value, bar, met ? "ok" : "MISSED");
    run->missed = run->missed || !met;
}

static void check_samples(struct run *run, const char *what, struct samples *samples, uint64_t bar)
{
    char line[80];

    (void)snprintf(line, sizeof(line), "%s: p50 %" PRIu64 " ms, max %" PRIu64 " ms, p99 in ms",
                   what, percentile(samples, 50), percentile(samples, 100));
    check(run, line, percentile(samples, 99), bar);
}

static uint64_t timed(struct world *world, uint64_t limit_ms,
                      bool (*done)(struct world *, unsigned node), unsigned node)
{
    uint64_t started_us = world->heap.now_us;

    if (!world_run(world, limit_ms * 1000, done, node))
        return limit_ms;
    return (world->heap.now_us - started_us + 999) / 1000;
}

/* A cluster in which everybody knows everybody; how long that took. */
static uint64_t assemble(struct run *run, struct world *world, unsigned count, uint32_t loss)
{
    uint64_t took_ms;

    world_init(world, count, run->options->seed, run->mutant);
    world_set_loss(world, loss);
    for (unsigned i = 0; i < count; i++)
        world_start(world, i);
    took_ms = timed(world, 60000, world_is_whole, 0);
    (void)world_run(world, 10 * (uint64_t)WORLD_SECOND_US, NULL, 0);
    return took_ms;
}

static unsigned pick_node(struct world *world)
{
    return (unsigned)prng_below(&world->prng, world->count);
}

static void run_join(struct run *run)
{
    for (unsigned i = 0; i < losses_count(run, ARRAY_SIZE(losses)); i++) {
        struct world world;
        char line[80];

        (void)snprintf(line, sizeof(line), "all join at once, loss %u %%, ms", losses[i] / 10000);
        check(run, line, assemble(run, &world, NODES, losses[i]), BAR_JOIN_MS);
        world_fini(&world);
    }
}

static void run_detect(struct run *run)
{
    unsigned kills = amount(run, 15, 100);

    for (unsigned i = 0; i < losses_count(run, ARRAY_SIZE(losses)); i++) {
        struct world world;
        struct samples samples = {0};
        char line[80];

        (void)assemble(run, &world, NODES, losses[i]);
        for (unsigned k = 0; k < kills; k++) {
            unsigned node = pick_node(&world);

            world_kill(&world, node);
            samples.ms[samples.count++] = timed(&world, 40000, world_knows_dead, node);
            world_start(&world, node);
            (void)world_run(&world, 20 * (uint64_t)WORLD_SECOND_US, world_is_whole, 0);
            (void)world_run(&world, prng_below(&world.prng, WORLD_SECOND_US), NULL, 0);
        }
        (void)snprintf(line, sizeof(line), "dead everywhere, loss %u %%", losses[i] / 10000);
        check_samples(run, line, &samples, BAR_DEAD_MS);
        world_fini(&world);
    }
}

static void run_change(struct run *run)
{
    unsigned changes = amount(run, 200, 1000);

    for (unsigned i = 0; i < losses_count(run, ARRAY_SIZE(losses)); i++) {
        struct world world;
        struct samples samples = {0};
        char line[80];

        (void)assemble(run, &world, NODES, losses[i]);
        for (unsigned k = 0; k < changes; k++) {
            unsigned node = pick_node(&world);

            world_change(&world, node);
            samples.ms[samples.count++] = timed(&world, 40000, world_knows_payload, node);
            (void)world_run(&world, prng_below(&world.prng, WORLD_SECOND_US), NULL, 0);
        }
        (void)snprintf(line, sizeof(line), "change everywhere, loss %u %%", losses[i] / 10000);
        check_samples(run, line, &samples, BAR_CHANGE_MS);
        if (losses[i] <= 50000)
            check(run, "  and the slowest, ms", percentile(&samples, 100), BAR_CHANGE_MS);
        world_fini(&world);
    }
}

static void run_quiet(struct run *run)
{
    uint64_t minutes = amount(run, 20, 60);
    struct world world;

    (void)assemble(run, &world, NODES, 50000);
    world.false_deaths = 0;
    world.false_suspects = 0;
    (void)world_run(&world, minutes * 60 * WORLD_SECOND_US, NULL, 0);
    printf("  false suspicions in %" PRIu64 " min at 5 %% loss, views: %" PRIu64 "\n", minutes,
           world.false_suspects);
    check(run, "false deaths meanwhile", world.false_deaths, 0);
    world_fini(&world);
}

static void run_lossy(struct run *run)
{
    uint64_t minutes = amount(run, 3, 60);
    struct world world;
    uint64_t sent;

    (void)assemble(run, &world, NODES, 250000);
    world.false_deaths = 0;
    world.false_suspects = 0;
    sent = world_sent_size(&world);
    (void)world_run(&world, minutes * 60 * (uint64_t)WORLD_SECOND_US, NULL, 0);
    sent = world_sent_size(&world) - sent;
    printf("  at 25 %% loss, %" PRIu64 " min: false suspicions %" PRIu64
           ", bytes a node and second %" PRIu64 "\n",
           minutes, world.false_suspects / NODES, sent / NODES / (minutes * 60));
    /* A hundred views are one verdict: at most one an hour in the whole cluster. */
    check(run, "false deaths at 25 % loss, views", world.false_deaths, NODES * minutes / 60);
    world_fini(&world);
}

static void run_idle(struct run *run)
{
    uint64_t seconds = amount(run, 60, 600);

    for (unsigned i = 0; i < losses_count(run, 2); i++) {
        struct world world;
        uint64_t sent;
        char line[80];

        (void)assemble(run, &world, NODES, losses[i]);
        sent = world_sent_size(&world);
        (void)world_run(&world, seconds * WORLD_SECOND_US, NULL, 0);
        sent = world_sent_size(&world) - sent;
        (void)snprintf(line, sizeof(line), "idle at loss %u %%, bytes a node and second",
                       losses[i] / 10000);
        check(run, line, sent / NODES / seconds, BAR_IDLE_BYTES);
        world_fini(&world);
    }
}

static void split_once(struct world *world, struct samples *samples)
{
    uint8_t group[NODES];
    unsigned left = NODES / 2;

    for (unsigned i = 0; i < NODES; i++) { /* a random half */
        group[i] = prng_below(&world->prng, NODES - i) < left;
        left -= group[i];
    }
    world->expect_dead = true;
    network_split(&world->network, group);
    (void)world_run(world, 60 * (uint64_t)WORLD_SECOND_US, NULL, 0);
    network_heal(&world->network);
    samples->ms[samples->count++] = timed(world, 40000, world_is_whole, 0);
    (void)world_run(world, 10 * (uint64_t)WORLD_SECOND_US, NULL, 0);
    world->expect_dead = false;
}

static void run_split(struct run *run)
{
    unsigned splits = amount(run, 3, 20);

    for (unsigned i = 0; i < losses_count(run, 2); i++) {
        struct world world;
        struct samples samples = {0};
        char line[80];

        (void)assemble(run, &world, NODES, losses[i]);
        for (unsigned k = 0; k < splits; k++)
            split_once(&world, &samples);
        (void)snprintf(line, sizeof(line), "whole after a split, loss %u %%", losses[i] / 10000);
        check_samples(run, line, &samples, BAR_HEAL_MS);
        world_fini(&world);
    }
}

/* Ten nodes stand still for two seconds of twelve: slow, not dead. */
static void run_frozen(struct run *run)
{
    unsigned rounds = amount(run, 15, 300);
    struct world world;

    (void)assemble(run, &world, NODES, 0);
    world.false_deaths = 0;
    for (unsigned i = 0; i < rounds; i++) {
        for (unsigned node = 0; node < 10; node++)
            world_freeze(&world, node, 2 * (uint64_t)WORLD_SECOND_US);
        (void)world_run(&world, 12 * (uint64_t)WORLD_SECOND_US, NULL, 0);
    }
    check(run, "frozen 2 s of 12 s: deaths of those never frozen, views", world.false_deaths_awake,
          0);
    check(run, "frozen 2 s of 12 s: deaths of the frozen, views", world.false_deaths, rounds);
    world_freeze(&world, 20, 30 * (uint64_t)WORLD_SECOND_US);
    (void)world_run(&world, 29 * (uint64_t)WORLD_SECOND_US, NULL, 0);
    check(run, "frozen for 30 s, not known dead", !world_knows_dead(&world, 20), 0);
    (void)world_run(&world, WORLD_SECOND_US, NULL, 0);
    check(run, "frozen for 30 s, then whole within ms", timed(&world, 40000, world_is_whole, 0),
          BAR_HEAL_MS);
    world_fini(&world);
}

/* Nodes stop in good order and come back; others are removed, and must not. */
static void run_farewell(struct run *run)
{
    unsigned rounds = amount(run, 20, 80);
    struct world world;
    struct samples left = {0};
    struct samples removed = {0};
    unsigned returned = 0;

    (void)assemble(run, &world, NODES, 50000);
    for (unsigned i = 0; i < rounds; i++) {
        unsigned node = pick_node(&world);

        world_leave(&world, node);
        left.ms[left.count++] = timed(&world, 5000, world_knows_left, node);
        world_start(&world, node);
        (void)world_run(&world, 10 * (uint64_t)WORLD_SECOND_US, world_is_whole, 0);
    }
    for (unsigned node = NODES - rounds; node < NODES; node++) { /* none of the seeds */
        world_kill(&world, node);
        world_remove(&world, 0, node);
        removed.ms[removed.count++] = timed(&world, 5000, world_knows_removed, node);
        world_start(&world, node);
        (void)world_run(&world, 2 * (uint64_t)WORLD_SECOND_US, NULL, 0);
        returned += !world_knows_removed(&world, node);
        world_kill(&world, node);
    }
    check_samples(run, "stop in good order known everywhere", &left, BAR_CHANGE_MS);
    check_samples(run, "removal known everywhere", &removed, BAR_CHANGE_MS);
    check(run, "removed nodes that came back", returned, 0);
    world_fini(&world);
}

static uint64_t eventful_trace(struct run *run)
{
    struct world world;
    uint64_t trace;
    uint8_t group[WORLD_NODES_MAX] = {1, 1, 1, 1, 1};

    (void)assemble(run, &world, 20, 100000);
    world_kill(&world, 3);
    world_freeze(&world, 7, 3 * (uint64_t)WORLD_SECOND_US);
    world_change(&world, 5);
    (void)world_run(&world, 10 * (uint64_t)WORLD_SECOND_US, NULL, 0);
    network_split(&world.network, group);
    (void)world_run(&world, 20 * (uint64_t)WORLD_SECOND_US, NULL, 0);
    network_heal(&world.network);
    world_start(&world, 3);
    (void)world_run(&world, 20 * (uint64_t)WORLD_SECOND_US, NULL, 0);
    trace = world.heap.trace;
    world_fini(&world);
    return trace;
}

static void run_repeat(struct run *run)
{
    uint64_t first = eventful_trace(run);
    uint64_t second = eventful_trace(run);

    printf("  trace %016" PRIx64 "\n", first);
    check(run, "runs of one seed that differ", first != second, 0);
}

static const struct {
    const char *name;
    void (*run)(struct run *run);
} scenarios[] = {
    {"join", run_join},     {"detect", run_detect}, {"change", run_change},
    {"quiet", run_quiet},   {"lossy", run_lossy},   {"idle", run_idle},
    {"split", run_split},   {"frozen", run_frozen}, {"farewell", run_farewell},
    {"repeat", run_repeat},
};

static const struct {
    const char *name;
    const char *caught_by;
} mutants[MUTANT_COUNT] = {
    [MUTANT_NONE] = {"none", ""},
    [MUTANT_NO_PROBE] = {"no-probe", "detect"},
    [MUTANT_SLOW_GOSSIP] = {"slow-gossip", "change"},
    [MUTANT_NO_REFUTE] = {"no-refute", "quiet"},
    [MUTANT_CHATTY] = {"chatty", "idle"},
    [MUTANT_NO_RECONNECT] = {"no-reconnect", "split"},
    [MUTANT_FORGIVES] = {"forgives", "farewell"},
    [MUTANT_UNSEEDED] = {"unseeded", "repeat"},
};

/* True when every bar of the scenarios run was met. */
static bool run_scenarios(const struct options *options, enum world_mutant mutant, const char *only)
{
    struct run run = {.options = options, .mutant = mutant};

    for (unsigned i = 0; i < ARRAY_SIZE(scenarios); i++) {
        if (only != NULL && strcmp(only, scenarios[i].name) != 0)
            continue;
        printf("%s\n", scenarios[i].name);
        scenarios[i].run(&run);
        (void)fflush(stdout);
    }
    return !run.missed;
}

static bool run_mutants(const struct options *options)
{
    bool all_caught = true;

    for (unsigned i = MUTANT_NONE + 1; i < MUTANT_COUNT; i++) {
        bool caught;

        printf("mutant %s, to be caught by ", mutants[i].name);
        caught = !run_scenarios(options, (enum world_mutant)i, mutants[i].caught_by);
        printf("  %s\n", caught ? "caught" : "NOT CAUGHT");
        all_caught = all_caught && caught;
    }
    return all_caught;
}

static bool find_mutant(const char *name, struct options *options)
{
    for (unsigned i = 0; i < MUTANT_COUNT; i++) {
        if (strcmp(name, mutants[i].name) != 0)
            continue;
        options->mutant = (enum world_mutant)i;
        return true;
    }
    return false;
}

static bool find_scenario(const char *name, struct options *options)
{
    for (unsigned i = 0; i < ARRAY_SIZE(scenarios); i++) {
        if (strcmp(name, scenarios[i].name) == 0)
            options->only = name;
    }
    return options->only != NULL;
}

/* How many arguments an option took; 0: it is none. */
static int parse_option(const char *name, const char *value, struct options *options)
{
    bool quick = strcmp(name, "--quick") == 0;
    bool all_mutants = strcmp(name, "--mutants") == 0;

    if (quick || all_mutants) {
        options->quick = options->quick || quick;
        options->mutants = options->mutants || all_mutants;
        return 1;
    }
    if (strcmp(name, "--seed") == 0 && value[0] != 0) {
        options->seed = strtoull(value, NULL, 0);
        return 2;
    }
    if (strcmp(name, "--mutant") == 0)
        return find_mutant(value, options) ? 2 : 0;
    if (strcmp(name, "--only") == 0)
        return find_scenario(value, options) ? 2 : 0;
    return 0;
}

static bool parse(int count, char **arguments, struct options *options)
{
    int taken;

    for (int i = 1; i < count; i += taken) {
        taken = parse_option(arguments[i], i + 1 < count ? arguments[i + 1] : "", options);
        if (taken == 0)
            return false;
    }
    return true;
}

int main(int count, char **arguments)
{
    struct options options = {.seed = 1};
    bool passed;

    if (!parse(count, arguments, &options)) {
        (void)fprintf(stderr, "usage: sim_gossip [--seed N] [--quick] [--only SCENARIO] "
                              "[--mutant NAME | --mutants]\n");
        return 2;
    }
    printf("seed %" PRIu64 "%s\n", options.seed, options.quick ? ", quick" : "");
    if (options.mutants) {
        passed = run_mutants(&options);
    } else {
        if (options.mutant != MUTANT_NONE && options.only == NULL)
            options.only = mutants[options.mutant].caught_by;
        passed = run_scenarios(&options, options.mutant, options.only);
    }
    printf("%s\n", passed ? "passed" : "FAILED");
    return passed ? 0 : 1;
}
