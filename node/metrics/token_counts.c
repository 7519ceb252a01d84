/* SPDX-License-Identifier: Apache-2.0 */
#include "node/metrics/token_counts.h"

#include "proto/metrics/exposition.h"

void metrics_token_add(struct metrics_token *sum, const struct token_counts *counts,
                       uint64_t connections)
{
    sum->counts.requests += counts->requests;
    sum->counts.errors += counts->errors;
    sum->counts.limited += counts->limited;
    sum->counts.received_bytes += counts->received_bytes;
    sum->counts.sent_bytes += counts->sent_bytes;
    sum->connections += connections;
}

/* Matches the tokens by name, because the loops may have different lists during a reload. */
void metrics_tokens_add(struct metrics_tokens *sum, const struct metrics_tokens *part)
{
    for (unsigned i = 0; i < sum->count; i++) {
        for (unsigned k = 0; k < part->count; k++) {
            if (strcmp(sum->at[i].name, part->at[k].name) == 0)
                metrics_token_add(&sum->at[i], &part->at[k].counts, part->at[k].connections);
        }
    }
}

void metrics_tokens_text(const struct metrics_tokens *tokens, struct buffer *text)
{
    static const struct {
        const char *name;
        enum exposition_type type;
        const char *help;
    } families[] = {
        {"shoal_token_requests_total", EXPOSITION_COUNTER,
         "Requests that came with the token; a batch counts its keys."},
        {"shoal_token_errors_total", EXPOSITION_COUNTER,
         "Requests with the token that failed, other than for its rates."},
        {"shoal_token_limited_total", EXPOSITION_COUNTER,
         "Requests with the token that were refused for its rates."},
        {"shoal_token_received_bytes_total", EXPOSITION_COUNTER,
         "Size of the requests that came with the token."},
        {"shoal_token_sent_bytes_total", EXPOSITION_COUNTER,
         "Size of the answers to the requests with the token."},
        {"shoal_token_connections", EXPOSITION_GAUGE, "Connections that have shown the token."},
    };

    for (unsigned i = 0; tokens->count > 0 && i < ARRAY_SIZE(families); i++) {
        exposition_family(text, families[i].name, families[i].type, families[i].help);
        for (const struct metrics_token *at = tokens->at; at < tokens->at + tokens->count; at++) {
            const uint64_t values[] = {at->counts.requests,   at->counts.errors,
                                       at->counts.limited,    at->counts.received_bytes,
                                       at->counts.sent_bytes, at->connections};

            exposition_sample(text, families[i].name, &(struct exposition_label){"token", at->name},
                              1, values[i], EXPOSITION_NUMBER);
        }
    }
}
