/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/demo/demo.h"

#include "proto/base/memory.h"
#include "proto/tool/cli/lines.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

static const char *const rules[] = {
    [DEMO_LATE] = "every request is answered within its timeout and a second",
    [DEMO_WRONG_GET] = "every get of a loaded record returns it, or says that too few answered",
    [DEMO_WRONG_PUT] =
        "every put is synced by two nodes, by default owners, or fails with its counts",
    [DEMO_CHOICE] =
        "sloppy_quorum serves keys that the default refuses, and hints go to the owners",
    [DEMO_LOST] = "every acknowledged write is there afterwards",
    [DEMO_REGISTER] = "every name has exactly one winner, and every counter is exact",
    [DEMO_STUCK] = "the cluster recovers within a minute",
    [DEMO_REPLICA] = "each replica alone has every acknowledged write, and all three are equal",
    [DEMO_CART] = "each zone alone can change a cart, and the merge has all changes",
};

void demo_broken(struct demo *demo, enum demo_rule rule, const char *format, ...)
{
    va_list arguments;

    demo->broken[rule]++;
    if (++demo->breaches > DEMO_VIOLATIONS_SHOWN)
        return;
    (void)fputs("  !! ", stdout);
    va_start(arguments, format);
    (void)vprintf(format, arguments);
    va_end(arguments);
    (void)fputc('\n', stdout);
}

void demo_check_reply(struct demo *demo, const struct shoal_reply *reply)
{
    if (reply->latency_us > (DEMO_TIMEOUT_MS + 1000) * UINT64_C(1000))
        demo_broken(demo, DEMO_LATE, "an answer took %.1f s", (double)reply->latency_us / 1e6);
}

/* A record's key is its first field. The values are views into the file, which stays in memory. */
static bool read_records(struct demo *demo, const char *name)
{
    FILE *file = fopen(name, "rb");
    struct lines lines = {.file = file};
    struct bytes line;
    size_t at = 0;

    if (!file) {
        printf("%s cannot be opened\n", name);
        return false;
    }
    while (lines_next(&lines, &line)) {
        buffer_append(&demo->file, line.data, line.size);
        buffer_append_u8(&demo->file, '\n');
        demo->record_count++;
    }
    (void)fclose(file);
    lines_fini(&lines);
    demo->records = mem_alloc(demo->record_count * sizeof(*demo->records));
    for (unsigned i = 0; i < demo->record_count; i++) {
        const uint8_t *begin = demo->file.data + at;
        const uint8_t *end = memchr(begin, '\n', demo->file.size - at);
        const size_t size = (size_t)(end - begin);
        const uint8_t *field = memchr(begin, ';', size);

        demo->records[i] =
            (struct demo_record){.key = bytes_of(begin, field ? (size_t)(field - begin) : size),
                                 .value = bytes_of(begin, size)};
        at += size + 1;
    }
    return demo->record_count > 0;
}

static bool open_handles(struct demo *demo)
{
    const char *nodes[DEMO_NODES];
    const struct shoal_config all = {.nodes = nodes, .node_count = DEMO_NODES, .no_routing = true};
    const struct shoal_config routed = {.nodes = nodes, .node_count = DEMO_NODES};

    for (unsigned i = 0; i < DEMO_NODES; i++) {
        const struct shoal_config one = {.nodes = &nodes[i], .node_count = 1, .no_routing = true};

        (void)snprintf(demo->addresses[i], sizeof(demo->addresses[i]), "127.0.0.1:%u",
                       demo->port + i + 1);
        nodes[i] = demo->addresses[i];
        if (shoal_open(&one, &demo->one[i]))
            return false;
    }
    return shoal_open(&all, &demo->all) == 0 && shoal_open(&routed, &demo->routed) == 0;
}

static void close_all(struct demo *demo)
{
    for (unsigned i = 0; i < DEMO_NODES; i++)
        shoal_close(demo->one[i]);
    shoal_close(demo->all);
    shoal_close(demo->routed);
    for (unsigned i = 0; i < DEMO_KEYS; i++)
        buffer_fini(&demo->keys[i].context);
    buffer_fini(&demo->file);
    mem_free(demo->records);
}

static void step(unsigned number, const char *what)
{
    printf("\n%u. %s\n", number, what);
}

