/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/queries/documents.h"

#include "proto/base/hash.h"

#define LONG_TEXT       "0123456789012345678901234567890123456789012345678901234567890123456789"
#define TEN_TIMES(text) text text text text text text text text text text

const char *const document_indexes[DOCUMENT_INDEXES][DOCUMENT_FIELDS_MAX] = {
    {"meta.rank"},
    {"status", "meta.rank"},
    {"tags[]", "meta.rank"},
    {"status", "tags[]", "meta.rank"}};

enum scalar_type { MISSING, BOOLEAN, NUMBER, STRING, OTHER };

struct scalar {
    const char *json; /* NULL: the document lacks the field */
    enum scalar_type type;
    unsigned place;   /* equal scalars have the same one */
    const char *text; /* of a string */
};

/* No query asks for the first row of a table, because 0 stands for no condition. */
static const struct scalar statuses[] = {
    {.json = "null", MISSING, 0},
    {.json = "\"open\"", STRING, 1},
    {.json = "\"done\"", STRING, 2},
    {.json = "\"\\u006fpen\"", STRING, 1},
    {.json = NULL, MISSING, 0},
    {.json = "\"opened\"", STRING, 3},
    {.json = "\"" LONG_TEXT "a\"", STRING, 4},
    {.json = "\"" LONG_TEXT "b\"", STRING, 5},
    {.json = "true", BOOLEAN, 6},
    {.json = "[\"open\"]", OTHER, 7},
};
enum { OPEN = 1, DONE };

static const struct scalar ranks[] = {
    {.json = "null", MISSING, 0},
    {.json = "0", NUMBER, 5},
    {.json = "1", NUMBER, 6},
    {.json = "2", NUMBER, 8},
    {.json = "10", NUMBER, 9},
    {.json = NULL, MISSING, 0},
    {.json = "false", BOOLEAN, 1},
    {.json = "true", BOOLEAN, 2},
    {.json = "-9223372036854775808", NUMBER, 3},
    {.json = "-1.5", NUMBER, 4},
    {.json = "1.0", NUMBER, 6},
    {.json = "15e-1", NUMBER, 7},
    {.json = "9007199254740992", NUMBER, 10},
    {.json = "9007199254740993", NUMBER, 11},
    {.json = "18446744073709551615", NUMBER, 12},
    {"\"\"", STRING, 13, ""},
    {"\"1\"", STRING, 14, "1"},
    {"\"a\"", STRING, 15, "a"},
    {"\"\\u0061\"", STRING, 15, "a"},
    {"\"a\\\"\"", STRING, 16, "a\""},
    {"\"ab\"", STRING, 17, "ab"},
    {"\"b\"", STRING, 18, "b"},
    {"\"\\u00e9\"", STRING, 22, "\xc3\xa9"},
    {.json = "{\"rank\":1}", OTHER, 23},
    {.json = "[1]", OTHER, 23},
    {"\"c" LONG_TEXT "1\"", STRING, 19, "c" LONG_TEXT "1"},
    {"\"c" LONG_TEXT "2\"", STRING, 20, "c" LONG_TEXT "2"},
    {"\"c" LONG_TEXT "3\"", STRING, 21, "c" LONG_TEXT "3"},
};
enum { SMALL_RANKS = 4 }; /* from the second row on */
/* The last rows are strings that an index cannot sort, and that cannot be bounds. */
enum { LONG_RANKS = 3, FIRST_LONG_RANK = ARRAY_SIZE(ranks) - LONG_RANKS };

enum { RED = 1, BLUE, UNTAGGED, TAGS };
static const char *const tag_names[TAGS] = {[RED] = "\"red\"", [BLUE] = "\"blue\""};

static const struct {
    const char *json;
    unsigned tags; /* by bit */
} tag_lists[] = {
    {"[\"red\"]", 1 << RED},
    {"[\"red\",\"blue\"]", 1 << RED | 1 << BLUE},
    {"[ \"blue\", \"red\", 3, \"blue\" ]", 1 << RED | 1 << BLUE},
    {"\"red\"", 1 << RED},
    {"[\"blue\"]", 1 << BLUE},
    {"[]", 1 << UNTAGGED},
    {NULL, 1 << UNTAGGED},
    {"[\"blue\"," TEN_TIMES(TEN_TIMES(TEN_TIMES("0,"))) "\"red\"]", 1 << RED | 1 << BLUE},
};

