/* SPDX-License-Identifier: Apache-2.0
 *
 * The sites of a run, the lines between them, and their cuts. */
#include "repair/repair.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

enum {
    SECOND_US = 1000000,
    ROUND_TRIP_US_MIN = 30000,
    ROUND_TRIP_US_MAX = 150000,
    SCRIPTED_ROUND_TRIP_US = 100000,
    PATIENT_MS = 3000, /* the timeout of requests that must succeed */
    PAUSE_US_MIN = 40000,
    LINE_RATE_MIN = 1250000, /* in bytes a second, without a fault */
    RECONNECT_US = 3000000,  /* after a cut, until the nodes use the line again */
};

static uint32_t one_of(struct prng *prng, uint32_t a, uint32_t b, uint32_t c)
{
    return (uint32_t[]){a, b, c}[prng_below(prng, 3)];
}

static uint64_t between(struct prng *prng, uint64_t low, uint64_t high)
{
    return low + prng_below(prng, high - low + 1);
}

/* --- sites ---------------------------------------------------------------------------------- */

/* A run's cost grows with the square of its machines, so most runs have few. */
static void draw_size(struct sim_cluster *cluster, struct driver_config *config)
{
    static const struct {
        uint8_t founded, copies, spare;
    } sizes[] = {{1, 2, 1}, {1, 3, 0}, {2, 1, 1}, {2, 1, 2}, {2, 2, 0}, {2, 2, 1}, {2, 2, 2},
                 {2, 3, 0}, {2, 3, 0}, {2, 3, 1}, {2, 3, 2}, {3, 1, 0}, {3, 1, 1}, {3, 1, 3},
                 {3, 2, 0}, {3, 2, 1}, {3, 3, 0}, {4, 1, 1}, {4, 2, 0}, {5, 1, 1}};
    struct sim_regions *regions = &cluster->regions;
    uint64_t size = prng_below(&regions->prng, ARRAY_SIZE(sizes));

    while (cluster->options.overload && (sizes[size].founded == 1 || sizes[size].founded > 3))
        size = prng_below(&regions->prng, ARRAY_SIZE(sizes));
    regions->founded = sizes[size].founded;
    config->n_max = cluster->options.n_max ? MIN(cluster->options.n_max, 3U) : sizes[size].copies;
    config->nodes = regions->founded * config->n_max + sizes[size].spare;
    config->nodes_max = MIN(config->nodes + 5, DRIVER_NODES);
    config->wan_rate = one_of(&regions->prng, 0, 10 << 20, 60000);
    if (config->nodes <= 4 || cluster->options.loops || prng_chance(&regions->prng, 300000))
        return;
    for (unsigned i = 0; i < DRIVER_NODES; i++)
        config->loops[i] = 1;
}

/* The names are turned round, so that a site's index in the layout varies. */
static void draw_names(struct sim_cluster *cluster, struct driver_config *config)
{
    static const char *const names[SITES_MAX] = {"asia", "eu", "oceania", "sa", "us"};
    const uint64_t first =
        cluster->options.scripted ? 0 : prng_below(&cluster->regions.prng, SITES_MAX);

    for (unsigned site = 0; site < SITES_MAX; site++)
        config->regions[site] = names[(first + site) % SITES_MAX];
    if (cluster->regions.founded == 1)
        config->regions[0] = NULL;
}

/* Only the lines limit such a run. Its cost grows with their rate. */
static void draw_overload(struct sim_cluster *cluster, struct driver_config *config)
{
    struct sim_overload *overload = &cluster->regions.overload;
    struct prng *prng = &cluster->regions.prng;

    overload->kind = (enum overload_kind)(cluster->options.seed % OVERLOAD_KINDS);
    overload->bytes_per_s = one_of(prng, 250000, 500000, 1250000);
    overload->value_size = one_of(prng, 2000, 4000, 8000);
    config->wan_rate = 10 << 20;
    config->repair_bytes_per_s = 0;
    config->segment_bytes = 1 << 22;
}

