/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets harness/ways.py call libshoal. Each line of input has a call, a level, a bucket and a key.
 * Each line of output has the code of the outcome, the owners, the fallbacks and the message. */
#include <assert.h>
#include <shoal.h>
#include <shoal_batch.h>
#include <shoal_follow.h>
#include <shoal_register.h>
#include <shoal_scan.h>
#include <shoal_types.h>
#include <shoal_watch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { HOUR_MS = 3600000 };

static struct shoal *shoal;

static bool is(const char *text, const char *word)
{
    return strcmp(text, word) == 0;
}

static enum shoal_consistency level_named(const char *name)
{
    static const struct {
        const char *name;
        enum shoal_consistency level;
    } levels[] = {{"any", SHOAL_CONSISTENCY_ANY},
                  {"one", SHOAL_CONSISTENCY_ONE},
                  {"two", SHOAL_CONSISTENCY_TWO},
                  {"three", SHOAL_CONSISTENCY_THREE},
                  {"quorum", SHOAL_CONSISTENCY_QUORUM},
                  {"all", SHOAL_CONSISTENCY_ALL},
                  {"local_one", SHOAL_CONSISTENCY_LOCAL_ONE},
                  {"local_quorum", SHOAL_CONSISTENCY_LOCAL_QUORUM},
                  {"each_quorum", SHOAL_CONSISTENCY_EACH_QUORUM},
                  {"sloppy_quorum", SHOAL_CONSISTENCY_SLOPPY_QUORUM}};

    for (size_t i = 0; i < sizeof(levels) / sizeof(levels[0]); i++) {
        if (is(name, levels[i].name))
            return levels[i].level;
    }
    abort();
}

/* The reply is that of the last page, or the first failure. */
static int walk(struct shoal_request request, struct shoal_reply *ret_reply)
{
    struct shoal_page page;

    for (;;) {
        const int r = shoal_call(shoal, &request, ret_reply);

        if (r || !shoal_page_open(ret_reply, &page) || page.cursor_size == 0)
            return r;
        request.value = shoal_view(page.cursor, page.cursor_size);
        shoal_reply_fini(ret_reply);
    }
}

static int wait_for(const struct shoal_watch_request *watch, struct shoal_reply *ret_reply)
{
    uint64_t id;
    int r = shoal_watch_submit(shoal, watch, &id);

    while (r == 0 && !shoal_take(shoal, id, ret_reply))
        r = shoal_step(shoal, -1);
    return r;
}

static int call_for_many(const char *call, struct shoal_request request,
                         struct shoal_reply *ret_reply)
{
    const struct shoal_scan_request scan = {.bucket = request.bucket, .options = request.options};
    const struct shoal_follow_request follow = {.bucket = request.bucket,
                                                .options = request.options};
    const struct shoal_pair pair = {.key = request.key, .value = shoal_text("v")};
    const struct shoal_keys keys = {&request.key, 1};

    if (is(call, "get_many"))
        return shoal_get_many(shoal, request.bucket, keys, &request.options, ret_reply);
    if (is(call, "delete_many"))
        return shoal_delete_many(shoal, request.bucket, keys, &request.options, ret_reply);
    if (is(call, "scan"))
        return shoal_scan_call(shoal, &scan, ret_reply);
    if (is(call, "follow"))
        return shoal_follow_call(shoal, &follow, ret_reply);
    if (is(call, "put_many")) {
        request.options.set |= SHOAL_OPTION_OVERWRITE;
        return shoal_put_many(shoal, request.bucket, (struct shoal_pairs){&pair, 1},
                              &request.options, ret_reply);
    }
    assert(is(call, "list") || is(call, "drop"));
    request.method = is(call, "list") ? SHOAL_LIST : SHOAL_DROP;
    return walk(request, ret_reply);
}

static enum shoal_change toggle(void *context, const struct shoal_register *old,
                                struct shoal_bytes *ret_value)
{
    (void)context;
    *ret_value = shoal_text(old->value.size == 1 ? "vv" : "v");
    return SHOAL_CHANGE_PUT;
}

/* The reply is that of a get after the release. */
static int lock_once(struct shoal_bytes bucket, struct shoal_bytes key,
                     struct shoal_reply *ret_reply)
{
    struct shoal_lock *lock;
    bool worked;

    if (shoal_lock_open(shoal, bucket, key, NULL, -1, &lock))
        return -1;
    worked = shoal_lock_wait(lock) == 0 && shoal_lock_state(lock) == SHOAL_LOCK_HELD;
    shoal_lock_release(lock);
    worked &= shoal_lock_wait(lock) == 0 && shoal_lock_state(lock) == SHOAL_LOCK_RELEASED;
    shoal_lock_close(lock);
    return worked ? shoal_register_get(shoal, bucket, key, NULL, ret_reply) : -1;
}

