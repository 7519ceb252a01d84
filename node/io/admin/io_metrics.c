/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/admin/io_metrics.h"

#include "proto/metrics/exposition.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

enum { STAT_SIZE = 1024, SECOND_US = 1000000 };

void io_metrics_take(const struct loop *loop, struct io_metrics *ret_metrics)
{
    const struct client_tls *tls = &loop->clients.tls;

    *ret_metrics =
        (struct io_metrics){.disk = loop->disk.counters,
                            .clients = loop->clients.connections.traffic,
                            .links = loop->links.connections.traffic,
                            .link_count = loop->links.connections.count,
                            .plain_clients = tls->certificates ? tls->counts[CLIENT_PLAIN]
                                                               : loop->clients.connections.count,
                            .tls_clients = tls->counts[CLIENT_TLS],
                            .tls_failures = tls->failures,
                            .turn_us = loop->turn_us};
}

void io_metrics_take_gossip(const struct control_loop *loop, struct io_metrics *metrics)
{
    const struct datagram *datagram = &loop->datagram;

    metrics->gossip.sent = datagram->sent;
    metrics->gossip.sent_bytes = datagram->sent_bytes;
    metrics->gossip.received = datagram->received;
    metrics->gossip.received_bytes = datagram->received_bytes;
    metrics->gossip.unsent = datagram->unsent;
    metrics->gossip.unopened = datagram->unopened;
}

static_assert(sizeof(struct io_metrics) % sizeof(uint64_t) == 0, "summed word by word");

void io_metrics_add(struct io_metrics *sum, const struct io_metrics *part)
{
    uint64_t *to = (uint64_t *)(void *)sum;
    const uint64_t *from = (const uint64_t *)(const void *)part;
    uint64_t free_bytes = sum->disk.free_bytes, total_bytes = sum->disk.total_bytes;

    for (size_t i = 0; i < sizeof(*sum) / sizeof(uint64_t); i++)
        to[i] += from[i];
    sum->disk.free_bytes = free_bytes; /* all loops share one disk, so its size is not summed */
    sum->disk.total_bytes = total_bytes;
}

/* A counter with two series that differ in one label, such as `direction`. */
struct pair {
    const char *name, *help, *label;
    const char *values[2];
    uint64_t counts[2];
};

static void pairs_text(const struct pair *pairs, size_t count, struct buffer *text)
{
    for (size_t i = 0; i < count; i++) {
        exposition_family(text, pairs[i].name, EXPOSITION_COUNTER, pairs[i].help);
        for (unsigned k = 0; k < 2; k++) {
            const struct exposition_label label = {pairs[i].label, pairs[i].values[k]};

            exposition_sample(text, pairs[i].name, &label, 1, pairs[i].counts[k],
                              EXPOSITION_NUMBER);
        }
    }
}

static void one_histogram(struct buffer *text, const char *name, const char *help,
                          const struct histogram *histogram)
{
    exposition_family(text, name, EXPOSITION_HISTOGRAM, help);
    exposition_histogram(text, name, NULL, histogram, &histogram_time);
}

static void disk_text(const struct disk_counters *disk, struct buffer *text)
{
    const struct pair pairs[] = {
        {"shoal_disk_reads_total",
         "Reads of the log: on the loop, or by the helper thread because they would wait.",
         "by",
         {"loop", "helper"},
         {disk->reads_here, disk->reads_elsewhere}},
        {"shoal_disk_errors_total",
         "Writes and syncs of the log that failed.",
         "operation",
         {"write", "sync"},
         {disk->writes_failed, disk->syncs_failed}},
    };

    one_histogram(text, "shoal_disk_write_duration_seconds",
                  "Writes of the log, into the page cache.", &disk->write_us);
    one_histogram(text, "shoal_disk_sync_duration_seconds", "fdatasync of the log.",
                  &disk->sync_us);
    exposition_one(text, "shoal_disk_written_bytes_total", EXPOSITION_COUNTER,
                   "Bytes written to the log.", disk->write_bytes);
    pairs_text(pairs, ARRAY_SIZE(pairs), text);
    exposition_one(text, "shoal_disk_free_bytes", EXPOSITION_GAUGE,
                   "Free space of the store's file system.", disk->free_bytes);
    exposition_one(text, "shoal_disk_size_bytes", EXPOSITION_GAUGE,
                   "Size of the store's file system.", disk->total_bytes);
}

