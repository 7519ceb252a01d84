/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway's counters, and their text for Prometheus. */
#include "proto/gateway/driver.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

static const uint64_t bounds_us[GATEWAY_LATENCY_BUCKETS - 1] = {250,    1000,    5000,   25000,
                                                                100000, 1000000, 5000000};

void gateway_request_ended(struct gateway_connection *connection, enum gateway_result result,
                           uint64_t began_us)
{
    struct gateway_counters *counters = connection->counters;
    const uint64_t us = connection->gateway->now_us - began_us;

    counters->requests++;
    counters->client_errors += result == GATEWAY_CLIENT_ERROR;
    counters->server_errors += result == GATEWAY_SERVER_ERROR;
    counters->latency[LOWER_BOUND(i, ARRAY_SIZE(bounds_us), bounds_us[i] < us)]++;
    counters->latency_us += us;
}

__attribute__((format(printf, 2, 3))) static void add(struct buffer *text, const char *format, ...)
{
    char line[256];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    text_add(text, line);
}

static void add_family(struct buffer *text, const char *name, const char *type, const char *help)
{
    add(text, "# HELP shoal_gateway_%s %s\n# TYPE shoal_gateway_%s %s\n", name, help, name, type);
}

static void add_gauge(struct buffer *text, const char *name, const char *help, uint64_t value)
{
    add_family(text, name, "gauge", help);
    add(text, "shoal_gateway_%s %" PRIu64 "\n", name, value);
}

static void add_latency(struct buffer *text, const char *protocol,
                        const struct gateway_counters *counters)
{
    static const char name[] = "shoal_gateway_request_seconds";
    uint64_t sum = 0;

    for (unsigned i = 0; i < ARRAY_SIZE(bounds_us); i++) {
        sum += counters->latency[i];
        add(text, "%s_bucket{protocol=\"%s\",le=\"%g\"} %" PRIu64 "\n", name, protocol,
            (double)bounds_us[i] / 1e6, sum);
    }
    add(text, "%s_bucket{protocol=\"%s\",le=\"+Inf\"} %" PRIu64 "\n", name, protocol,
        counters->requests);
    add(text, "%s_sum{protocol=\"%s\"} %.6f\n", name, protocol, (double)counters->latency_us / 1e6);
    add(text, "%s_count{protocol=\"%s\"} %" PRIu64 "\n", name, protocol, counters->requests);
}

void gateway_metrics(const struct gateway *gateway, struct buffer *text)
{
#define AT(field) offsetof(struct gateway_counters, field)
    static const struct {
        const char *name, *help;
        size_t offset;
    } rows[] = {
        {"connections", "Open connections of clients.", AT(connections)},
        {"accepted_total", "Connections that were accepted.", AT(accepted)},
        {"refused_total", "Connections that were refused at the limit.", AT(refused)},
        {"evicted_total", "Connections that were closed as slow or to make room.", AT(evicted)},
        {"requests_total", "Requests that were answered.", AT(requests)},
        {"client_errors_total", "Requests that were wrong or not allowed.", AT(client_errors)},
        {"server_errors_total", "Requests that failed for another cause.", AT(server_errors)},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(rows); i++) {
        add_family(text, rows[i].name, i == 0 ? "gauge" : "counter", rows[i].help);
        for (unsigned id = 0; id < GATEWAY_PROTOCOLS; id++) {
            add(text, "shoal_gateway_%s{protocol=\"%s\"} %" PRIu64 "\n", rows[i].name,
                gateway_protocol(id)->name,
                *(const uint64_t *)((const char *)&gateway->counters[id] + rows[i].offset));
        }
    }
    add_family(text, "request_seconds", "histogram", "Time until the answer, waits included.");
    for (unsigned id = 0; id < GATEWAY_PROTOCOLS; id++)
        add_latency(text, gateway_protocol(id)->name, &gateway->counters[id]);
    add_gauge(text, "nodes_answer", "1: a node has answered lately.", gateway->nodes_answer);
    add_gauge(text, "callers", "Tokens in use.", gateway->tenant_count);
    add_gauge(text, "buffer_bytes", "Requests and answers in memory.", gateway->memory);
    if (gateway->certificate_until_s == 0)
        return;
    add_gauge(text, "certificate_expiry_seconds", "Unix time at which the certificate expires.",
              gateway->certificate_until_s);
    add_gauge(text, "certificate_unusable", "1: its files have changed and cannot be used.",
              gateway->certificate_unusable);
}
