/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints the result of a survey. No figure may claim more than its samples can show. */
#include "proto/client/lib/wire/numbers.h"
#include "proto/tool/consistency/survey.h"

#include <inttypes.h>

enum { CELL_SIZE = 48, HEADING_ROWS = 2 };

enum column {
    COLUMN_WRITE,
    COLUMN_READ,
    COLUMN_REGION,
    COLUMN_WRITE_MEDIAN, /* From here on the cells are aligned to the right. */
    COLUMN_WRITE_P99,
    COLUMN_READ_MEDIAN,
    COLUMN_READ_P99,
    COLUMN_SAMPLES,
    COLUMN_MISSED,
    COLUMN_FRESH,
    COLUMN_TOLERATED,
    COLUMNS,
};

struct row {
    char cells[COLUMNS][CELL_SIZE];
};

static const char *level_name(enum shoal_consistency level)
{
    return consistency_name(level_to_wire(level));
}

/* Whether there are enough samples for this quantile. For example, 99.9 % needs a thousand. */
static bool supports(const struct histogram *histogram, unsigned per_mille)
{
    return histogram->count * (1000 - per_mille) >= 1000;
}

/* Returns the highest quantile of the delay that the samples support, or 0 if they are too few. */
static unsigned fresh_per_mille(const struct survey_pair *pair)
{
    static const unsigned choices[] = {999, 990, 900};

    for (unsigned i = 0; i < ARRAY_SIZE(choices); i++) {
        if (supports(&pair->fresh_us, choices[i]))
            return choices[i];
    }
    return 0;
}

/* If none of n reads has missed, the true share is below 3 / n with 95 % confidence. */
static double share_if_none_missed(const struct survey_pair *pair)
{
    return 3 / (double)MAX(pair->read_us.count, UINT64_C(3));
}

/* Whether the pair's share of misses is meaningful. For reads in another region it is not, unless a
 * miss would break a promise. */
static bool knows_misses(const struct survey_pair *pair)
{
    return pair->promised || !survey_reads_afar(pair);
}

/* Returns the names of the nodes that were left out because they do not answer. */
static json_t *absent_nodes(const struct survey *survey)
{
    json_t *names = json_array();

    for (unsigned i = 0; i < survey->node_count; i++) {
        const struct survey_node *node = &survey->nodes[i];
        bool is_new = node->down;

        for (const struct survey_node *other = survey->nodes; other < node; other++)
            is_new &= !other->down || strcmp(other->name, node->name) != 0;
        if (is_new)
            (void)json_array_append_new(names, json_text(bytes_of_string(node->name)));
    }
    return names;
}

/* --- for people --- */

/* Writes at least two significant digits, so that a small number never looks like 0. */
static void write_number(char *cell, const char *before, double number, const char *after)
{
    int decimals = 0;

    for (double rest = number; rest > 0 && rest < 9.95; rest *= 10)
        decimals++;
    (void)snprintf(cell, CELL_SIZE, "%s%.*f%s", before, decimals, number, after);
}

static void write_latency(char *cell, const struct histogram *histogram, unsigned per_mille)
{
    if (supports(histogram, per_mille))
        write_number(cell, "", (double)histogram_quantile(histogram, per_mille) / 1000, "");
}

static void write_missed(char *cell, const struct survey_pair *pair)
{
    if (!knows_misses(pair))
        return;
    if (pair->missed > 0) {
        write_number(cell, "", 100 * (double)pair->missed / (double)pair->read_us.count,
                     pair->promised ? " %, despite the promise" : " %");
    } else if (pair->read_us.count > 0 && pair->promised) {
        (void)snprintf(cell, CELL_SIZE, "none, as promised");
    } else if (pair->read_us.count > 0) {
        write_number(cell, "under ", 100 * share_if_none_missed(pair), " %");
    }
}

static void write_fresh(char *cell, const struct survey_pair *pair)
{
    const unsigned per_mille = fresh_per_mille(pair);
    const uint64_t us = histogram_quantile(&pair->fresh_us, per_mille);

    if (per_mille == 0)
        return;
    if (us >= SURVEY_UNSEEN_US)
        (void)snprintf(cell, CELL_SIZE, "not seen");
    else if (us == 0)
        (void)snprintf(cell, CELL_SIZE, "at once");
    else
        write_number(cell, survey_reads_afar(pair) ? "at most " : "", (double)us / 1000, " ms");
    if (per_mille < 999 && (!pair->promised || pair->missed > 0))
        (void)snprintf(cell + strlen(cell), CELL_SIZE - strlen(cell), " (%u %%)", per_mille / 10);
}

