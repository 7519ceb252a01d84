/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway's counters, and their text for Prometheus. */
#include "proto/gateway/driver.h"
#include "proto/metrics/exposition.h"

#define NAME(name) "shoal_gateway_" name

static const struct histogram_scale latency_scale = {
    .count = 7, .microseconds = true, .bounds = {250, 1000, 5000, 25000, 100000, 1000000, 5000000}};

void gateway_request_ended(struct gateway_connection *connection, enum gateway_result result,
                           uint64_t began_us)
{
    struct gateway_counters *counters = connection->counters;
    const uint64_t us = connection->gateway->now_us - began_us;

    counters->requests++;
    counters->client_errors += result == GATEWAY_CLIENT_ERROR;
    counters->server_errors += result == GATEWAY_SERVER_ERROR;
    histogram_add(&counters->latency_us, &latency_scale, us);
}

static void add_protocols(const struct gateway *gateway, struct buffer *text)
{
#define AT(field) offsetof(struct gateway_counters, field)
    static const struct {
        const char *name, *help;
        size_t offset;
    } rows[] = {
        {NAME("connections"), "Open connections of clients.", AT(connections)},
        {NAME("accepted_total"), "Connections that were accepted.", AT(accepted)},
        {NAME("refused_total"), "Connections that were refused at the limit.", AT(refused)},
        {NAME("evicted_total"), "Connections that were closed as slow or to make room.",
         AT(evicted)},
        {NAME("memory_waits_total"), "Times that a connection had to wait for memory.",
         AT(memory_waits)},
        {NAME("requests_total"), "Requests that were answered.", AT(requests)},
        {NAME("client_errors_total"), "Requests that were wrong or not allowed.",
         AT(client_errors)},
        {NAME("server_errors_total"), "Requests that failed for another cause.", AT(server_errors)},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(rows); i++) {
        exposition_family(text, rows[i].name, i == 0 ? EXPOSITION_GAUGE : EXPOSITION_COUNTER,
                          rows[i].help);
        for (unsigned id = 0; id < GATEWAY_PROTOCOLS; id++) {
            const struct exposition_label label = {"protocol", gateway_protocol(id)->name};
            const uint64_t *value =
                (const void *)((const char *)&gateway->counters[id] + rows[i].offset);

            exposition_sample(text, rows[i].name, &label, 1, *value, EXPOSITION_NUMBER);
        }
    }
    exposition_family(text, NAME("request_seconds"), EXPOSITION_HISTOGRAM,
                      "Time until the answer, waits included.");
    for (unsigned id = 0; id < GATEWAY_PROTOCOLS; id++) {
        const struct exposition_label label = {"protocol", gateway_protocol(id)->name};

        exposition_histogram(text, NAME("request_seconds"), &label,
                             &gateway->counters[id].latency_us, &latency_scale);
    }
}

static void add_gauge(struct buffer *text, const char *name, const char *help, uint64_t value)
{
    exposition_one(text, name, EXPOSITION_GAUGE, help, value);
}

void gateway_metrics(const struct gateway *gateway, struct buffer *text)
{
    add_protocols(gateway, text);
    redis_refusals_metrics(&gateway->redis_refusals, text);
    add_gauge(text, NAME("nodes_answer"), "1: a node has answered lately.", gateway->nodes_answer);
    add_gauge(text, NAME("callers"), "Tokens in use.", gateway->tenant_count);
    add_gauge(text, NAME("buffer_bytes"), "Requests and answers in memory.", gateway->memory);
    add_gauge(text, NAME("memory_bytes"), "What counts toward the memory budget.",
              gateway_memory_used(gateway));
    add_gauge(text, NAME("memory_max_bytes"), "The memory budget.",
              gateway_budget(gateway->settings));
    add_gauge(text, NAME("connections_max"), "The limit of connections.",
              gateway->settings->connections_max);
    if (gateway->certificate_until_s == 0)
        return;
    add_gauge(text, NAME("certificate_expiry_seconds"),
              "Unix time at which the certificate expires.", gateway->certificate_until_s);
    add_gauge(text, NAME("certificate_unusable"),
              "1: the certificate's files have changed and cannot be used.",
              gateway->certificate_unusable);
}
