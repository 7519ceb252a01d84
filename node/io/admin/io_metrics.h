/* SPDX-License-Identifier: Apache-2.0
 *
 * The metrics of the driver and of the process, in Prometheus's text format
 * (proto/metrics/exposition.h). */
#pragma once

#include "node/io/loop/control_loop.h"
#include "node/io/loop/loop.h"

/* A copy of the driver's counters, so that another thread can show them. */
struct io_metrics {
    struct disk_counters disk;
    struct traffic clients, links;
    uint64_t link_count;
    uint64_t plain_clients, tls_clients, tls_failures;
    struct {
        uint64_t sent, sent_bytes, received, received_bytes, unsent, unopened;
    } gossip;
    struct histogram turn_us;
};

void io_metrics_take(const struct loop *loop, struct io_metrics *ret_metrics);
/* Fills in the counters of gossip, which the control's thread keeps. */
void io_metrics_take_gossip(const struct control_loop *loop, struct io_metrics *metrics);
/* Adds the counters of another loop of this process to `sum`. */
void io_metrics_add(struct io_metrics *sum, const struct io_metrics *part);
void io_metrics_text(const struct io_metrics *metrics, struct buffer *text);

/* Appends the process_* metrics, except those that cannot be read. */
void process_metrics_text(struct buffer *text);