static void fill_row(const struct survey *survey, const struct survey_pair *pair, struct row *row)
{
    char (*cells)[CELL_SIZE] = row->cells;

    (void)snprintf(cells[COLUMN_WRITE], CELL_SIZE, "%s", level_name(pair->write));
    (void)snprintf(cells[COLUMN_READ], CELL_SIZE, "%s", level_name(pair->read));
    (void)snprintf(cells[COLUMN_REGION], CELL_SIZE, "%s", survey->regions[pair->region].name);
    write_latency(cells[COLUMN_WRITE_MEDIAN], &pair->write_us, 500);
    write_latency(cells[COLUMN_WRITE_P99], &pair->write_us, 990);
    if (!survey_reads_afar(pair)) {
        write_latency(cells[COLUMN_READ_MEDIAN], &pair->read_us, 500);
        write_latency(cells[COLUMN_READ_P99], &pair->read_us, 990);
    }
    (void)snprintf(cells[COLUMN_SAMPLES], CELL_SIZE, "%" PRIu64, pair->read_us.count);
    write_missed(cells[COLUMN_MISSED], pair);
    write_fresh(cells[COLUMN_FRESH], pair);
    (void)snprintf(cells[COLUMN_TOLERATED], CELL_SIZE, "%u", pair->tolerated);
}

static void print_row(const struct survey *survey, const struct row *row, const int *widths)
{
    for (unsigned i = 0; i < COLUMNS; i++) {
        if (i != COLUMN_REGION || survey->region_count > 1) {
            printf("%s%*s", i > 0 ? "  " : "", i < COLUMN_WRITE_MEDIAN ? -widths[i] : widths[i],
                   row->cells[i][0] ? row->cells[i] : "-");
        }
    }
    putchar('\n');
}

static void print_table(const struct survey *survey)
{
    struct row rows[HEADING_ROWS + SURVEY_PAIRS_MAX] = {
        {{"write", "read", "read", "write", "write", "read", "read", " ",
          "worst case:", "99.9 % were", "owners that"}},
        {{"level", "level", "in", "median", "p99", "median", "p99", "samples", "reads missed",
          "fresh after", "may fail"}}};
    const struct row *end = rows + HEADING_ROWS + survey->pair_count;
    int widths[COLUMNS] = {0};

    for (unsigned i = 0; i < survey->pair_count; i++)
        fill_row(survey, &survey->pairs[i], &rows[HEADING_ROWS + i]);
    for (const struct row *row = rows; row < end; row++) {
        for (unsigned i = 0; i < COLUMNS; i++)
            widths[i] = MAX(widths[i], (int)strlen(row->cells[i]));
    }
    for (const struct row *row = rows; row < end; row++)
        print_row(survey, row, widths);
}

static void print_legend(const struct survey *survey)
{
    bool unmissed = false, few = false, unseen = false;

    for (unsigned i = 0; i < survey->pair_count; i++) {
        const struct survey_pair *pair = &survey->pairs[i];
        const bool may_miss = pair->read_us.count > 0 && (!pair->promised || pair->missed > 0);

        unmissed |= may_miss && pair->missed == 0 && knows_misses(pair);
        few |= may_miss && !supports(&pair->fresh_us, 999);
        unseen |= pair->fresh_us.max_us >= SURVEY_UNSEEN_US;
    }
    puts(
        "Latencies are in ms. Each sample is a write, and a read right after its acknowledgement.\n"
        "A write's latency includes a sync to disk, unless the bucket or the cluster has dw = 0.");
    if (unmissed) {
        puts("\"under\" means that no read missed, but these levels promise nothing. The share is\n"
             "what so many samples show with 95 % confidence.");
    }
    if (few) {
        puts("99.9 % needs 1000 samples. A row with fewer names the share that it can support;\n"
             "--seconds collects more.");
    }
    if (unseen) {
        printf("Some writes were not seen within %d s, or before a later read failed.\n",
               SURVEY_PATIENCE_S);
    }
    if (survey->region_count > 1) {
        puts(
            "All requests come from this machine, so a read in another region arrives late. Those\n"
            "rows therefore give no latency of reads and no share of misses, and only an upper\n"
            "bound for the time until a write is seen. Without a promise, expect a read there to\n"
            "miss every write that is younger than the way between the regions.");
    }
}

