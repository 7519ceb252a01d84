/* SPDX-License-Identifier: Apache-2.0
 *
 * A program that uses secondary indexes, and follows registers. test_libshoal.py runs each part. */
#include <shoal.h>
#include <shoal_follow.h>
#include <shoal_index.h>
#include <shoal_register.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK(holds) check(holds, __LINE__, #holds)
#define BY_OWNER     "{\"where\": {\"owner\": ?}, \"order_by\": \"n\"}"

static struct shoal *shoal;
static struct shoal_reply reply;
static const struct shoal_bytes bucket = {"b", 1}, fields[] = {{"owner", 5}, {"n", 1}};
static const struct shoal_bytes ann = {"ann", 3};

static void check(bool holds, int line, const char *text)
{
    if (holds)
        return;
    printf("line %d: does not hold: %s; the last reply said: %s\n", line, text,
           reply.failed ? reply.message : "nothing");
    exit(1);
}

static bool is(struct shoal_bytes view, const char *text)
{
    return view.size == strlen(text) && (view.size == 0 || !memcmp(view.data, text, view.size));
}

/* Checks and ends the reply of a call that has returned `outcome`. "" stands for success. */
static bool ends_with(int outcome, const char *code, const char *reason)
{
    const bool fits = outcome == 0 && strcmp(reply.code, code) == 0 &&
                      strcmp(shoal_reason_of(&reply), reason) == 0;

    if (fits)
        shoal_reply_fini(&reply);
    return fits;
}

static void put(const char *key, const char *value)
{
    CHECK(ends_with(shoal_put(shoal, bucket, shoal_text(key), shoal_text(value), NULL, &reply), "",
                    ""));
}

static struct shoal_index_request index_request(enum shoal_method method)
{
    return (struct shoal_index_request){.size = sizeof(struct shoal_index_request),
                                        .method = method,
                                        .bucket = bucket,
                                        .fields = fields,
                                        .field_count = 2};
}

static bool changes(enum shoal_method method)
{
    const struct shoal_index_request request = index_request(method);
    bool changed = false;

    CHECK(ends_with(shoal_index_call(shoal, &request, &changed, &reply), "", ""));
    return changed;
}

static struct shoal_query_request query_of(const char *query, const struct shoal_bytes *string)
{
    return (struct shoal_query_request){.size = sizeof(struct shoal_query_request),
                                        .bucket = bucket,
                                        .query = shoal_text(query),
                                        .strings = string,
                                        .string_count = string != NULL};
}

/* Whether all pages together have these keys, which have one letter each. */
static bool finds(struct shoal_query_request request, const char *keys)
{
    struct shoal_query_page page;
    struct shoal_entry entry;
    bool fits = true;

    do {
        CHECK(shoal_query_call(shoal, &request, &reply) == 0 && shoal_query_open(&reply, &page));
        CHECK(request.limit == 0 || page.keys.count <= request.limit);
        while (shoal_page_next(&page.keys, &entry))
            fits = fits && *keys && *keys++ == *(const char *)entry.key.data;
        CHECK(shoal_page_entry_cursor(&page.keys).size == 0);
        request.cursor = shoal_text(page.cursor);
        shoal_reply_fini(&reply);
    } while (page.cursor[0]);
    return fits && !*keys;
}

static void check_pages(void)
{
    struct shoal_query_request request = query_of(BY_OWNER, &ann);
    struct shoal_query_page page;
    struct shoal_reply first;
    uint64_t id;

    request.limit = 2;
    CHECK(finds(request, "cba"));
    request.reverse = true;
    CHECK(finds(request, "abc"));
    request.tag = 7;
    CHECK(shoal_query_submit(shoal, &request, &id) == 0);
    while (!shoal_take(shoal, id, &first))
        CHECK(shoal_step(shoal, -1) == 0);
    CHECK(first.tag == 7 && first.method == SHOAL_SCAN && shoal_query_open(&first, &page));
    request.cursor = shoal_page_entry_cursor(&page.keys);
    CHECK(finds(request, "bc"));
    request.options.set = SHOAL_OPTION_REGISTERS;
    CHECK(ends_with(shoal_query_call(shoal, &request, &reply), "bad_request", "bad_cursor"));
    request.cursor = shoal_text(NULL);
    CHECK(finds(request, "r"));
    shoal_reply_fini(&first);
}

