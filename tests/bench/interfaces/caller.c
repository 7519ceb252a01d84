/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the calls of interfaces.py through libshoal. ways.py describes the arguments and the input.
 * Each caller is a thread with a handle of its own. */
#include "proto/client/shoal.h"
#include "proto/client/shoal_batch.h"
#include "proto/client/shoal_follow.h"
#include "proto/client/shoal_index.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_scan.h"
#include "proto/client/shoal_transaction.h"
#include "proto/client/shoal_types.h"

#include <err.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { ADDRESS = 1, NAME, KEYS, VALUE_BYTES, CALLERS, ARGUMENTS };
enum { NAME_SIZE = 48, REGISTERS_MAX = 100, PAGE_MAX = 1000, TIMEOUT_MS = 30000 };

struct caller {
    pthread_t thread;
    struct shoal *shoal;
    char own[NAME_SIZE]; /* a key that no other caller uses */
    char registers[REGISTERS_MAX][NAME_SIZE + 4];
    unsigned size, number, end; /* of the present call, and the number at which the turn ends */
    void (*operation)(struct caller *caller);
    struct shoal_reply reply;
};

static const struct shoal_options overwrite = {.set = SHOAL_OPTION_OVERWRITE, .overwrite = true};
static const struct shoal_options values = {.set = SHOAL_OPTION_RETURN_BODY, .return_body = true};
static char letters[8 << 20], (*keys)[NAME_SIZE];
static const char *name;
static unsigned key_count, value_bytes, caller_count;

static void *allocate(size_t count, size_t size)
{
    void *memory = calloc(count, size);

    if (!memory)
        err(1, "calloc");
    return memory;
}

static void need(bool holds)
{
    if (!holds)
        errx(1, "a call was refused, or has a wrong result");
}

static void check(int outcome, const struct shoal_reply *reply)
{
    need(outcome == 0);
    if (reply->failed)
        errx(1, "%s", reply->message);
}

static struct shoal_bytes numbered(char text[static NAME_SIZE], const char *first,
                                   const char *second, unsigned number)
{
    (void)snprintf(text, NAME_SIZE, "%s%s%u", first, second, number);
    return shoal_text(text);
}

#define SIZED(prefix, c) numbered((char[NAME_SIZE]){}, prefix, "", (c)->size)
#define NEW_KEY(c)       numbered((char[NAME_SIZE]){}, name, ":new", (c)->number)
#define CALL(function, c, bucket, ...)                                                             \
    check(function((c)->shoal, shoal_text(bucket), __VA_ARGS__, &(c)->reply), &(c)->reply)

static void get(struct caller *c)
{
    CALL(shoal_get, c, "keys", SIZED("value:", c), nullptr);
    need(c->reply.value_count == 1 && c->reply.values[0].size == c->size);
}

static void put(struct caller *c)
{
    CALL(shoal_put, c, "written", NEW_KEY(c), shoal_view(letters, c->size), nullptr);
}

static void put_over(struct caller *c)
{
    CALL(shoal_put, c, "written", shoal_text(c->own), shoal_view(letters, c->size), &overwrite);
}

static void erase(struct caller *c)
{
    CALL(shoal_delete, c, "written", NEW_KEY(c), nullptr);
}

static struct shoal_bytes key_at(const struct caller *c, unsigned index)
{
    return shoal_text(keys[c->number % (key_count / c->size) * c->size + index]);
}

static void end_many(const struct caller *c, int outcome, struct shoal_reply *replies)
{
    for (unsigned i = 0; i < c->size; i++) {
        check(outcome, &replies[i]);
        shoal_reply_fini(&replies[i]);
    }
    free(replies);
}

static void get_many(struct caller *c)
{
    struct shoal_reply *replies = allocate(c->size, sizeof(*replies));
    struct shoal_bytes *at = allocate(c->size, sizeof(*at));

    for (unsigned i = 0; i < c->size; i++)
        at[i] = key_at(c, i);

    const int outcome = shoal_get_many(c->shoal, shoal_text("keys"),
                                       (struct shoal_keys){at, c->size}, nullptr, replies);

    need(replies[c->size - 1].value_count > 0);
    end_many(c, outcome, replies);
    free(at);
}

static void put_many(struct caller *c)
{
    struct shoal_reply *replies = allocate(c->size, sizeof(*replies));
    struct shoal_pair *at = allocate(c->size, sizeof(*at));

    for (unsigned i = 0; i < c->size; i++)
        at[i] = (struct shoal_pair){key_at(c, i), shoal_view(letters, value_bytes)};

    const int outcome = shoal_put_many(c->shoal, shoal_text("keys"),
                                       (struct shoal_pairs){at, c->size}, &overwrite, replies);

    end_many(c, outcome, replies);
    free(at);
}

static void add(struct caller *c)
{
    CALL(shoal_add, c, "counters", shoal_text(c->own), 1, nullptr);
}

