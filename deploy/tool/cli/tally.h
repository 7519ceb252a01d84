/* SPDX-License-Identifier: Apache-2.0
 *
 * What became of many requests: how many, how long they took, errors by code. */
#pragma once

#include "deploy/tool/cli/histogram.h"
#include "proto/client/shoal.h"

enum { TALLY_CODES_MAX = 24 };

/* All zeroes is empty. */
struct tally {
    struct histogram latencies; /* of all, answered or failed */
    uint64_t failed;
    unsigned code_count;
    struct {
        char code[SHOAL_CODE_SIZE];
        uint64_t count;
    } codes[TALLY_CODES_MAX];
};

void tally_add(struct tally *tally, const struct shoal_reply *reply);
void tally_join(struct tally *tally, const struct tally *other);
/* "timeout 3, unavailable 1"; "none". Borrowed until the next call with the same `text`. */
const char *tally_errors(const struct tally *tally, char *text, size_t size);
