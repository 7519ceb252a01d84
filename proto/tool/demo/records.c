/* SPDX-License-Identifier: Apache-2.0
 *
 * The demo's passes over many keys: load, read back, verify. */
#include "proto/base/hash.h"
#include "proto/base/memory.h"
#include "proto/tool/cli/progress.h"
#include "proto/tool/demo/demo.h"

#include <stdlib.h>

/* Puts wait for syncs, and those that are under way together share one. */
enum { GET_DEPTH = 64, PUT_DEPTH = 256 };
enum { VERIFY_US = 30 * 1000 * 1000, REDO_PAUSE_MS = 200 };

/* A pass sends one request for each item. The records have the first item numbers, and the keys
 * that the storm overwrites follow. */
struct pass {
    struct demo *demo;
    struct shoal *shoal;
    enum shoal_method method;
    struct shoal_options options;
    bool again;          /* failed requests are repeated until `end_us` */
    enum demo_rule rule; /* the rule that a missing value breaks */
    /* The sum of the digests of all values that were read. Each value begins with its key, so the
     * sum covers the keys too. */
    uint64_t digest;
    struct request_stats *stats;
    struct progress progress;
    unsigned count;
    uint32_t *items;
    unsigned sent; /* how many of `items` have been sent in this round */
    /* How many items have failed in this round. They are moved to the front of `items`. */
    unsigned redo_count;
    uint64_t done, end_us;
};

static void submit(struct pass *pass, uint32_t item)
{
    const struct demo *demo = pass->demo;
    struct shoal_request request = {.method = pass->method, .options = pass->options, .tag = item};
    char text[16];
    int r;

    if (item < demo->record_count) {
        const struct demo_record *record = &demo->records[item];

        request.bucket = shoal_text(DEMO_BUCKET);
        request.key = (struct shoal_bytes){record->key.data, record->key.size};
        if (pass->method == SHOAL_PUT)
            request.value = (struct shoal_bytes){record->value.data, record->value.size};
    } else {
        demo_key_text(item - demo->record_count, text);
        request.bucket = (struct shoal_bytes){"writers", 7};
        request.key = (struct shoal_bytes){text, strlen(text)};
    }
    r = shoal_submit(pass->shoal, &request, NULL);
    assert(r == 0); /* the depth is far below what a handle takes */
}

static void check_record(struct pass *pass, const struct demo_record *record,
                         const struct shoal_reply *reply)
{
    if (reply->value_count == 1 &&
        bytes_equal(bytes_of(reply->values[0].data, reply->values[0].size), record->value))
        return;
    demo_broken(
        pass->demo, pass->rule, "record %.*s: %u values from %s, not the one that was loaded",
        (int)record->key.size, (const char *)record->key.data, reply->value_count, reply->node);
}

/* Returns the number of the write that stored the value, which is 3 for "w17 3 ...". */
static uint32_t number_of(struct shoal_bytes value)
{
    char text[32] = "";
    const char *space;

    memcpy(text, value.data, MIN(value.size, sizeof(text) - 1));
    space = strchr(text, ' ');
    return space ? (uint32_t)strtoul(space, NULL, 10) : 0;
}

static void check_key(struct pass *pass, unsigned index, const struct shoal_reply *reply)
{
    const struct demo_key *key = &pass->demo->keys[index];
    uint32_t newest = 0;

    for (unsigned i = 0; i < reply->value_count; i++)
        newest = MAX(newest, number_of(reply->values[i]));
    if (newest < key->acked) {
        demo_broken(pass->demo, pass->rule,
                    "key w%u: write %u was acknowledged, %s has %u values, the newest is %u", index,
                    key->acked, reply->node, reply->value_count, newest);
    }
    if (newest > key->attempted)
        demo_broken(pass->demo, pass->rule, "key w%u: write %u was never made", index, newest);
}

static void check_failure(struct pass *pass, uint32_t item, const struct shoal_reply *reply)
{
    if (pass->again && shoal_now_us() < pass->end_us) {
        pass->items[pass->redo_count++] = item;
        return;
    }
    if (pass->again) {
        demo_broken(pass->demo, pass->rule, "%s %u could not be read: %s: %s",
                    item < pass->demo->record_count ? "record" : "key", item, reply->code,
                    reply->message);
    } else if (pass->method == SHOAL_PUT) {
        demo_broken(pass->demo, DEMO_WRONG_PUT, "loading: %s: %s", reply->code, reply->message);
    } else if (strcmp(reply->code, "incomplete") != 0) {
        demo_broken(pass->demo, DEMO_WRONG_GET, "%s: %s", reply->code, reply->message);
    }
    pass->done++;
}