static void check_strings(void)
{
    static const char odd[] = "\"\\?\n\0\x7f\xc2\x85\xf0\x9f\x90\x9f";
    const struct shoal_bytes whole = {odd, sizeof(odd) - 1}, empty = shoal_text("");
    const struct shoal_bytes quote = shoal_text("x\", \"n\": \"y"), escaped = {"\\u0061nn", 8};

    put("o", "{\"owner\": \"\\\"\\\\?\\n\\u0000\\u007f\\u0085\\ud83d\\udc1f\"}");
    put("e", "{\"owner\": \"\"}");
    put("x", "{\"owner\": \"x\", \"n\": \"y\"}");
    put("q", "{\"owner\": \"\\\"?\\\\\", \"n\": \"ann\"}");
    CHECK(finds(query_of(BY_OWNER, &whole), "o"));
    CHECK(finds(query_of(BY_OWNER, &empty), "e"));
    CHECK(finds(query_of("{\"where\": {\"owner\": ?}}", &quote), ""));
    CHECK(finds(query_of(BY_OWNER, &escaped), ""));
    CHECK(finds(query_of("{\"where\": {\"owner\": \"\\\"?\\\\\", \"n\": ?}}", &ann), "q"));
}

static unsigned count_indexes(struct shoal_bytes name)
{
    const struct shoal_request request = {.method = SHOAL_INDEXES, .bucket = name};
    struct shoal_indexes indexes;
    struct shoal_index index;
    struct shoal_bytes field;
    unsigned count = 0;

    CHECK(shoal_call(shoal, &request, &reply) == 0 && shoal_indexes_open(&reply, &indexes));
    for (; shoal_indexes_next(&indexes, &index); count++) {
        CHECK(is(index.bucket, "b"));
        CHECK(shoal_index_next_field(&index, &field) && is(field, "owner"));
        CHECK(shoal_index_next_field(&index, &field) && is(field, "n"));
        CHECK(!shoal_index_next_field(&index, &field));
    }
    shoal_reply_fini(&reply);
    return count;
}

static void part_queries(void)
{
    const struct shoal_query_request request = query_of(BY_OWNER, &ann);

    put("a", "{\"owner\": \"ann\", \"n\": 3}");
    put("b", "{\"owner\": \"ann\", \"n\": 2}");
    put("c", "{\"owner\": \"ann\", \"n\": 1}");
    CHECK(ends_with(shoal_register_put(shoal, bucket, shoal_text("r"),
                                       shoal_text("{\"owner\": \"ann\"}"), NULL, &reply),
                    "", ""));
    CHECK(ends_with(shoal_query_call(shoal, &request, &reply), "bad_request", "no_index"));
    CHECK(changes(SHOAL_DECLARE_INDEX) && !changes(SHOAL_DECLARE_INDEX));
    CHECK(count_indexes(bucket) == 1 && count_indexes(ann) == 0);
    CHECK(count_indexes(shoal_text(NULL)) == 1);
    check_pages();
    check_strings();
    CHECK(changes(SHOAL_DROP_INDEX) && !changes(SHOAL_DROP_INDEX));
    CHECK(count_indexes(bucket) == 0);
}

/* The node never says that the members have agreed. */
static void part_late(void)
{
    struct shoal_index_request request = index_request(SHOAL_DECLARE_INDEX);

    request.wait_ms = 100;
    request.tag = 7;
    CHECK(shoal_index_call(shoal, &request, NULL, &reply) == 0 && !shoal_index_is_done(&reply));
    CHECK(reply.may_apply == 1 && reply.tag == 7 && ends_with(0, "timeout", ""));
}

static int submit(struct shoal_query_request request)
{
    return shoal_query_submit(shoal, &request, NULL);
}

static void check_sizes_of_structs(void)
{
    struct {
        struct shoal_query_request known;
        uint64_t later;
    } longer = {query_of(BY_OWNER, &ann), 1};

    longer.known.size = sizeof(longer);
    CHECK(shoal_query_submit(shoal, &longer.known, NULL) == SHOAL_E_OPTIONS);
    longer.later = 0;
    CHECK(shoal_query_submit(shoal, &longer.known, NULL) == 0);
    longer.known.limit = 1001;
    CHECK(shoal_query_submit(shoal, &longer.known, NULL) == SHOAL_E_OPTIONS);
    longer.known.size = offsetof(struct shoal_query_request, limit);
    CHECK(shoal_query_submit(shoal, &longer.known, NULL) == 0);
    longer.known.size = 0;
    CHECK(shoal_query_submit(shoal, &longer.known, NULL) == SHOAL_E_ARGUMENT);
}

