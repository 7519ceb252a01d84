/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/metrics/exposition.h"

#include "proto/base/text.h"

#include <inttypes.h>
#include <stdio.h>

enum { NUMBER_SIZE = 32, NAME_SIZE_MAX = 128, SECOND_US = 1000000 };

const struct histogram_scale histogram_time = {
    .count = 18,
    .microseconds = true,
    .bounds = {50, 100, 250, 500, 1000, 2500, 5000, 10000, 25000, 50000, 100000, 250000, 500000,
               1000000, 2500000, 5000000, 10000000, 30000000}};
const struct histogram_scale histogram_bytes = {.count = 10,
                                                .bounds = {64, 256, 1 << 10, 4 << 10, 16 << 10,
                                                           64 << 10, 256 << 10, 1 << 20, 4 << 20,
                                                           16 << 20}};
const struct histogram_scale histogram_count = {.count = 9,
                                                .bounds = {0, 1, 2, 3, 5, 10, 20, 50, 100}};

/* Appends a value in decimal, and microseconds as seconds: 1500000 becomes 1.5. It uses no floating
 * point, so no precision is lost. */
static void put_number(struct buffer *text, uint64_t value, enum exposition_unit unit)
{
    char number[NUMBER_SIZE];
    unsigned size = 0;

    if (unit == EXPOSITION_MICROSECONDS && value % SECOND_US != 0) {
        size = (unsigned)snprintf(number, sizeof(number), "%" PRIu64 ".%06" PRIu64,
                                  value / SECOND_US, value % SECOND_US);
        while (number[size - 1] == '0')
            size--;
    } else {
        value /= unit == EXPOSITION_MICROSECONDS ? SECOND_US : 1;
        size = (unsigned)snprintf(number, sizeof(number), "%" PRIu64, value);
    }
    buffer_append(text, number, size);
}

static void put_label(struct buffer *text, const struct exposition_label *label)
{
    text_append(text, label->name);
    text_append(text, "=\"");
    for (const char *at = label->value; *at; at++) {
        if (*at == '\n')
            text_append(text, "\\n");
        else if (*at == '"' || *at == '\\')
            buffer_append(text, (const char[]){'\\', *at}, 2);
        else
            buffer_append(text, at, 1);
    }
    text_append(text, "\"");
}

void exposition_family(struct buffer *text, const char *name, enum exposition_type type,
                       const char *help)
{
    static const char *const types[] = {"counter", "gauge", "histogram"};

    assert(!strchr(help, '\n'));
    assert(!strpbrk(help, "\n\\"));
    text_append(text, "# HELP ");
    text_append(text, name);
    text_append(text, " ");
    text_append(text, help);
    text_append(text, "\n# TYPE ");
    text_append(text, name);
    text_append(text, " ");
    text_append(text, types[type]);
    text_append(text, "\n");
}

void exposition_sample(struct buffer *text, const char *name, const struct exposition_label *labels,
                       unsigned label_count, uint64_t value, enum exposition_unit unit)
{
    assert(labels || label_count == 0);
    text_append(text, name);
    for (unsigned i = 0; i < label_count; i++) {
        text_append(text, i == 0 ? "{" : ",");
        put_label(text, &labels[i]);
    }
    text_append(text, label_count ? "} " : " ");
    put_number(text, value, unit);
    text_append(text, "\n");
}

void exposition_histogram(struct buffer *text, const char *name,
                          const struct exposition_label *label, const struct histogram *histogram,
                          const struct histogram_scale *scale)
{
    enum exposition_unit unit = scale->microseconds ? EXPOSITION_MICROSECONDS : EXPOSITION_NUMBER;
    char series[NAME_SIZE_MAX], number[NUMBER_SIZE + 1];
    struct exposition_label labels[2] = {label ? *label : (struct exposition_label){0}};
    unsigned known = label ? 1 : 0;
    uint64_t count = 0;

    labels[known] = (struct exposition_label){"le", number};
    (void)snprintf(series, sizeof(series), "%s_bucket", name);
    for (unsigned i = 0; i <= scale->count; i++) {
        CLEANUP(buffer_fini) struct buffer bound = {0};

        if (i < scale->count)
            put_number(&bound, scale->bounds[i], unit);
        else
            text_append(&bound, "+Inf");
        (void)snprintf(number, sizeof(number), "%.*s", (int)bound.size, (const char *)bound.data);
        count += histogram->buckets[i];
        exposition_sample(text, series, labels, known + 1, count, EXPOSITION_NUMBER);
    }
    (void)snprintf(series, sizeof(series), "%s_sum", name);
    exposition_sample(text, series, labels, known, histogram->sum, unit);
    (void)snprintf(series, sizeof(series), "%s_count", name);
    exposition_sample(text, series, labels, known, count, EXPOSITION_NUMBER);
}

void exposition_one(struct buffer *text, const char *name, enum exposition_type type,
                    const char *help, uint64_t value)
{
    assert(type != EXPOSITION_HISTOGRAM);
    exposition_family(text, name, type, help);
    exposition_sample(text, name, NULL, 0, value, EXPOSITION_NUMBER);
}
