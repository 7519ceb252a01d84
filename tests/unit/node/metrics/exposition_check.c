/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/node/metrics/exposition_check.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

enum { NAME_SIZE = 128, LINE_SIZE = 1024, FAMILIES_MAX = 256, SERIES_MAX = 8192, LABELS_MAX = 8 };

struct line {
    char text[LINE_SIZE];
    char *at;
};

struct sample {
    char name[NAME_SIZE], series[LINE_SIZE], others[LINE_SIZE], le[NAME_SIZE];
    double value;
};

struct check {
    char family[NAME_SIZE], type[NAME_SIZE];
    unsigned names, series_count;
    char seen[FAMILIES_MAX][NAME_SIZE];
    char *series[SERIES_MAX];
    bool helped; /* HELP was there, TYPE must follow */
    /* of the histogram that is being read */
    enum { BUCKETS_NONE, BUCKETS_OPEN, BUCKETS_INF, BUCKETS_SUM } buckets;
    char others[LINE_SIZE];
    double le, count;
    const char *fault;
};

static bool fail(struct check *check, const char *why)
{
    if (!check->fault)
        check->fault = why;
    return false;
}

static bool ends_in(const char *text, const char *end)
{
    size_t size = strlen(text), end_size = strlen(end);

    return size > end_size && strcmp(text + size - end_size, end) == 0;
}