static void print_troubles(const struct survey *survey)
{
    json_auto_t *absent = absent_nodes(survey);

    if (survey->named_nodes) {
        puts("The requests went through the nodes that you named, and not straight to the owners.");
    } else {
        JSON_EACH (name, absent)
            printf("%s does not answer, so it was left out.\n", json_string_value(name));
    }
    if (survey->same_node)
        puts("Reads went through the node that had taken the write where there was no other.");
    for (unsigned i = 0; i < survey->pair_count; i++) {
        const struct survey_pair *pair = &survey->pairs[i];

        if (pair->failed == 0)
            continue;
        printf("%s with %s%s%s failed in %" PRIu64 " of %" PRIu64 " tries: %s\n",
               level_name(pair->write), level_name(pair->read),
               survey->region_count > 1 ? " in " : "",
               survey->region_count > 1 ? survey->regions[pair->region].name : "", pair->failed,
               pair->begun, pair->failure);
    }
}

void survey_print(const struct survey *survey)
{
    const struct survey_region *home = &survey->regions[0];

    printf("Measured for %" PRIu64 " s with %" PRIu64 " requests. Each key has %u owner%s",
           survey->seconds, survey->requests, home->owners, home->owners == 1 ? "" : "s");
    if (survey->region_count > 1)
        printf(" in %s, where all writes began", home->name);
    puts(".\n");
    print_table(survey);
    putchar('\n');
    print_legend(survey);
    print_troubles(survey);
}

/* --- for scripts --- */

/* A figure that the samples do not support is null. */
static json_t *json_of_quantile(const struct histogram *histogram, unsigned per_mille)
{
    const uint64_t us = histogram_quantile(histogram, per_mille);

    if (per_mille == 0 || !supports(histogram, per_mille) || us >= SURVEY_UNSEEN_US)
        return json_null();
    return json_integer((json_int_t)us);
}

static json_t *json_of_requests(enum shoal_consistency level, const struct histogram *latencies,
                                bool is_timed)
{
    return json_pack("{s:s, s:I, s:o, s:o}", "level", level_name(level), "requests",
                     (json_int_t)latencies->count, "p50_us",
                     json_of_quantile(latencies, is_timed ? 500 : 0), "p99_us",
                     json_of_quantile(latencies, is_timed ? 990 : 0));
}

static json_t *json_of_pair(const struct survey *survey, const struct survey_pair *pair)
{
    const unsigned per_mille = fresh_per_mille(pair);
    const bool afar = survey_reads_afar(pair);
    const bool unmissed = pair->read_us.count > 0 && pair->missed == 0 && !afar;

    return json_pack(
        "{s:o, s:o, s:s, s:b, s:I, s:o, s:o, s:o, s:o, s:i, s:I, s:o}", "write",
        json_of_requests(pair->write, &pair->write_us, true), "read",
        json_of_requests(pair->read, &pair->read_us, !afar), "read_region",
        survey->regions[pair->region].name, "promised", (int)pair->promised, "samples",
        (json_int_t)pair->read_us.count, "missed",
        knows_misses(pair) ? json_integer((json_int_t)pair->missed) : json_null(),
        "missed_share_below", unmissed ? json_real(share_if_none_missed(pair)) : json_null(),
        "fresh_per_mille", per_mille ? json_integer(per_mille) : json_null(), "fresh_after_us",
        json_of_quantile(&pair->fresh_us, per_mille), "tolerated_failures", (int)pair->tolerated,
        "failed", (json_int_t)pair->failed, "failure",
        pair->failed ? json_text(bytes_of_string(pair->failure)) : json_null());
}

json_t *survey_json(const struct survey *survey)
{
    json_t *pairs = json_array();

    for (unsigned i = 0; i < survey->pair_count; i++)
        (void)json_array_append_new(pairs, json_of_pair(survey, &survey->pairs[i]));
    return json_pack("{s:I, s:I, s:s, s:i, s:b, s:b, s:o, s:o}", "seconds",
                     (json_int_t)survey->seconds, "requests", (json_int_t)survey->requests,
                     "region", survey->regions[0].name, "owners", (int)survey->regions[0].owners,
                     "named_nodes", (int)survey->named_nodes, "same_node", (int)survey->same_node,
                     "absent_nodes", absent_nodes(survey), "pairs", pairs);
}
