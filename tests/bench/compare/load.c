/* SPDX-License-Identifier: Apache-2.0
 *
 *     compare_load shoal|shoal-r1|redis|etcd RECORDS PORT...
 *
 * Reads one workload from each line of standard input, runs it in a closed loop, and prints one
 * line of JSON. The connections stay open from one workload to the next.
 *
 *     fill                     writes each record once
 *     mix MILLISECONDS READS   reads (READS per cent) and updates, of records drawn as YCSB does
 *     fill-conditional         creates each record once, if it is absent
 *     conditional MILLISECONDS conditional writes; each record belongs to one client */
#include "tests/bench/compare/load.h"

#include "deploy/tool/cli/histogram.h"
#include "proto/base/memory.h"
#include "proto/base/prng.h"
#include "proto/client/shoal.h"

#include <err.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

/* Values are cut from a pool of random text. It is large, so that two records in one block of a
 * store hardly ever share a piece that compression could remove. */
enum { POOL_SIZE = 16 << 20 };

struct workload {
    bool fills, conditional;
    uint64_t read_percent, end_us;
};

struct client {
    uint64_t record, sent_us;
    uint64_t turns; /* requests of this workload */
};

static struct {
    const struct driver *driver;
    uint64_t records;
    uint64_t *versions; /* by record */
    uint8_t pool[POOL_SIZE + VALUE_SIZE];
    struct prng prng;
    struct workload workload;
    struct client clients[CLIENTS];
    unsigned under_way;
    struct histogram latencies;
} load;

/* YCSB's "scrambled Zipfian" distribution. It draws a rank among 10^10 items with the exponent
 * 0.99, by the method of Gray et al., "Quickly Generating Billion-Record Synthetic Databases", and
 * hashes the rank to a record. The most popular record gets 3.8 % of the requests. */
static uint64_t draw_zipfian(void)
{
    const double items = 1e10, theta = 0.99;
    const double zeta_items = 26.469028; /* the sum of 1 / i^theta over all items */
    const double zeta_two = 1 + pow(0.5, theta);
    const double eta = (1 - pow(2 / items, 1 - theta)) / (1 - zeta_two / zeta_items);
    const double uniform = (double)(prng_next(&load.prng) >> 11) * 0x1p-53;
    uint64_t rank = uniform * zeta_items >= 1;

    if (uniform * zeta_items >= zeta_two)
        rank = (uint64_t)(items * pow(eta * uniform - eta + 1, 1 / (1 - theta)));
    return prng_mix(rank) % load.records;
}

/* Begins the client's next request, unless its part of the workload is over. */
static void send_next(unsigned index)
{
    const struct workload *workload = &load.workload;
    const uint64_t own_records = (load.records - index + CLIENTS - 1) / CLIENTS;
    struct client *client = &load.clients[index];
    struct operation operation = {.kind = OPERATION_UPDATE};

    if (workload->fills ? client->turns == own_records : shoal_now_us() >= workload->end_us)
        return;
    if (workload->fills)
        client->record = index + CLIENTS * client->turns;
    else if (workload->conditional)
        client->record = index + CLIENTS * prng_below(&load.prng, own_records);
    else
        client->record = draw_zipfian();
    if (workload->conditional)
        operation.kind = OPERATION_CONDITIONAL;
    else if (prng_below(&load.prng, 100) < workload->read_percent)
        operation.kind = OPERATION_READ;
    (void)snprintf(operation.key, sizeof(operation.key), "user%012" PRIu32,
                   (uint32_t)client->record);
    operation.value = load.pool + prng_below(&load.prng, POOL_SIZE);
    operation.version = load.versions[client->record];
    client->turns++;
    client->sent_us = shoal_now_us();
    load.under_way++;
    load.driver->send(index, &operation);
}

void load_answered(unsigned client, uint64_t version)
{
    histogram_add(&load.latencies, shoal_now_us() - load.clients[client].sent_us);
    if (load.workload.conditional)
        load.versions[load.clients[client].record] = version;
    load.under_way--;
    send_next(client);
}

static struct workload parse_workload(char *line)
{
    char *rest = NULL;
    const char *name = strtok_r(line, " \n", &rest);
    struct workload workload = {.fills = name && strncmp(name, "fill", strlen("fill")) == 0,
                                .conditional = name && strstr(name, "conditional")};

    if (!workload.fills && !workload.conditional && (!name || strcmp(name, "mix") != 0))
        errx(EXIT_FAILURE, "there is no workload '%s'", line);
    workload.end_us = shoal_now_us() + 1000 * strtoull(rest, &rest, 10);
    workload.read_percent = strtoull(rest, NULL, 10);
    return workload;
}

static void run(struct workload workload)
{
    const uint64_t begun_us = shoal_now_us();

    load.workload = workload;
    load.latencies = (struct histogram){0};
    for (unsigned i = 0; i < CLIENTS; i++) {
        load.clients[i].turns = 0;
        send_next(i);
    }
    while (load.under_way > 0)
        load.driver->wait();
    printf("{\"requests\": %" PRIu64 ", \"us\": %" PRIu64 ", \"p50_us\": %" PRIu64
           ", \"p99_us\": %" PRIu64 "}\n",
           load.latencies.count, shoal_now_us() - begun_us,
           histogram_quantile(&load.latencies, 500), histogram_quantile(&load.latencies, 990));
    if (fflush(stdout) != 0)
        err(EXIT_FAILURE, "standard output");
}

static const struct driver *find_driver(const char *name)
{
    static const struct {
        const char *name;
        const struct driver *driver;
    } drivers[] = {{"shoal", &shoal_quorum_driver},
                   {"shoal-r1", &shoal_one_driver},
                   {"redis", &redis_driver},
                   {"etcd", &etcd_driver}};

    for (size_t i = 0; i < ARRAY_SIZE(drivers); i++) {
        if (strcmp(name, drivers[i].name) == 0)
            return drivers[i].driver;
    }
    return NULL;
}

int main(int argc, char **argv)
{
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    char line[128];

    if (argc > 3) {
        load.driver = find_driver(argv[1]);
        load.records = strtoull(argv[2], NULL, 10);
    }
    if (!load.driver || load.records < CLIENTS || load.records > UINT32_MAX) {
        errx(EXIT_FAILURE,
             "usage: compare_load shoal|shoal-r1|redis|etcd RECORDS PORT..., "
             "with at least %d records",
             CLIENTS);
    }
    load.versions = mem_alloc(load.records * sizeof(*load.versions));
    for (size_t i = 0; i < sizeof(load.pool); i++)
        load.pool[i] = (uint8_t)letters[prng_next(&load.prng) % (sizeof(letters) - 1)];
    load.driver->open(argv + 3, (unsigned)argc - 3);
    while (fgets(line, sizeof(line), stdin))
        run(parse_workload(line));
    return EXIT_SUCCESS;
}