static bool run(struct demo *demo)
{
    uint64_t begun_us;

    step(1, "Loading every record, key = code point");
    if (!demo_load(demo))
        return false;
    step(2, "Reading every record back at quorum, from each node in turn");
    if (!demo_read(demo))
        return false;
    step(3, "Two nodes die and come back, while clients read and write at two consistency levels");
    if (!demo_storm(demo))
        return false;
    begun_us = shoal_now_us();
    if (!demo_wait_serving(demo, &demo->pending))
        return false;
    step(4, "Is every acknowledged write there? At r=all");
    if (demo->pending == 0)
        demo->drained_us = shoal_now_us() - begun_us;
    if (!demo_verify(demo, SHOAL_ALL, &demo->verify_all) || !demo_verify_claims(demo))
        return false;
    step(5, "Fallback nodes deliver their hints to the owners; then the same check at quorum");
    if (!demo_wait_drained(demo))
        return false;
    if (demo->drained_us == 0)
        demo->drained_us = shoal_now_us() - begun_us;
    if (!demo_verify(demo, SHOAL_QUORUM, &demo->verify_quorum))
        return false;
    step(6, "A node loses its store and refills it, while no client reads");
    if (!demo_wipe(demo))
        return false;
    step(7,
         "Is every replica complete? Each is read, and changes a cart, while the others are off");
    if (!demo_fill_cart(demo) || !demo_verify_replicas(demo))
        return false;
    step(8, "Does the cart have the changes of all three zones?");
    if (!demo_verify_cart(demo))
        return false;
    step(9, "A bucket is dropped by mistake, and restored from a backup");
    return demo_restore(demo);
}

static void print_stats(const char *name, const struct request_stats *stats)
{
    const struct histogram *latencies = &stats->latencies;
    char errors[DEMO_TEXT_SIZE];

    if (latencies->count == 0)
        return;
    printf("  %-18s %8" PRIu64 " %9.1f %9.1f %9.1f   %s\n", name, latencies->count,
           (double)histogram_quantile(latencies, 500) / 1000,
           (double)histogram_quantile(latencies, 990) / 1000, (double)latencies->max_us / 1000,
           request_stats_errors(stats, errors, sizeof(errors)));
}

static void report(struct demo *demo, bool complete)
{
    uint64_t acked = 0;

    for (unsigned i = 0; i < DEMO_KEYS; i++)
        acked += demo->keys[i].acked > 0;
    printf("\nReport\n  %-18s %8s %9s %9s %9s   %s\n", "", "requests", "p50 ms", "p99 ms", "max ms",
           "errors");
    print_stats("load", &demo->load);
    print_stats("read back", &demo->read);
    print_stats("storm: default get", &demo->gets[DEMO_DEFAULT]);
    print_stats("storm: default put", &demo->puts[DEMO_DEFAULT]);
    print_stats("storm: sloppy get", &demo->gets[DEMO_SLOPPY]);
    print_stats("storm: sloppy put", &demo->puts[DEMO_SLOPPY]);
    print_stats("verify at r=all", &demo->verify_all);
    print_stats("verify at quorum", &demo->verify_quorum);
    print_stats("each replica alone", &demo->verify_alone);
    print_stats("after the restore", &demo->verify_restored);
    if (demo->killed_us) {
        printf("  two nodes were away for %.1f s; from %.1f s after the kill until their "
               "restart,\n  no sloppy request failed or took more than %.1f s\n",
               (double)demo->down_us / 1e6,
               demo->slow_us ? (double)(demo->slow_us - demo->killed_us) / 1e6 : 0.0,
               (double)DEMO_SLOW_US / 1e6);
    }
    if (demo->drained_us) {
        printf("  %" PRIu64
               " copies were on fallbacks when the check at r=all began; none was left %.1f s "
               "after the storm\n"
               "  checked: %u records and %" PRIu64 " keys of the writers\n",
               demo->pending, (double)demo->drained_us / 1e6, demo->record_count, acked);
    }
    if (demo->refilled_us)
        printf("  the wiped node had its %" PRIu64 " keys back %.1f s after its start\n",
               demo->refilled_keys, (double)demo->refilled_us / 1e6);
    for (unsigned node = 0; complete && node < DEMO_NODES; node++)
        demo_count_repairs(demo, node);
    if (complete) {
        printf("  repairs: %" PRIu64 " hints delivered, %" PRIu64 " read repairs sent, %" PRIu64
               " records fetched by anti-entropy\n",
               demo->hints_delivered, demo->read_repairs, demo->records_fetched);
    }
    demo_print_ring(demo);

    puts("\nIt holds that");
    for (unsigned i = 0; i < DEMO_RULES; i++) {
        if (demo->broken[i])
            printf("  NO   %s: broken %" PRIu64 " times\n", rules[i], demo->broken[i]);
        else
            printf("  %s  %s\n", complete ? "yes" : " - ", rules[i]);
    }
}

int main(int argc, char **argv)
{
    struct demo *demo;
    bool complete, good;

    if (argc != 6) {
        (void)fputs(
            "usage: shoal-demo SCRIPT PORT FILE TOOL BACKUPS; deploy/cluster demo runs it\n",
            stderr);
        return 2;
    }
    demo = mem_alloc(sizeof(*demo));
    /* Line buffering keeps the output in step with the progress on standard error. */
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    demo->script = argv[1];
    demo->tool = argv[4];
    demo->backups = argv[5];
    demo->port = (unsigned)strtoul(argv[2], NULL, 10);
    demo->prng.state = 1;
    complete = read_records(demo, argv[3]) && open_handles(demo) && run(demo);
    report(demo, complete);
    good = complete && demo->breaches == 0;
    puts(good ? "\nPASSED" : "\nFAILED");
    close_all(demo);
    mem_free(demo);
    return good ? 0 : 1;
}