static void part_arguments(void)
{
    static const char zeroes[SHOAL_QUERY_SIZE_MAX];
    const struct shoal_bytes wrong[] = {
        {"\xff", 1}, {"\xc2", 1}, {zeroes, sizeof(zeroes) / 5}, shoal_text(NULL)};
    struct shoal_index_request index = index_request(SHOAL_INDEXES);
    struct shoal_query_request request = query_of(BY_OWNER, &ann);

    for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        CHECK(submit(query_of(BY_OWNER, &wrong[i])) == SHOAL_E_QUERY);
    CHECK(submit(query_of(NULL, NULL)) == SHOAL_E_QUERY);
    CHECK(submit(query_of(BY_OWNER, NULL)) == SHOAL_E_QUERY);
    CHECK(submit(query_of("{\"where\": {\"owner\": \"?\"}}", &ann)) == SHOAL_E_QUERY);
    request.cursor = shoal_view(zeroes, SHOAL_QUERY_CURSOR_SIZE_MAX + 1);
    CHECK(submit(request) == SHOAL_E_SIZE);
    request.strings = NULL;
    CHECK(submit(request) == SHOAL_E_ARGUMENT);
    CHECK(shoal_query_call(shoal, NULL, &reply) == SHOAL_E_ARGUMENT);
    CHECK(shoal_index_call(shoal, NULL, NULL, &reply) == SHOAL_E_ARGUMENT);
    CHECK(shoal_index_call(shoal, &index, NULL, &reply) == SHOAL_E_ARGUMENT);
    index.method = SHOAL_DROP_INDEX;
    index.wait_ms = 1;
    CHECK(shoal_index_submit(shoal, &index, NULL) == SHOAL_E_OPTIONS);
    index.bucket.size = 0;
    CHECK(shoal_index_call(shoal, &index, NULL, &reply) == SHOAL_E_SIZE);
    CHECK(shoal_submit(shoal, &(struct shoal_request){.method = SHOAL_DROP_INDEX, .bucket = bucket},
                       NULL) == SHOAL_E_ARGUMENT);
    CHECK(shoal_under_way(shoal) == 0);
    check_sizes_of_structs();
}

/* Goes on until it has caught up, and checks that the only change is this version of the register
 * `ann`. `last` keeps the reply that holds the cursor. */
static void follow_to(uint64_t version, struct shoal_reply *last)
{
    struct shoal_follow_request request = {.bucket = ann, .options.set = SHOAL_OPTION_REGISTERS};
    struct shoal_follow_page page = {.caught_up = false};
    struct shoal_follow_change change;
    struct shoal_entry entry;
    unsigned count = 0;

    do {
        if (shoal_follow_open(last, &page))
            request.cursor = page.cursor;
        CHECK(shoal_follow_call(shoal, &request, &reply) == 0 && shoal_follow_open(&reply, &page));
        for (; shoal_follow_peek(&page, &change) && shoal_page_next(&page.keys, &entry); count++) {
            CHECK(is(entry.key, "ann") && shoal_entry_version(&entry) == version);
            CHECK(change.deleted == (version == 0) && (change.expires_ms > 0) == (version > 0));
        }
        shoal_reply_fini(last);
        *last = reply;
    } while (!page.caught_up);
    CHECK(count > 0);
}

/* A handle's default level does not apply to registers, for which the node would refuse it. */
static void part_follow(void)
{
    const struct shoal_register_options lease = {.ttl_ms = 600000};
    struct shoal_reply last = {0};
    uint64_t version;

    CHECK(shoal_set_consistency(shoal, SHOAL_CONSISTENCY_ALL) == 0);
    CHECK(shoal_register_put(shoal, ann, ann, ann, &lease, &reply) == 0 && !reply.failed);
    version = shoal_register_of(&reply).version;
    shoal_reply_fini(&reply);
    follow_to(version, &last);
    CHECK(ends_with(shoal_register_delete(shoal, ann, ann, NULL, &reply), "", ""));
    follow_to(0, &last);
    shoal_reply_fini(&last);
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run)(void);
    } parts[] = {{"queries", part_queries},
                 {"late", part_late},
                 {"arguments", part_arguments},
                 {"follow", part_follow}};

    for (unsigned i = 0; argc == 3 && i < sizeof(parts) / sizeof(parts[0]); i++) {
        const char *node = argv[2];
        const struct shoal_config config = {.nodes = &node, .node_count = 1, .no_routing = true};

        if (strcmp(argv[1], parts[i].name) != 0)
            continue;
        CHECK(shoal_open(&config, &shoal) == 0);
        parts[i].run();
        shoal_close(shoal);
        return 0;
    }
    (void)fputs("usage: libshoal_indexes PART HOST:PORT\n", stderr);
    return 2;
}