void regions_draw(struct sim_cluster *cluster, struct driver_config *config)
{
    struct sim_regions *regions = &cluster->regions;
    const struct cluster_options *options = &cluster->options;
    bool is_drawn;

    regions->prng.state = options->seed ^ UINT64_C(0x726567696f6e7300);
    is_drawn = prng_chance(&regions->prng, 166667) && !options->no_regions;
    if (!(is_drawn && !options->scripted) && !options->regions && !options->overload)
        return;
    /* An overload replaces the usual run, so it would neither compact nor cancel anything. */
    cluster->options.overload |= !options->scripted && !options->faults && !options->all_features &&
                                 !options->erasing && !options->cancels && !options->additions &&
                                 !options->restarts && !options->wrong_clock &&
                                 prng_mix(~options->seed) % 50 == 0;
    regions->founded = options->regions;
    config->nodes_max = DRIVER_NODES;
    if (!options->scripted)
        draw_size(cluster, config);
    if (options->overload)
        draw_overload(cluster, config);
    draw_names(cluster, config);
}

void regions_place(struct sim_cluster *cluster, unsigned machine, unsigned site)
{
    if (cluster->regions.founded == 0)
        return;
    cluster->driver.machines[machine].site = site;
    cluster->regions.closed |= 1U << machine;
    cluster->network.sites[machine] = (uint8_t)site;
    cluster->checker.sites.machines[0] &= ~(1U << machine);
    cluster->checker.sites.machines[site] |= 1U << machine;
}

static void draw_line(struct sim_cluster *cluster, unsigned here, unsigned there)
{
    struct prng *prng = &cluster->regions.prng;
    struct network_line line = {.delay_us = SCRIPTED_ROUND_TRIP_US / 2};

    if (!cluster->options.scripted) {
        line.delay_us = (uint32_t)between(prng, ROUND_TRIP_US_MIN, ROUND_TRIP_US_MAX) / 2;
        line.bytes_per_s = one_of(prng, 100 << 20, 4 << 20, LINE_RATE_MIN);
        line.queue_us = one_of(prng, 20000, 100000, 300000);
    }
    if (cluster->options.overload)
        line.bytes_per_s = cluster->regions.overload.bytes_per_s;
    cluster->network.lines[here][there] = cluster->network.lines[there][here] = line;
}

void regions_init(struct sim_cluster *cluster)
{
    const char *const *names = cluster->driver.config.regions;
    struct sites *sites = &cluster->checker.sites;

    if (cluster->regions.founded == 0)
        return;
    sites->count = SITES_MAX;
    for (unsigned site = 0; site < SITES_MAX; site++) {
        sites->names[site] = names[site] ? names[site] : "default";
        for (unsigned other = 0; other < site; other++)
            draw_line(cluster, site, other);
    }
    for (unsigned i = 0; i < DRIVER_NODES; i++)
        regions_place(cluster, i, i < cluster->driver.nodes ? i % cluster->regions.founded : 0);
}

/* --- clients and faults --------------------------------------------------------------------- */

void regions_draw_clients(struct sim_cluster *cluster, struct workload_style *style)
{
    static const enum regions_weather weathers[10] = {REGIONS_CALM, REGIONS_CUTS, REGIONS_COMMANDS};
    struct sim_regions *regions = &cluster->regions;

    if (regions->founded == 0)
        return;
    style->value_size_max = MIN(style->value_size_max, 1500);
    if (cluster->options.scripted)
        return;
    if (cluster->options.overload) { /* the other clients add little to the load */
        regions->weather = REGIONS_OVERLOAD;
        style->pause_us_max = 400000;
        style->value_size_max = 64;
        return;
    }
    style->pause_us_max = MAX(style->pause_us_max, PAUSE_US_MIN);
    regions->weather = weathers[prng_below(&regions->prng, ARRAY_SIZE(weathers))];
    if (cluster->options.faults != 0 || cluster->options.sick_disks)
        regions->weather =
            cluster->options.faults == FAULT_MEMBERS ? REGIONS_COMMANDS : REGIONS_STORMY;
    if (regions->founded == 1 && regions->weather != REGIONS_STORMY)
        regions->weather = REGIONS_COMMANDS;
    if (faults_only_jitter(cluster->options.faults))
        regions->weather = REGIONS_JITTER;
    if (cluster->absences.enabled)
        regions->weather = REGIONS_STORMY;
    if (regions->weather != REGIONS_STORMY && regions->weather != REGIONS_JITTER)
        cluster->driver.config.purge_delay_ms = style->timeout_ms_max = PATIENT_MS;
}