enum { AT_LEAST, ABOVE, AT_MOST, BELOW, STARTS_WITH };
static const char *const bound_names[INQUIRY_BOUNDS] = {"at_least", "above", "at_most", "below",
                                                        "starts_with"};

enum {
    STATUSES = ARRAY_SIZE(statuses),
    RANKS = ARRAY_SIZE(ranks),
    TAG_LISTS = ARRAY_SIZE(tag_lists)
};
static_assert(STATUSES * RANKS * TAG_LISTS <= DOCUMENTS_MAX, "each has a number");

/* --- documents --- */

static const struct scalar *status_of(unsigned document)
{
    return &statuses[document % STATUSES];
}

static const struct scalar *rank_of(unsigned document)
{
    return &ranks[document / STATUSES % RANKS];
}

static unsigned tag_list_of(unsigned document)
{
    return document / STATUSES / RANKS % TAG_LISTS;
}

/* Most draws take one of a few rows, so that queries have results and ranks have ties. */
static unsigned draw_status(struct prng *prng)
{
    return prng_chance(prng, 600000) ? OPEN : (unsigned)prng_below(prng, STATUSES);
}

static unsigned draw_rank(struct prng *prng)
{
    return (unsigned)(prng_chance(prng, 400000) ? 1 + prng_below(prng, SMALL_RANKS)
                                                : prng_below(prng, RANKS));
}

unsigned document_draw(struct prng *prng, bool steady)
{
    const unsigned status = steady ? OPEN : draw_status(prng), rank = draw_rank(prng);
    /* The last list is costly, so it is rare. */
    const unsigned tag_list =
        prng_chance(prng, 40000) ? TAG_LISTS - 1 : (unsigned)prng_below(prng, TAG_LISTS - 1);

    return status + STATUSES * (rank + RANKS * tag_list);
}

unsigned document_of(bool is_open, unsigned rank)
{
    assert(rank < SMALL_RANKS);
    return (is_open ? OPEN : DONE) + STATUSES * (1 + rank);
}

static void append(struct buffer *json, const char *text)
{
    buffer_append(json, text, strlen(text));
}

/* Appends nothing without a value. */
static void append_member(struct buffer *json, const char *name, const char *value)
{
    if (!value)
        return;
    append(json, json->data[json->size - 1] == '{' ? "\"" : ",\"");
    append(json, name);
    append(json, "\":");
    append(json, value);
}

void document_finish(unsigned document, struct buffer *json)
{
    append_member(json, "tags", tag_lists[tag_list_of(document)].json);
    append_member(json, "meta", "{\"status\":\"open\""); /* no index has this field */
    append_member(json, "rank", rank_of(document)->json);
    append(json, "}");
    append_member(json, "status", status_of(document)->json);
    append(json, "}");
}

unsigned document_place(unsigned document, const struct inquiry *inquiry)
{
    const struct scalar *rank = rank_of(document);
    unsigned place = ranks[FIRST_LONG_RANK].place;

    assert(rank->place < DOCUMENT_PLACES);
    if (inquiry->ordered || rank < ranks + FIRST_LONG_RANK)
        return rank->place;
    for (const struct scalar *other = ranks + FIRST_LONG_RANK; other < ranks + RANKS; other++)
        place += digest64(bytes_of_string(other->text)) < digest64(bytes_of_string(rank->text));
    return place;
}

/* --- inquiries --- */

static unsigned draw_rank_of_type(struct prng *prng, enum scalar_type type)
{
    unsigned rank;

    do
        rank = draw_rank(prng);
    while (ranks[rank].type != type || rank >= FIRST_LONG_RANK);
    return rank;
}

static void draw_bounds(struct prng *prng, struct inquiry *inquiry)
{
    const enum scalar_type type = prng_chance(prng, 650000) ? NUMBER : STRING;

    if (type == STRING && prng_chance(prng, 400000)) {
        inquiry->bounds[STARTS_WITH] = draw_rank_of_type(prng, type);
        return;
    }
    for (unsigned bound = AT_LEAST; bound <= AT_MOST; bound += 2) {
        const unsigned strict = prng_chance(prng, 500000);

        if (prng_chance(prng, 600000))
            inquiry->bounds[bound + strict] = draw_rank_of_type(prng, type);
    }
}

struct inquiry inquiry_draw(struct prng *prng)
{
    struct inquiry inquiry = {0};