static void change_set(struct caller *c)
{
    const struct shoal_edit edit = {.action = SHOAL_EDIT_ADD,
                                    .name = shoal_text(keys[c->number % c->size])};
    const struct shoal_edits edits = {&edit, 1};

    CALL(shoal_change_set, c, "sets", SIZED("", c), edits, nullptr);
}

static void change_map(struct caller *c)
{
    const struct shoal_edit edit = {.action = SHOAL_EDIT_SET,
                                    .name = shoal_text(keys[c->number % c->size]),
                                    .value = shoal_text("field")};
    const struct shoal_edits edits = {&edit, 1};

    CALL(shoal_change_map, c, "maps", SIZED("", c), edits, nullptr);
}

static void read_items(struct caller *c, const char *bucket)
{
    struct shoal_typed typed;
    struct shoal_item item;
    unsigned count = 0;

    CALL(shoal_read, c, bucket, SIZED("", c), nullptr);
    need(shoal_typed_open(&c->reply, &typed));
    while (shoal_typed_next(&typed, &item))
        count++;
    need(count == c->size);
}

static void read_set(struct caller *c)
{
    read_items(c, "sets");
}

static void read_map(struct caller *c)
{
    read_items(c, "maps");
}

static void register_put(struct caller *c)
{
    CALL(shoal_register_put, c, "registers", shoal_text(c->own), shoal_view(letters, c->size),
         nullptr);
}

static void register_get(struct caller *c)
{
    CALL(shoal_register_get, c, "registers", shoal_text(c->own), nullptr);
}

static enum shoal_change decide(void *, const struct shoal_register *old,
                                struct shoal_bytes *ret_value)
{
    *ret_value = shoal_view(letters, old->value.size % 8 + 1);
    return SHOAL_CHANGE_PUT;
}

static void modify(struct caller *c)
{
    CALL(shoal_register_modify, c, "registers", shoal_text(c->own),
         &(struct shoal_modifier){.decide = decide});
}

static void lock(struct caller *c)
{
    struct shoal_lock *held;

    need(
        !shoal_lock_open(c->shoal, shoal_text("locks"), shoal_text(c->own), nullptr, 10000, &held));
    need(!shoal_lock_wait(held));
    shoal_lock_release(held);
    need(!shoal_lock_wait(held));
    shoal_lock_close(held);
}

/* With `seen`, each put has a condition from that snapshot. */
static void commit_after(struct caller *c, struct shoal_snapshot *seen)
{
    struct shoal_op ops[REGISTERS_MAX];
    struct shoal_register old;
    const struct shoal_commit_request request = {.size = sizeof(request),
                                                 .ops = ops,
                                                 .op_count = c->size,
                                                 .op_size = sizeof(ops[0]),
                                                 .timeout_ms = TIMEOUT_MS};

    for (unsigned i = 0; i < c->size; i++) {
        ops[i] = (struct shoal_op){SHOAL_OP_PUT, SHOAL_ALWAYS, shoal_text("registers"),
                                   shoal_text(c->registers[i]),
                                   .value = shoal_view(letters, value_bytes)};
        if (seen && shoal_snapshot_next(seen, &old)) {
            ops[i].condition = old.exists ? SHOAL_IF_MATCH : SHOAL_IF_ABSENT;
            ops[i].version = old.exists ? old.version : 0;
        }
    }
    shoal_reply_fini(&c->reply);
    check(shoal_commit_call(c->shoal, &request, &c->reply), &c->reply);
}

static void commit(struct caller *c)
{
    commit_after(c, nullptr);
}

static void transact(struct caller *c)
{
    struct shoal_name names[REGISTERS_MAX];
    struct shoal_snapshot seen;
    const struct shoal_snapshot_request request = {.size = sizeof(request),
                                                   .names = names,
                                                   .name_count = c->size,
                                                   .name_size = sizeof(names[0]),
                                                   .timeout_ms = TIMEOUT_MS};

    for (unsigned i = 0; i < c->size; i++)
        names[i] = (struct shoal_name){shoal_text("registers"), shoal_text(c->registers[i])};
    check(shoal_snapshot_call(c->shoal, &request, &c->reply), &c->reply);
    need(shoal_snapshot_open(&c->reply, &seen));
    commit_after(c, &seen);
}

static unsigned count_values(struct shoal_page *page)
{
    struct shoal_entry entry;
    struct shoal_value value;
    unsigned count = 0;

    while (shoal_page_next(page, &entry)) {
        while (shoal_entry_next(&entry, &value))
            count++;
    }
    return count;
}

static void scan(struct caller *c)
{
    struct shoal_scan_page page = {};

    for (unsigned left = c->size; left > 0; left -= count_values(&page.keys)) {
        const struct shoal_scan_request request = {.bucket = shoal_text("documents"),
                                                   .cursor = {page.cursor, page.cursor_size},
                                                   .limit = left < PAGE_MAX ? left : PAGE_MAX,
                                                   .options = values};

        need(left == c->size || page.cursor_size > 0);
        shoal_reply_fini(&c->reply);
        check(shoal_scan_call(c->shoal, &request, &c->reply), &c->reply);
        need(shoal_scan_open(&c->reply, &page));
    }
}