void regions_draw_weather(struct sim_cluster *cluster)
{
    struct sim_regions *regions = &cluster->regions;
    struct region_clients *clients = &cluster->workload.regions;
    struct prng *prng = &regions->prng;
    const bool is_stormy = regions->weather == REGIONS_STORMY;

    if (regions->founded == 0)
        return;
    for (unsigned i = 0; i < WORKLOAD_CLIENTS; i++)
        cluster->workload.clients[i].site = i % MAX(regions->founded, 2U);
    regions->quorum = RPC_QUORUM_LOCAL;
    if (cluster->options.scripted)
        return;
    clients->prng.state = prng_next(prng);
    clients->wide_per_million = one_of(prng, 20000, 200000, 600000);
    clients->context_per_million = one_of(prng, 0, 100000, 400000);
    clients->roam_per_million = one_of(prng, 0, 20000, 200000);
    clients->failing_over = (unsigned)prng_next(prng);
    if (regions->weather == REGIONS_JITTER)
        return;
    clients->timeout_ms_min = is_stormy ? 0 : PATIENT_MS;
    regions->has_cuts =
        regions->weather == REGIONS_CUTS || (is_stormy && prng_chance(prng, 700000));
    regions->has_commands = regions->weather == REGIONS_COMMANDS || regions->founded == 1 ||
                            (is_stormy && prng_chance(prng, 600000));
    clients->has_cuts = regions->has_cuts;
    if (!is_stormy)
        cluster->faults.enabled = regions->has_commands ? FAULT_MEMBERS : 0;
    else if (!(cluster->faults.enabled & ~FAULT_MEMBERS))
        cluster->faults.enabled |= FAULT_BREAK;
}

/* --- cuts ----------------------------------------------------------------------------------- */

static void set_lines(struct sim_cluster *cluster)
{
    bool any = false;

    for (unsigned from = 0; from < SITES_MAX; from++) {
        for (unsigned to = 0; to < SITES_MAX; to++) {
            cluster->network.lines[from][to].cut =
                cluster->regions.cut_until_us[from][to] > cluster->heap.now_us;
            any |= cluster->network.lines[from][to].cut;
        }
    }
    region_clients_note(&cluster->workload.regions.cut_until_us, any,
                        cluster->heap.now_us + RECONNECT_US);
    cluster->faults.changed_us = cluster->heap.now_us;
}

void regions_cut(struct sim_cluster *cluster, unsigned from, unsigned to, uint64_t until_us)
{
    uint64_t *cut_until_us = &cluster->regions.cut_until_us[from][to];

    *cut_until_us = MAX(*cut_until_us, until_us);
    if (until_us < UINT64_MAX)
        heap_push_at(&cluster->heap, until_us, CLUSTER_REGIONS_KIND + REGIONS_MEND, 0, 0);
    set_lines(cluster);
    if (cluster->options.log)
        printf("%11.6f the line from site %u to site %u is cut until %.3f\n",
               (double)cluster->heap.now_us / 1e6, from, to, (double)until_us / 1e6);
}

bool regions_were_cut(const struct sim_cluster *cluster, unsigned a, unsigned b, uint64_t since_us)
{
    const uint64_t until_us =
        MAX(cluster->regions.cut_until_us[a][b], cluster->regions.cut_until_us[b][a]);

    return a != b && until_us > since_us - MIN(since_us, RECONNECT_US);
}

void regions_mend(struct sim_cluster *cluster)
{
    for (unsigned from = 0; from < SITES_MAX; from++) {
        uint64_t *until_us = cluster->regions.cut_until_us[from];

        for (unsigned to = 0; to < SITES_MAX; to++)
            until_us[to] = MIN(until_us[to], cluster->heap.now_us);
    }
    set_lines(cluster);
}

static unsigned draw_peopled_site(struct sim_cluster *cluster)
{
    return cluster->driver.machines[driver_pick(&cluster->regions.prng, cluster->driver.members)]
        .site;
}

/* A site is cut off from all others or from one, in both directions or in one. */
static void draw_cut(struct sim_cluster *cluster)
{
    struct prng *prng = &cluster->regions.prng;
    const unsigned site = draw_peopled_site(cluster), other = draw_peopled_site(cluster);
    const unsigned others =
        other != site && prng_chance(prng, 500000) ? 1U << other : ~(1U << site);
    const unsigned ways = prng_chance(prng, 600000) ? 3 : (unsigned)between(prng, 1, 2);
    uint64_t until_us = cluster->heap.now_us +
                        between(prng, SECOND_US / 10, one_of(prng, 1, 3, 8) * (uint64_t)SECOND_US);

    if (prng_chance(prng, 40000) && cluster->faults.wakes_us <= cluster->heap.now_us) {
        until_us += between(prng, 30, 120) * SECOND_US;
        cluster->faults.wakes_us = until_us;
    }
    for (unsigned i = 0; i < SITES_MAX; i++) {
        if (others >> i & 1 && ways & 1)
            regions_cut(cluster, site, i, until_us);
        if (others >> i & 1 && ways & 2)
            regions_cut(cluster, i, site, until_us);
    }
    cluster->regions.cuts++;
}

