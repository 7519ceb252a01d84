/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes metrics in the Prometheus text format, version 0.0.4. Each family has one HELP and one
 * TYPE line, followed by its samples. This code does no I/O. The tests parse its output with
 * tests/unit/node/metrics/exposition_check.h. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/metrics/histogram.h"

#define EXPOSITION_CONTENT_TYPE "text/plain; version=0.0.4; charset=utf-8"

enum exposition_type { EXPOSITION_COUNTER, EXPOSITION_GAUGE, EXPOSITION_HISTOGRAM };

/* The unit of a sample's integer value. Microseconds are written as seconds, as Prometheus
 * expects. */
enum exposition_unit { EXPOSITION_NUMBER, EXPOSITION_MICROSECONDS };

struct exposition_label {
    const char *name;
    const char *value; /* may have any characters; they are escaped on output */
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