    if (prng_chance(prng, 550000))
        inquiry.status = draw_status(prng);
    if (prng_chance(prng, 300000))
        inquiry.tag = prng_chance(prng, 500000) ? RED : 1 + (unsigned)prng_below(prng, TAGS - 1);
    if (prng_chance(prng, 100000))
        inquiry.rank = draw_rank(prng);
    if (statuses[inquiry.status].type == OTHER)
        inquiry.status = DONE;
    if (ranks[inquiry.rank].type == OTHER)
        inquiry.rank = 0;
    inquiry.ordered =
        !inquiry.rank && (prng_chance(prng, 800000) || (!inquiry.status && !inquiry.tag));
    if (inquiry.ordered && prng_chance(prng, 350000))
        draw_bounds(prng, &inquiry);
    return inquiry;
}

struct inquiry inquiry_for_open(void)
{
    return (struct inquiry){.status = OPEN, .ordered = true};
}

struct inquiry inquiry_for_index(unsigned index)
{
    return (struct inquiry){
        .status = index & 1 ? OPEN : 0, .tag = index & 2 ? RED : 0, .ordered = true};
}

struct inquiry inquiry_for_numbers(struct inquiry inquiry)
{
    inquiry.bounds[AT_LEAST] = 1;
    return inquiry;
}

unsigned inquiry_index(const struct inquiry *inquiry)
{
    return (inquiry->status ? 1U : 0U) | (inquiry->tag ? 2U : 0U);
}

static void append_equality(const char *field, const char *value, struct buffer *where,
                            struct buffer *missing)
{
    append_member(where, field, value);
    if (value)
        return;
    append(missing, missing->size > 1 ? ",\"" : "\"");
    append(missing, field);
    append(missing, "\"");
}

/* Leaves out an object or an array that has only its opening bracket. */
static void append_list(struct buffer *json, const char *name, struct buffer *list, const char *end)
{
    if (list->size == 1)
        return;
    buffer_append(list, end, strlen(end) + 1);
    append_member(json, name, (const char *)list->data);
}

void inquiry_write(const struct inquiry *inquiry, struct buffer *json)
{
    CLEANUP(buffer_fini) struct buffer where = {0};
    CLEANUP(buffer_fini) struct buffer missing = {0};

    append(&where, "{");
    append(&missing, "[");
    if (inquiry->rank)
        append_equality("meta.rank", ranks[inquiry->rank].json, &where, &missing);
    if (inquiry->tag)
        append_equality("tags", tag_names[inquiry->tag], &where, &missing);
    if (inquiry->status)
        append_equality("status", statuses[inquiry->status].json, &where, &missing);
    append(json, "{");
    append_list(json, "where", &where, "}");
    append_list(json, "missing", &missing, "]");
    append_member(json, "order_by", inquiry->ordered ? "\"meta.rank\"" : NULL);
    for (unsigned bound = 0; bound < INQUIRY_BOUNDS; bound++)
        if (inquiry->bounds[bound])
            append_member(json, bound_names[bound], ranks[inquiry->bounds[bound]].json);
    append(json, "}");
}

static bool is_within(const struct scalar *rank, unsigned bound, const struct scalar *limit)
{
    if (rank->type != limit->type)
        return false;
    if (bound == STARTS_WITH)
        return strncmp(rank->text, limit->text, strlen(limit->text)) == 0;
    if (rank->place == limit->place)
        return bound == AT_LEAST || bound == AT_MOST;
    return (rank->place > limit->place) == (bound == AT_LEAST || bound == ABOVE);
}

static bool is_within_bounds(const struct inquiry *inquiry, const struct scalar *rank)
{
    for (unsigned bound = 0; bound < INQUIRY_BOUNDS; bound++) {
        if (inquiry->bounds[bound] && !is_within(rank, bound, &ranks[inquiry->bounds[bound]]))
            return false;
    }
    return true;
}

bool inquiry_sorts_long_strings(const struct inquiry *inquiry)
{
    return inquiry->ordered && is_within_bounds(inquiry, &ranks[FIRST_LONG_RANK]);
}

bool inquiry_matches(const struct inquiry *inquiry, unsigned document)
{
    return is_within_bounds(inquiry, rank_of(document)) &&
           (!inquiry->status || statuses[inquiry->status].place == status_of(document)->place) &&
           (!inquiry->rank || ranks[inquiry->rank].place == rank_of(document)->place) &&
           (!inquiry->tag || tag_lists[tag_list_of(document)].tags >> inquiry->tag & 1);
}