/* Takes [a-zA-Z_][a-zA-Z0-9_]* off the line. */
static bool take_name(struct line *line, char ret_name[static NAME_SIZE])
{
    static const char first[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_";
    size_t size =
        strspn(line->at, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789");

    if (size == 0 || size >= NAME_SIZE || !strchr(first, *line->at))
        return false;
    memcpy(ret_name, line->at, size);
    ret_name[size] = '\0';
    line->at += size;
    return true;
}

static bool take(struct line *line, const char *text)
{
    if (strncmp(line->at, text, strlen(text)) != 0)
        return false;
    line->at += strlen(text);
    return true;
}

/* Takes a quoted value, leaving it as it is escaped. */
static bool take_value(struct line *line, char ret_value[static LINE_SIZE])
{
    char *begin = line->at + 1, *end = begin;

    if (*line->at != '"')
        return false;
    while (*end && *end != '"') {
        if (*end == '\\' && !strchr("\\\"n", end[1]))
            return false;
        end += *end == '\\' ? 2 : 1;
    }
    if (*end != '"')
        return false;
    (void)snprintf(ret_value, LINE_SIZE, "%.*s", (int)(end - begin), begin);
    line->at = end + 1;
    return true;
}

static bool take_labels(struct check *check, struct line *line, struct sample *sample)
{
    char names[LABELS_MAX][NAME_SIZE], value[LINE_SIZE];
    unsigned count = 0;
    size_t used = 0;

    do {
        if (count == LABELS_MAX || !take_name(line, names[count]) || !take(line, "=") ||
            !take_value(line, value))
            return fail(check, "a label is not name=\"value\"");
        for (unsigned i = 0; i < count; i++)
            if (strcmp(names[i], names[count]) == 0)
                return fail(check, "a label comes twice");
        if (strcmp(names[count], "le") == 0)
            (void)snprintf(sample->le, NAME_SIZE, "%.100s", value);
        else
            used += (size_t)snprintf(sample->others + used, LINE_SIZE - used, "%s=\"%.400s\",",
                                     names[count], value);
        count++;
    } while (take(line, ","));
    return take(line, "}") || fail(check, "labels do not end in }");
}

/* Digits, with a dot inside or not: what Shoal shows is never negative. */
static bool take_number(struct line *line, double *ret_value)
{
    size_t whole = strspn(line->at, "0123456789");
    size_t rest = 0;

    if (whole == 0)
        return false;
    if (line->at[whole] == '.') {
        rest = strspn(line->at + whole + 1, "0123456789");
        if (rest++ == 0)
            return false;
    }
    *ret_value = strtod(line->at, NULL);
    line->at += whole + rest;
    return true;
}

static bool take_sample(struct check *check, struct line *line, struct sample *sample)
{
    *sample = (struct sample){0};
    if (!take_name(line, sample->name))
        return fail(check, "a sample does not begin with a name");
    if (take(line, "{") && !take_labels(check, line, sample))
        return false;
    (void)snprintf(sample->series, LINE_SIZE, "%.*s", (int)(line->at - line->text), line->text);
    if (!take(line, " ") || !take_number(line, &sample->value) || *line->at)
        return fail(check, "a series is not followed by a space, a number and nothing else");
    return true;
}

/* Whether this is one more line of the histogram, in its place. */
static bool check_bucket(struct check *check, const struct sample *sample)
{
    struct line le = {.at = (char *)sample->le};
    bool infinite = strcmp(sample->le, "+Inf") == 0;
    bool first = check->buckets == BUCKETS_NONE;
    double bound = INFINITY;

    if (!*sample->le)
        return fail(check, "a bucket has no le");
    if (!infinite && (!take_number(&le, &bound) || *le.at))
        return fail(check, "le is no number");
    if (check->buckets > BUCKETS_OPEN)
        return fail(check, "a bucket follows +Inf");
    if (!first && strcmp(check->others, sample->others) != 0)
        return fail(check, "a histogram begins before +Inf, _sum and _count of the one before");
    if (!first && bound <= check->le)
        return fail(check, "le does not grow");
    if (!first && sample->value < check->count)
        return fail(check, "buckets are not cumulative");
    (void)snprintf(check->others, sizeof(check->others), "%s", sample->others);
    check->le = bound;
    check->count = sample->value;
    check->buckets = infinite ? BUCKETS_INF : BUCKETS_OPEN;
    return true;
}

static bool check_histogram(struct check *check, const struct sample *sample)
{
    const char *part = sample->name + strlen(check->family);

    if (strcmp(part, "_bucket") == 0)
        return check_bucket(check, sample);
    if (*sample->le || strcmp(check->others, sample->others) != 0)
        return fail(check, "_sum and _count have other labels than their buckets");
    if (strcmp(part, "_sum") == 0 && check->buckets == BUCKETS_INF) {
        check->buckets = BUCKETS_SUM;
        return true;
    }
    if (strcmp(part, "_count") == 0 && check->buckets == BUCKETS_SUM) {
        check->buckets = BUCKETS_NONE;
        return sample->value == check->count || fail(check, "_count is not the bucket of +Inf");
    }
    return fail(check, "a histogram's lines are not its buckets to +Inf, _sum, _count");
}

static bool check_sample(struct check *check, struct line *line)
{
    size_t size = strlen(check->family);
    struct sample sample;

    if (check->helped || !*check->family)
        return fail(check, "a sample without HELP and TYPE before it");
    if (!take_sample(check, line, &sample))
        return false;
    for (unsigned i = 0; i < check->series_count; i++)
        if (strcmp(check->series[i], sample.series) == 0)
            return fail(check, "a series comes twice");
    if (check->series_count == SERIES_MAX)
        return fail(check, "more series than this check takes");
    check->series[check->series_count++] = strdup(sample.series);
    if (strncmp(sample.name, check->family, size) != 0)
        return fail(check, "a sample of another family");
    if (strcmp(check->type, "histogram") == 0)
        return check_histogram(check, &sample);
    if (*sample.le)
        return fail(check, "le is for histograms");
    return !sample.name[size] || fail(check, "a sample of another family");
}

static bool check_names(struct check *check)
{
    const char *name = check->family;
    bool counter = strcmp(check->type, "counter") == 0;
    bool time = strstr(name, "_duration") || strstr(name, "_latency");
    bool prefixed = strncmp(name, "shoal_", 6) == 0 || strncmp(name, "process_", 8) == 0;

    if (!prefixed)
        return fail(check, "a name begins with neither shoal_ nor process_");
    if (counter != ends_in(name, "_total"))
        return fail(check, "counters, and only they, end in _total");
    if (ends_in(name, "_count") || ends_in(name, "_sum") || ends_in(name, "_bucket"))
        return fail(check, "a name ends as the parts of histograms do");
    if (time && !ends_in(name, "_seconds"))
        return fail(check, "a time does not end in _seconds");
    return true;
}

static bool check_help(struct check *check, struct line *line)
{
    if (check->helped || check->buckets != BUCKETS_NONE)
        return fail(check, "a family begins before the one before it has ended");
    if (!take_name(line, check->family) || !take(line, " ") || !*line->at)
        return fail(check, "HELP has no name or no text");
    for (unsigned i = 0; i < check->names; i++)
        if (strcmp(check->seen[i], check->family) == 0)
            return fail(check, "a family comes twice");
    if (check->names == FAMILIES_MAX)
        return fail(check, "more families than this check takes");
    memcpy(check->seen[check->names++], check->family, NAME_SIZE);
    check->helped = true;
    return true;
}

static bool check_type(struct check *check, struct line *line)
{
    char name[NAME_SIZE];

    if (!check->helped || !take_name(line, name) || strcmp(name, check->family) != 0 ||
        !take(line, " "))
        return fail(check, "TYPE does not follow the HELP of its name");
    (void)snprintf(check->type, NAME_SIZE, "%.100s", line->at);
    if (strcmp(line->at, "counter") != 0 && strcmp(line->at, "gauge") != 0 &&
        strcmp(line->at, "histogram") != 0)
        return fail(check, "TYPE is none that there is");
    check->helped = false;
    return check_names(check);
}

static bool check_line(struct check *check, struct line *line)
{
    if (take(line, "# HELP "))
        return check_help(check, line);
    if (take(line, "# TYPE "))
        return check_type(check, line);
    return check_sample(check, line);
}

/* Takes the next line off the text, without its end. */
static bool next_line(struct check *check, struct bytes *rest, struct line *ret_line)
{
    const uint8_t *end = memchr(rest->data, '\n', rest->size);
    size_t size;

    if (!end)
        return fail(check, "the last line does not end");
    size = (size_t)(end - rest->data);
    if (size >= LINE_SIZE || memchr(rest->data, '\0', size))
        return fail(check, "a line is too long, or holds a zero byte");
    memcpy(ret_line->text, rest->data, size);
    ret_line->text[size] = '\0';
    ret_line->at = ret_line->text;
    *rest = bytes_of(end + 1, rest->size - size - 1);
    return true;
}

bool exposition_check(struct bytes text, struct exposition_found *ret_found,
                      char ret_fault[static EXPOSITION_FAULT_SIZE])
{
    struct check *check = calloc(1, sizeof(*check));
    struct line line = {{0}, NULL};
    unsigned number = 0;
    bool fine = check != NULL;

    while (fine && text.size > 0) {
        number++;
        fine = next_line(check, &text, &line) && check_line(check, &line);
    }
    if (fine && (check->helped || check->buckets != BUCKETS_NONE))
        fine = fail(check, "the text ends within a family");
    if (!fine)
        (void)snprintf(ret_fault, EXPOSITION_FAULT_SIZE, "line %u: %s: %.120s", number,
                       check ? check->fault : "no memory", line.text);
    *ret_found =
        (struct exposition_found){check ? check->names : 0, check ? check->series_count : 0};
    for (unsigned i = 0; check && i < check->series_count; i++)
        free(check->series[i]);
    free(check);
    return fine;
}

double exposition_value(struct bytes text, const char *series)
{
    struct check check = {.fault = NULL};
    size_t size = strlen(series);
    struct line line;

    while (text.size > 0 && next_line(&check, &text, &line)) {
        if (strncmp(line.text, series, size) == 0 && line.text[size] == ' ')
            return strtod(line.text + size, NULL);
    }
    return -1;
}
