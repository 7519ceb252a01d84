/* SPDX-License-Identifier: Apache-2.0
 *
 * Ordinary uses of libshoal that must neither lose data nor hang. test_mistakes.py runs each part.
 */
#define _POSIX_C_SOURCE 200809L /* NOLINT: pipe with -std=c99 */
#include <errno.h>
#include <poll.h>
#include <shoal.h>
#include <shoal_batch.h>
#include <shoal_register.h>
#include <shoal_watch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ROWS = 2500, CONTENDERS = 500 };

#define CHECK(holds) check(holds, __LINE__, #holds)

static void check(bool holds, int line, const char *text)
{
    if (holds)
        return;
    printf("line %d: does not hold: %s\n", line, text);
    exit(1);
}

static void part_repeats(struct shoal *shoal)
{
    static unsigned numbers[ROWS];
    static struct shoal_pair pairs[ROWS];
    static struct shoal_reply replies[ROWS];
    struct shoal_options options = {.set = SHOAL_OPTION_OVERWRITE | SHOAL_OPTION_RETURN_BODY,
                                    .overwrite = true,
                                    .return_body = true};
    const struct shoal_bytes bucket = shoal_text("repeats");

    for (unsigned i = 0; i < ROWS; i++) {
        numbers[i] = i;
        pairs[i].key = shoal_view(&numbers[i % 10], sizeof(i));
        pairs[i].value = shoal_view(&numbers[i], sizeof(i));
    }
    CHECK(shoal_put_many(shoal, bucket, (struct shoal_pairs){pairs, ROWS}, &options, replies) == 0);
    for (unsigned i = ROWS; i-- > 0; shoal_reply_fini(&replies[i])) {
        CHECK(replies[i].value_count == 1 && replies[i].context.size > 0);
        CHECK(memcmp(replies[i].values[0].data, &numbers[ROWS - 10 + i % 10], sizeof(i)) == 0);
    }
    options.set |= SHOAL_OPTION_W;
    options.w = 9;
    CHECK(shoal_put_many(shoal, bucket, (struct shoal_pairs){pairs, 20}, &options, replies) == 0);
    for (unsigned i = 20; i-- > 0; shoal_reply_fini(&replies[i]))
        CHECK(strcmp(replies[i].code, "bad_request") == 0 && strlen(replies[i].message) > 0);
    CHECK(shoal_put_many(shoal, bucket, (struct shoal_pairs){pairs, 20}, NULL, replies) == 0);
    for (unsigned i = 0; i < 20; i++)
        shoal_reply_fini(&replies[i]);
    CHECK(shoal_get(shoal, bucket, pairs[0].key, NULL, replies) == 0 && replies->value_count == 3);
    shoal_reply_fini(replies);
}

/* The last put of a call replaces the earlier ones, but does not hide that the node refuses two of
 * them. In the first round, the handle has no connection yet. */
static void part_refused(struct shoal *shoal)
{
    static const char large[(1 << 20) + 1];
    static const char *const codes[] = {"too_large", "", "bad_request", ""};
    struct shoal_request puts[4];
    struct shoal_reply replies[4];

    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; i < 4; i++) {
            puts[i] = (struct shoal_request){
                .method = SHOAL_PUT,
                .bucket = shoal_text("refused"),
                .key = shoal_text("k"),
                .value = shoal_view(large, sizeof(large) - i),
                .options = {.set = SHOAL_OPTION_TTL_MS |
                                   (round ? SHOAL_OPTION_LWW : SHOAL_OPTION_OVERWRITE),
                            .lww = round == 1,
                            .overwrite = round == 0,
                            .ttl_ms = i == 2 ? UINT64_C(1) << 50 : 0}};
        }
        CHECK(shoal_call_many(shoal, puts, 4, replies) == 0);
        CHECK(memcmp(replies[1].request_id, replies[3].request_id, SHOAL_REQUEST_ID_SIZE) == 0);
        for (unsigned i = 0; i < 4; shoal_reply_fini(&replies[i++]))
            CHECK(strcmp(replies[i].code, codes[i]) == 0);
    }
}

/* One of three owners is frozen. If the first put were sent, it would time out and might still
 * apply, so the second could not follow it. */
static void part_quorums(struct shoal *shoal)
{
    struct shoal_request puts[2];
    struct shoal_reply replies[2];

    for (unsigned i = 0; i < 2; i++) {
        puts[i] = (struct shoal_request){.method = SHOAL_PUT,
                                         .bucket = shoal_text("quorums"),
                                         .key = shoal_text("k"),
                                         .value = shoal_text(i == 0 ? "old" : "new"),
                                         .options = {.set = SHOAL_OPTION_LWW | SHOAL_OPTION_W,
                                                     .lww = true,
                                                     .w = i == 0 ? 3 : 2}};
    }
    CHECK(shoal_call_many(shoal, puts, 2, replies) == 0 && !replies[1].failed);
    for (unsigned i = 0; i < 2; i++)
        shoal_reply_fini(&replies[i]);
}

