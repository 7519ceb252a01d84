/* SPDX-License-Identifier: Apache-2.0
 *
 * What an import counts, and prints at its end. */
#pragma once

#include "proto/base/base.h"

/* What became of a key. */
enum fate {
    FATE_STORED,
    FATE_PRESENT,
    FATE_EXPIRED,
    FATE_KEPT,
    FATE_REFUSED,   /* the key is as it was */
    FATE_UNCERTAIN, /* the key has failed, but some of its values are or may be stored */
    FATE_REPEATED,  /* an earlier line has stored the key, and was counted */
    FATE_COUNT
};

struct import_counts {
    uint64_t fates[FATE_COUNT];
    uint64_t conflicts;      /* keys that had other values, and have siblings now */
    uint64_t replaced;       /* keys among FATE_STORED that had other content */
    uint64_t deleted;        /* keys among FATE_EXPIRED that had content, and were deleted */
    uint64_t kept_registers; /* registers among FATE_KEPT */
    uint64_t kept_typed;     /* counters and maps among FATE_KEPT */
    uint64_t lower_versions; /* kept registers whose version is below the file's */
};

void import_report(const struct import_counts *counts, bool complete, bool as_json);