static void query(struct caller *c)
{
    struct shoal_query_page page = {};

    for (unsigned left = c->size; left > 0; left -= count_values(&page.keys)) {
        const struct shoal_query_request request = {.size = sizeof(request),
                                                    .bucket = shoal_text("documents"),
                                                    .query = shoal_text("{\"where\":{\"half\":1}}"),
                                                    .cursor = shoal_text(page.cursor),
                                                    .limit = left < PAGE_MAX ? left : PAGE_MAX,
                                                    .options = values};

        need(left == c->size || page.cursor[0]);
        shoal_reply_fini(&c->reply);
        check(shoal_query_call(c->shoal, &request, &c->reply), &c->reply);
        need(shoal_query_open(&c->reply, &page));
    }
}

static void follow(struct caller *c)
{
    struct shoal_follow_page page = {};
    unsigned count = 0;

    while (!page.caught_up) {
        struct shoal_reply next = {}; /* the cursor lies in the last reply */
        const struct shoal_follow_request request = {
            .bucket = shoal_text("documents"), .cursor = page.cursor, .options = values};

        check(shoal_follow_call(c->shoal, &request, &next), &next);
        shoal_reply_fini(&c->reply);
        c->reply = next;
        need(shoal_follow_open(&c->reply, &page));
        count += count_values(&page.keys);
    }
    need(count >= c->size); /* a key can come twice */
}

static const struct {
    const char *word;
    void (*operation)(struct caller *caller);
} operations[] = {
    {"get", get},
    {"put", put},
    {"overwrite", put_over},
    {"delete", erase},
    {"get_many", get_many},
    {"put_many", put_many},
    {"add", add},
    {"change_set", change_set},
    {"read_set", read_set},
    {"change_map", change_map},
    {"read_map", read_map},
    {"register_put", register_put},
    {"register_get", register_get},
    {"modify", modify},
    {"lock", lock},
    {"commit", commit},
    {"transact", transact},
    {"scan", scan},
    {"query", query},
    {"follow", follow},
};

static void *call_all(void *argument)
{
    struct caller *c = argument;

    for (; c->number < c->end; c->number += caller_count) {
        c->operation(c);
        shoal_reply_fini(&c->reply);
    }
    return nullptr;
}

static unsigned next_number(char **line)
{
    return (unsigned)strtoul(*line, line, 10);
}

static void run_turn(struct caller *callers, char *line)
{
    const char *word = strsep(&line, " ");
    size_t index = 0;

    need(line);
    while (strcmp(operations[index].word, word) != 0)
        need(++index < sizeof(operations) / sizeof(operations[0]));

    const unsigned size = next_number(&line), first = next_number(&line);
    const unsigned end = first + next_number(&line);

    for (unsigned i = 0; i < caller_count; i++) {
        struct caller *c = &callers[i];

        c->operation = operations[index].operation;
        c->size = size;
        c->number = first + i;
        c->end = end;
        need(!pthread_create(&c->thread, nullptr, call_all, c));
    }
    for (unsigned i = 0; i < caller_count; i++)
        need(!pthread_join(callers[i].thread, nullptr));
}

static void open_caller(struct caller *c, const char *address, unsigned index)
{
    const struct shoal_config config = {.nodes = &address, .node_count = 1};
    const struct shoal_tls tls = {.ca_file = getenv("SHOAL_CA_FILE")};

    need(!(tls.ca_file ? shoal_open_tls(&config, &tls, nullptr, &c->shoal)
                       : shoal_open(&config, &c->shoal)));
    (void)numbered(c->own, name, ":", index);
    for (unsigned i = 0; i < REGISTERS_MAX; i++)
        (void)snprintf(c->registers[i], sizeof(c->registers[i]), "%s:%u:%u", name, index, i);
}

int main(int argc, char **argv)
{
    struct caller *callers;
    char line[128];

    if (argc != ARGUMENTS)
        errx(1, "wrong arguments");
    name = argv[NAME];
    key_count = next_number(&argv[KEYS]);
    value_bytes = next_number(&argv[VALUE_BYTES]);
    caller_count = next_number(&argv[CALLERS]);
    memset(letters, 'v', sizeof(letters));
    keys = allocate(key_count, sizeof(*keys));
    callers = allocate(caller_count, sizeof(*callers));
    for (unsigned i = 0; i < key_count; i++)
        (void)snprintf(keys[i], sizeof(keys[i]), "user:%08u", i);
    for (unsigned i = 0; i < caller_count; i++)
        open_caller(&callers[i], argv[ADDRESS], i);
    while (fgets(line, sizeof(line), stdin)) {
        run_turn(callers, line);
        need(puts("ok") >= 0 && fflush(stdout) == 0);
    }
    for (unsigned i = 0; i < caller_count; i++)
        shoal_close(callers[i].shoal);
    free(callers);
    free(keys);
    return 0;
}