static void plan_cut(struct sim_cluster *cluster)
{
    heap_push_at(&cluster->heap,
                 cluster->heap.now_us + between(&cluster->regions.prng, 1, 4 * SECOND_US),
                 CLUSTER_REGIONS_KIND + REGIONS_CUT, 0, 0);
}

/* The clients and repair can fill such a line. This fault ends with the others. */
static void slow_lines_down(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < SITES_MAX * SITES_MAX; i++) {
        cluster->network.lines[i / SITES_MAX][i % SITES_MAX].bytes_per_s =
            one_of(&cluster->regions.prng, 60000, 125000, 250000);
    }
}

void regions_start(struct sim_cluster *cluster)
{
    struct sim_regions *regions = &cluster->regions;

    regions->has_slow_lines = regions->founded > 0 && regions->weather == REGIONS_STORMY &&
                              prng_chance(&regions->prng, 333333);
    if (regions->has_slow_lines)
        slow_lines_down(cluster);
    regions->running = true;
    regions->watches_calm = regions->weather == REGIONS_CALM;
    if (regions->weather == REGIONS_CALM || regions->weather == REGIONS_CUTS)
        cluster->workload.regions.local_us_max = ROUND_TRIP_US_MIN;
    if (regions->has_cuts)
        plan_cut(cluster);
}

void regions_stop(struct sim_cluster *cluster)
{
    cluster->regions.running = false;
    for (unsigned i = 0; i < SITES_MAX * SITES_MAX; i++) {
        uint64_t *until_us = &cluster->regions.cut_until_us[i / SITES_MAX][i % SITES_MAX];
        struct network_line *line = &cluster->network.lines[i / SITES_MAX][i % SITES_MAX];

        if (*until_us != cluster->faults.wakes_us)
            *until_us = MIN(*until_us, cluster->heap.now_us);
        line->bytes_per_s = MAX(line->bytes_per_s, LINE_RATE_MIN);
    }
    set_lines(cluster);
}

void regions_event(struct sim_cluster *cluster, const struct heap_event *event)
{
    if (event->kind == CLUSTER_REGIONS_KIND + REGIONS_MEND) {
        set_lines(cluster);
    } else if (event->kind == CLUSTER_REGIONS_KIND + REGIONS_WRITE) {
        overload_event(cluster);
    } else if (cluster->regions.running) {
        draw_cut(cluster);
        plan_cut(cluster);
    }
}

uint64_t regions_far_us(const struct sim_cluster *cluster)
{
    return cluster->regions.founded > 0 ? REPAIR_FAR_INTERVAL_MS * UINT64_C(1000) : 0;
}

void regions_print(const struct sim_cluster *cluster)
{
    static const char *const weathers[] = {"stormy",        "calm",        "only cuts",
                                           "only commands", "only jitter", "overload"};
    const struct sim_regions *regions = &cluster->regions;

    if (regions->founded > 0) {
        printf("  regions: %u at first, %s%s, wan_rate %llu, %u cuts, %u "
               "added or removed, %u lags "
               "checked\n",
               regions->founded, weathers[regions->weather],
               regions->has_slow_lines ? ", slow lines" : "",
               (unsigned long long)cluster->driver.config.wan_rate, regions->cuts, regions->changes,
               regions->lags_checked);
    }
    if (regions->weather == REGIONS_OVERLOAD) {
        static const char *const kinds[] = {"a cut", "wide writes", "local writes"};
        const struct network_line *line = &cluster->network.lines[0][1];

        printf("  overload: by %s, %u writes of %zu bytes; %llu bytes/s, round trip %u ms, queue "
               "%u ms\n",
               kinds[regions->overload.kind], regions->overload.answered,
               regions->overload.value_size, (unsigned long long)line->bytes_per_s,
               line->delay_us / 500, line->queue_us / 1000);
    }
}
