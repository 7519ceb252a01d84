/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes metrics as the Prometheus text format, version 0.0.4, wants them: a family's HELP and TYPE
 * once, then its samples. Pure. tests/unit/node/metrics/exposition_check.h reads it back. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/metrics/histogram.h"

#define EXPOSITION_CONTENT_TYPE "text/plain; version=0.0.4; charset=utf-8"

enum exposition_type { EXPOSITION_COUNTER, EXPOSITION_GAUGE, EXPOSITION_HISTOGRAM };

/* Values are whole numbers of these; times are shown in seconds, as the conventions want it. */
enum exposition_unit { EXPOSITION_NUMBER, EXPOSITION_MICROSECONDS };

struct exposition_label {
    const char *name;
    const char *value; /* any bytes: escaped */
};

/* `help` is one line without backslashes. */
void exposition_family(struct buffer *text, const char *name, enum exposition_type type,
                       const char *help);
/* `labels` may be NULL if there are none. */
void exposition_sample(struct buffer *text, const char *name, const struct exposition_label *labels,
                       unsigned label_count, uint64_t value, enum exposition_unit unit);
/* All samples of one histogram, with at most one label; `label` may be NULL. */
void exposition_histogram(struct buffer *text, const char *name,
                          const struct exposition_label *label, const struct histogram *histogram,
                          const struct histogram_scale *scale);

/* A family with one sample without labels. */
void exposition_one(struct buffer *text, const char *name, enum exposition_type type,
                    const char *help, uint64_t value);