static int make_call(const char *call, struct shoal_request request, struct shoal_reply *ret_reply)
{
    const struct shoal_bytes bucket = request.bucket, key = request.key, value = shoal_text("v");
    const struct shoal_watch_request watch = {
        .bucket = bucket, .key = key, .options = request.options};
    struct shoal_options *options = &request.options;
    struct shoal_edit edit = {.action = SHOAL_EDIT_ADD, .name = value};
    const struct shoal_edits edits = {&edit, 1};

    if (is(call, "overwrite") || is(call, "cache"))
        options->set |= SHOAL_OPTION_OVERWRITE;
    if (is(call, "lww"))
        options->set |= SHOAL_OPTION_LWW;
    if (is(call, "cache") || is(call, "rate")) {
        options->set |= SHOAL_OPTION_TTL_MS;
        options->ttl_ms = HOUR_MS;
    }
    if (is(call, "map_add"))
        edit.amount = 1;
    if (is(call, "set_remove") || is(call, "map_remove"))
        edit.action = SHOAL_EDIT_REMOVE;
    if (is(call, "map_set"))
        edit = (struct shoal_edit){.action = SHOAL_EDIT_SET, .name = value, .value = value};
    if (is(call, "get"))
        return shoal_get(shoal, bucket, key, options, ret_reply);
    if (is(call, "put") || is(call, "overwrite") || is(call, "lww") || is(call, "cache"))
        return shoal_put(shoal, bucket, key, value, options, ret_reply);
    if (is(call, "delete"))
        return shoal_delete(shoal, bucket, key, options, ret_reply);
    if (is(call, "read"))
        return shoal_read(shoal, bucket, key, options, ret_reply);
    if (is(call, "add") || is(call, "rate"))
        return shoal_add(shoal, bucket, key, 1, options, ret_reply);
    if (is(call, "set_add") || is(call, "set_remove"))
        return shoal_change_set(shoal, bucket, key, edits, options, ret_reply);
    if (is(call, "map_set") || is(call, "map_add") || is(call, "map_remove"))
        return shoal_change_map(shoal, bucket, key, edits, options, ret_reply);
    if (is(call, "register"))
        return shoal_register_add(shoal, bucket, key, 1, NULL, ret_reply);
    if (is(call, "modify"))
        return shoal_register_modify(shoal, bucket, key, &(struct shoal_modifier){.decide = toggle},
                                     ret_reply);
    if (is(call, "lock"))
        return lock_once(bucket, key, ret_reply);
    if (is(call, "watch"))
        return wait_for(&watch, ret_reply);
    return call_for_many(call, request, ret_reply);
}

/* Returns whether libshoal refuses each of these mistakes before it sends anything, and names it.
 */
static bool refuses_mistakes(void)
{
    const uint32_t level = SHOAL_OPTION_CONSISTENCY;
    const struct {
        struct shoal_options options;
        const char *words;
    } mistakes[] = {
        {{.consistency = SHOAL_CONSISTENCY_ALL}, "`set` lacks SHOAL_OPTION_CONSISTENCY"},
        {{.set = SHOAL_OPTION_R, .r = SHOAL_CONSISTENCY_ALL}, "a level is given as a quorum"},
        {{.set = level}, "`consistency` is not given"},
        {{.set = SHOAL_OPTION_W, .w = SHOAL_CONSISTENCY_ALL}, "a level is given as a quorum"},
        {{.set = level, .r = SHOAL_QUORUM}, "not a number or a quorum"},
        {{.set = level | SHOAL_OPTION_R, .consistency = SHOAL_CONSISTENCY_ALL}, "excludes n, r"},
        {{.set = level, .r = 5000}, "one of the constants"},
        {{.set = level | SHOAL_OPTION_W, .consistency = SHOAL_CONSISTENCY_ALL, .w = 1},
         "excludes n, r"}};
    struct shoal_reply reply;

    for (size_t i = 0; i < sizeof(mistakes) / sizeof(mistakes[0]); i++) {
        const int r =
            shoal_delete(shoal, shoal_text("b"), shoal_text("k"), &mistakes[i].options, &reply);
        const char *cause = shoal_options_mistake(&mistakes[i].options);

        if (r != SHOAL_E_OPTIONS || !cause || !strstr(cause, mistakes[i].words))
            return false;
    }
    return true;
}

/* The arguments are a node, and the timeout in milliseconds. */
int main(int argc, const char **argv)
{
    const struct shoal_config config = {.nodes = argv + 1, .node_count = 1};
    char call[32], level[32], bucket[32], key[32];

    if (argc != 3 || shoal_open(&config, &shoal) || !refuses_mistakes())
        return 2;
    while (scanf("%31s %31s %31s %31s", call, level, bucket, key) == 4) {
        const bool has_level = !is(level, "none");
        const struct shoal_request request = {
            .bucket = shoal_text(bucket),
            .key = shoal_text(key),
            .options = {.set = (has_level ? SHOAL_OPTION_CONSISTENCY : 0) | SHOAL_OPTION_TIMEOUT_MS,
                        .consistency = has_level ? level_named(level) : 0,
                        .overwrite =
                            is(call, "overwrite") || is(call, "put_many") || is(call, "cache"),
                        .lww = is(call, "lww"),
                        .timeout_ms = (uint32_t)strtoul(argv[2], NULL, 10)}};
        struct shoal_reply reply;

        if (make_call(call, request, &reply))
            return 2;
        printf("%s %d %d %s\n", reply.failed ? reply.code : "ok", reply.counts.owners,
               reply.counts.fallbacks, reply.message);
        shoal_reply_fini(&reply);
        if (fflush(stdout) != 0)
            return 2;
    }
    shoal_close(shoal);
    return 0;
}