static void take(struct pass *pass, const struct shoal_reply *reply)
{
    const uint32_t item = (uint32_t)reply->tag;

    demo_check_reply(pass->demo, reply);
    request_stats_add(pass->stats, reply);
    if (reply->failed) {
        check_failure(pass, item, reply);
        return;
    }
    pass->done++;
    if (pass->method == SHOAL_PUT)
        return;
    for (unsigned i = 0; i < reply->value_count; i++)
        pass->digest += digest64(bytes_of(reply->values[i].data, reply->values[i].size));
    if (item < pass->demo->record_count)
        check_record(pass, &pass->demo->records[item], reply);
    else
        check_key(pass, item - pass->demo->record_count, reply);
}

/* Makes one pass over the items from `sent` to `count`. */
static bool run_round(struct pass *pass, unsigned count)
{
    const unsigned depth = pass->method == SHOAL_PUT ? PUT_DEPTH : GET_DEPTH;
    struct shoal_reply reply;

    while (pass->sent < count || shoal_under_way(pass->shoal) > 0) {
        while (pass->sent < count && shoal_under_way(pass->shoal) < depth)
            submit(pass, pass->items[pass->sent++]);
        if (shoal_step(pass->shoal, -1))
            return false;
        while (shoal_next(pass->shoal, &reply)) {
            take(pass, &reply);
            shoal_reply_fini(&reply);
        }
        progress_show(&pass->progress, pass->done, pass->done, shoal_now_us());
    }
    return true;
}

static bool run(struct pass *pass, const char *what)
{
    unsigned count = pass->count;
    bool good = true;

    pass->items = mem_alloc(pass->count * sizeof(*pass->items));
    for (unsigned i = 0; i < pass->count; i++)
        pass->items[i] = i;
    pass->end_us = shoal_now_us() + VERIFY_US;
    progress_begin(&pass->progress, what, pass->count, shoal_now_us());
    while (good && count > 0) {
        pass->sent = 0;
        pass->redo_count = 0;
        good = run_round(pass, count);
        count = pass->redo_count;
        /* No request is under way, so this only sleeps. */
        if (good && count > 0)
            good = shoal_step(pass->shoal, REDO_PAUSE_MS) == 0;
    }
    progress_end(&pass->progress, pass->done, shoal_now_us());
    mem_free(pass->items);
    return good;
}

bool demo_load(struct demo *demo)
{
    struct pass pass = {.demo = demo,
                        .shoal = demo->routed,
                        .method = SHOAL_PUT,
                        .options = {.set = SHOAL_OPTION_OVERWRITE, .overwrite = true},
                        .stats = &demo->load,
                        .count = demo->record_count};

    return run(&pass, "loading");
}

bool demo_read(struct demo *demo)
{
    struct pass pass = {.demo = demo,
                        .shoal = demo->all,
                        .method = SHOAL_GET,
                        .rule = DEMO_WRONG_GET,
                        .stats = &demo->read,
                        .count = demo->record_count};

    return run(&pass, "reading");
}

bool demo_verify(struct demo *demo, int32_t r, struct request_stats *stats)
{
    struct pass pass = {.demo = demo,
                        .shoal = demo->all,
                        .method = SHOAL_GET,
                        .options = {.set = SHOAL_OPTION_R, .r = r},
                        .again = true,
                        .rule = DEMO_LOST,
                        .stats = stats,
                        .count = demo->record_count + DEMO_KEYS};

    return run(&pass, "verifying");
}

bool demo_verify_zone(struct demo *demo, unsigned zone, uint64_t *ret_digest)
{
    struct pass pass = {
        .demo = demo,
        .shoal = demo->one[zone],
        .method = SHOAL_GET,
        .options = {.set = SHOAL_OPTION_R | SHOAL_OPTION_SLOPPY, .r = 1, .sloppy = false},
        .again = true,
        .rule = DEMO_REPLICA,
        .stats = &demo->verify_alone,
        .count = demo->record_count + DEMO_KEYS};
    const bool good = run(&pass, "verifying");

    *ret_digest = pass.digest;
    return good;
}