/* The bucket's default is `lww`. In the first round, the handle has no connection yet. */
static void part_default(struct shoal *shoal)
{
    static unsigned numbers[ROWS];
    static struct shoal_pair pairs[ROWS];
    static struct shoal_reply replies[ROWS];
    const struct shoal_options options = {.set = SHOAL_OPTION_RETURN_BODY, .return_body = true};

    for (unsigned i = 0; i < ROWS; i++) {
        numbers[i] = i;
        pairs[i] = (struct shoal_pair){shoal_text("k"), shoal_view(&numbers[i], sizeof(i))};
    }
    for (unsigned round = 0; round < 2; round++) {
        CHECK(shoal_put_many(shoal, shoal_text("latest"), (struct shoal_pairs){pairs, ROWS},
                             &options, replies) == 0);
        for (unsigned i = 0; i < ROWS; shoal_reply_fini(&replies[i++])) {
            CHECK(replies[i].value_count == 1);
            CHECK(memcmp(replies[i].values[0].data, &numbers[ROWS - 1], sizeof(i)) == 0);
        }
    }
}

static void part_listed(struct shoal *shoal)
{
    const struct shoal_bytes bucket = shoal_text("listed"), key = shoal_text("k");
    struct shoal_request list = {.method = SHOAL_LIST, .bucket = bucket};
    struct shoal_register_options options = {.condition = SHOAL_IF_MATCH};
    struct shoal_reply reply;
    struct shoal_entry entry;
    struct shoal_value value;
    struct shoal_page page;

    CHECK(shoal_register_put(shoal, bucket, key, key, NULL, &reply) == 0 && !reply.failed);
    shoal_reply_fini(&reply);
    list.options.set = SHOAL_OPTION_REGISTERS;
    do {
        CHECK(shoal_call(shoal, &list, &reply) == 0 && shoal_page_open(&reply, &page));
        while (shoal_page_next(&page, &entry)) {
            options.version = shoal_entry_version(&entry);
            CHECK(!shoal_entry_next(&entry, &value));
        }
        list.value = shoal_view(page.cursor, page.cursor_size);
        shoal_reply_fini(&reply);
    } while (page.cursor_size > 0);
    CHECK(shoal_register_put(shoal, bucket, key, key, &options, &reply) == 0 && !reply.failed);
    shoal_reply_fini(&reply);
    CHECK(shoal_register_delete(shoal, bucket, key, &options, &reply) == 0);
    CHECK(strcmp(reply.code, "conflict") == 0);
    shoal_reply_fini(&reply);
}

static void part_cancel(struct shoal *shoal)
{
    const struct shoal_watch_request request = {.bucket = shoal_text("b"), .key = shoal_text("k")};
    struct shoal_watch *watch = NULL;
    struct shoal_reply reply;
    bool changed = false;
    int ends[2];

    CHECK(pipe(ends) == 0 && shoal_watch_open(shoal, &request, &watch) == 0);
    shoal_watch_cancel_on(watch, ends[0], POLLIN);
    CHECK(shoal_watch_next(watch, -1, &reply, &changed) == 0 && changed);
    shoal_reply_fini(&reply);
    CHECK(write(ends[1], "x", 1) == 1);
    CHECK(shoal_watch_next(watch, -1, &reply, &changed) == -ECANCELED);
    CHECK(shoal_put(shoal, request.bucket, request.key, request.key, NULL, &reply) == 0);
    shoal_reply_fini(&reply);
    while (shoal_under_way(shoal) > 0)
        CHECK(shoal_step(shoal, 10) == 0);
    CHECK(!shoal_next(shoal, &reply));
    shoal_watch_cancel_on(watch, -1, 0);
    CHECK(shoal_watch_next(watch, -1, &reply, &changed) == 0 && reply.value_count == 1);
    shoal_reply_fini(&reply);
    shoal_watch_close(watch);
}

/* Prints the fencing tokens. There is one lock for each byte of standard input. */
static void part_turns(struct shoal *shoal)
{
    static struct shoal_lock *locks[CONTENDERS];
    const struct shoal_lock_options options = {.ttl_ms = 60000, .timeout_ms = SHOAL_TIMEOUT_MS_MAX};
    unsigned count = 0;

    while (getchar() != EOF && count < CONTENDERS)
        count++;
    for (unsigned i = 0; i < count; i++)
        CHECK(shoal_lock_open(shoal, shoal_text("b"), shoal_text("lock"), &options, -1,
                              &locks[i]) == 0);
    for (unsigned i = 0; i < count; i++) {
        CHECK(shoal_lock_wait(locks[i]) == 0 && shoal_lock_state(locks[i]) == SHOAL_LOCK_HELD);
        printf("%llu\n", (unsigned long long)shoal_lock_token(locks[i]));
        shoal_lock_release(locks[i]);
        CHECK(shoal_lock_wait(locks[i]) == 0 && shoal_lock_state(locks[i]) == SHOAL_LOCK_RELEASED);
        shoal_lock_close(locks[i]);
    }
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run)(struct shoal *shoal);
    } parts[] = {{"repeats", part_repeats}, {"refused", part_refused}, {"default", part_default},
                 {"listed", part_listed},   {"cancel", part_cancel},   {"turns", part_turns},
                 {"quorums", part_quorums}};

    for (unsigned i = 0; argc == 3 && i < sizeof(parts) / sizeof(parts[0]); i++) {
        const char *node = argv[2];
        const struct shoal_config config = {.nodes = &node, .node_count = 1};
        struct shoal *shoal = NULL;

        if (strcmp(argv[1], parts[i].name) != 0)
            continue;
        CHECK(shoal_open(&config, &shoal) == 0);
        parts[i].run(shoal);
        shoal_close(shoal);
        return 0;
    }
    (void)fputs("usage: libshoal_mistakes PART HOST:PORT\n", stderr);
    return 2;
}
