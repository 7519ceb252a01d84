/* SPDX-License-Identifier: Apache-2.0
 *
 * The metrics that are kept for each client token. */
#pragma once

#include "proto/wire/auth.h"

/* This many tokens get metrics of their own. All further tokens of the file share one entry. */
enum { METRICS_TOKENS_MAX = 100 };

struct token_counts {
    uint64_t requests; /* a batch counts its keys */
    uint64_t errors, limited, received_bytes, sent_bytes;
};

struct metrics_token {
    char name[AUTH_NAME_SIZE_MAX + 1];
    struct token_counts counts;
    uint64_t connections;
};

struct metrics_tokens {
    unsigned count;
    struct metrics_token at[METRICS_TOKENS_MAX + 1];
};

void metrics_token_add(struct metrics_token *sum, const struct token_counts *counts,
                       uint64_t connections);
void metrics_tokens_add(struct metrics_tokens *sum, const struct metrics_tokens *part);
void metrics_tokens_text(const struct metrics_tokens *tokens, struct buffer *text);