void io_metrics_text(const struct io_metrics *metrics, struct buffer *text)
{
    const struct pair pairs[] = {
        {"shoal_connections_opened_total",
         "Connections: of clients; to and from peers.",
         "kind",
         {"client", "peer"},
         {metrics->clients.opened, metrics->links.opened}},
        {"shoal_client_bytes_total",
         "Bytes of client connections.",
         "direction",
         {"received", "sent"},
         {metrics->clients.received_bytes, metrics->clients.sent_bytes}},
        {"shoal_peer_bytes_total",
         "Bytes of links with peers, sealed.",
         "direction",
         {"received", "sent"},
         {metrics->links.received_bytes, metrics->links.sent_bytes}},
        {"shoal_gossip_bytes_total",
         "Bytes of gossip datagrams, sealed.",
         "direction",
         {"received", "sent"},
         {metrics->gossip.received_bytes, metrics->gossip.sent_bytes}},
        {"shoal_gossip_datagrams_total",
         "Gossip datagrams, with those that do not open.",
         "direction",
         {"received", "sent"},
         {metrics->gossip.received, metrics->gossip.sent}},
        {"shoal_gossip_lost_datagrams_total",
         "Datagrams that could not be sent, or not be opened (another key, another cluster).",
         "reason",
         {"unsent", "unopened"},
         {metrics->gossip.unsent, metrics->gossip.unopened}},
    };

    pairs_text(pairs, ARRAY_SIZE(pairs), text);
    exposition_one(text, "shoal_peer_sends_total", EXPOSITION_COUNTER,
                   "Sends on links with peers. Small messages that are ready together share one.",
                   metrics->links.sends);
    exposition_one(text, "shoal_peer_connections", EXPOSITION_GAUGE,
                   "Connections to and from peers.", metrics->link_count);
    exposition_one(text, "shoal_plain_connections", EXPOSITION_GAUGE,
                   "Client connections without TLS.", metrics->plain_clients);
    exposition_one(text, "shoal_tls_connections", EXPOSITION_GAUGE, "Client connections with TLS.",
                   metrics->tls_clients);
    exposition_one(text, "shoal_tls_handshake_failures_total", EXPOSITION_COUNTER,
                   "TLS handshakes at the client port that failed or passed a limit.",
                   metrics->tls_failures);
    disk_text(&metrics->disk, text);
    one_histogram(text, "shoal_loop_turn_duration_seconds",
                  "Work of the event loop between two waits.", &metrics->turn_us);
}

/* --- the process ----------------------------------------------------------------------------- */

/* Parses the field `number` of /proc/self/stat, counted from 1. It counts on from the last ')',
 * because the second field is a name in parentheses that may hold any character. */
static bool stat_field(const char *stat, unsigned number, uint64_t *ret_value)
{
    const char *at = strrchr(stat, ')');

    for (unsigned field = 2; at && field < number; field++) {
        at = strchr(at, ' ');
        at = at ? at + 1 : NULL;
    }
    return at && sscanf(at, "%" SCNu64, ret_value) == 1; /* NOLINT(cert-err34-c): the kernel's */
}

static bool read_line(const char *path, char *ret_text, size_t size)
{
    FILE *file = fopen(path, "re");
    bool got = file && fgets(ret_text, (int)size, file);

    if (file)
        (void)fclose(file);
    return got;
}

/* Unix time of the machine's boot, in seconds. */
static bool boot_time(uint64_t *ret_seconds)
{
    FILE *file = fopen("/proc/stat", "re");
    char line[STAT_SIZE];
    bool found = false;

    while (file && !found && fgets(line, sizeof(line), file))
        found = sscanf(line, "btime %" SCNu64, ret_seconds) == 1; /* NOLINT(cert-err34-c) */
    if (file)
        (void)fclose(file);
    return found;
}

static void append_metric(struct buffer *text, const char *name, enum exposition_type type,
                          const char *help, uint64_t value_us)
{
    exposition_family(text, name, type, help);
    exposition_sample(text, name, NULL, 0, value_us, EXPOSITION_MICROSECONDS);
}

static void stat_text(struct buffer *text)
{
    uint64_t ticks = (uint64_t)MAX(sysconf(_SC_CLK_TCK), 1L);
    uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t user, system, start, boot, virtual_bytes, pages;
    char stat[STAT_SIZE];

    if (!read_line("/proc/self/stat", stat, sizeof(stat)))
        return;
    if (stat_field(stat, 14, &user) && stat_field(stat, 15, &system)) {
        append_metric(text, "process_cpu_seconds_total", EXPOSITION_COUNTER,
                      "CPU time, of the user and of the system.",
                      (user + system) * SECOND_US / ticks);
    }
    if (stat_field(stat, 22, &start) && boot_time(&boot)) {
        append_metric(text, "process_start_time_seconds", EXPOSITION_GAUGE,
                      "Unix time of the process's start.",
                      boot * SECOND_US + start * SECOND_US / ticks);
    }
    if (stat_field(stat, 23, &virtual_bytes)) {
        exposition_one(text, "process_virtual_memory_bytes", EXPOSITION_GAUGE, "Virtual memory.",
                       virtual_bytes);
    }
    if (stat_field(stat, 24, &pages)) {
        exposition_one(text, "process_resident_memory_bytes", EXPOSITION_GAUGE, "Resident memory.",
                       pages * page);
    }
}

/* Counts the open descriptors. Three entries do not count: ".", ".." and the descriptor that reads
 * the directory. */
static bool open_descriptors(uint64_t *ret_count)
{
    DIR *directory = opendir("/proc/self/fd");
    uint64_t count = 0;

    if (!directory)
        return false;
    while (readdir(directory))
        count++;
    (void)closedir(directory);
    *ret_count = count - MIN(count, UINT64_C(3));
    return true;
}

void process_metrics_text(struct buffer *text)
{
    struct rlimit limit;
    uint64_t count;

    stat_text(text);
    if (open_descriptors(&count))
        exposition_one(text, "process_open_fds", EXPOSITION_GAUGE, "Open file descriptors.", count);
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        exposition_one(text, "process_max_fds", EXPOSITION_GAUGE, "Limit of open file descriptors.",
                       limit.rlim_cur);
    }
}
