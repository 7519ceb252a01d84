/* SPDX-License-Identifier: Apache-2.0
 *
 * A program that uses transactions. test_libshoal.py runs each part. */
#include <shoal.h>
#include <shoal_register.h>
#include <shoal_transaction.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK(holds) check(holds, __LINE__, #holds)
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

enum { TIMEOUT_MS = 30000 };

static struct shoal *shoal;
static struct shoal_reply reply;
static const struct shoal_bytes orders = {"orders", 6}, stock = {"stock", 5}, jam = {"jam", 3};

static void check(bool holds, int line, const char *text)
{
    if (holds)
        return;
    printf("line %d: does not hold: %s; the last reply said: %s\n", line, text,
           reply.failed ? reply.message : "nothing");
    exit(1);
}

static bool are_equal(struct shoal_bytes a, struct shoal_bytes b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

static struct shoal_commit_request request_of(const struct shoal_op *ops, size_t count)
{
    const struct shoal_commit_request request = {.size = sizeof(request),
                                                 .ops = ops,
                                                 .op_count = count,
                                                 .op_size = sizeof(*ops),
                                                 .timeout_ms = TIMEOUT_MS};

    return request;
}

/* "" stands for success. The reply stays until the next call. */
static bool ends_with(struct shoal_commit_request request, const char *code, int index)
{
    shoal_reply_fini(&reply);
    return shoal_commit_call(shoal, &request, &reply) == 0 && strcmp(reply.code, code) == 0 &&
           shoal_failed_index(&reply) == index && reply.method == SHOAL_REGISTER_COMMIT;
}

static void read_all(const struct shoal_name *names, size_t count, struct shoal_register *ret_found)
{
    const struct shoal_snapshot_request request = {.size = sizeof(request),
                                                   .names = names,
                                                   .name_count = count,
                                                   .name_size = sizeof(*names),
                                                   .timeout_ms = TIMEOUT_MS};
    struct shoal_snapshot snapshot;
    struct shoal_register further;

    shoal_reply_fini(&reply);
    CHECK(shoal_snapshot_call(shoal, &request, &reply) == 0);
    CHECK(shoal_snapshot_open(&reply, &snapshot));
    for (size_t i = 0; i < count; i++)
        CHECK(shoal_snapshot_next(&snapshot, &ret_found[i]));
    CHECK(!shoal_snapshot_next(&snapshot, &further));
}

static void shop(void)
{
    const struct shoal_op fill = {
        .action = SHOAL_OP_PUT, .bucket = stock, .key = jam, .value = {"1", 1}, .ttl_ms = 3600000};
    struct shoal_op order[] = {
        {.action = SHOAL_OP_PUT, .condition = SHOAL_IF_ABSENT, .bucket = orders, .key = {"o1", 2}},
        {.action = SHOAL_OP_ADD, .bucket = stock, .key = jam, .amount = -1, .has_min = true}};
    const struct shoal_name names[] = {{stock, jam}, {orders, {"o2", 2}}, {orders, {"o1", 2}}};
    struct shoal_commit_request repeat = request_of(order, 2);
    struct shoal_register found[COUNT(names)];
    struct shoal_snapshot snapshot;

    CHECK(ends_with(request_of(&fill, 1), "", -1));
    CHECK(ends_with(repeat, "", -1) && !shoal_snapshot_open(&reply, &snapshot));
    memcpy(repeat.retry_of, reply.request_id, SHOAL_REQUEST_ID_SIZE);
    CHECK(ends_with(repeat, "", -1));
    CHECK(ends_with(request_of(order, 2), "conflict", 0) && reply.may_apply == 0);
    order[0].key = names[1].key;
    CHECK(ends_with(request_of(order, 2), "conflict", 1));
    found[1] = shoal_register_of(&reply);
    const uint64_t version = found[1].version;

    read_all(names, COUNT(names), found);
    CHECK(are_equal(found[0].value, shoal_text("0")) && found[0].version == version);
    CHECK(found[0].expires_ms > 0 && !found[1].exists && found[1].version == 0);
    CHECK(found[2].exists && found[2].value.size == 0 && found[2].expires_ms == 0);
}

/* As the header describes it. Returns false if the lock's register names another holder. */
static bool write_under(const struct shoal_lock *lock, struct shoal_name name)
{
    struct shoal_op ops[] = {{.action = SHOAL_OP_CHECK,
                              .condition = SHOAL_IF_MATCH,
                              .bucket = name.bucket,
                              .key = name.key},
                             {.action = SHOAL_OP_ADD, .bucket = stock, .key = jam, .amount = 1}};
    struct shoal_register found;

    do {
        read_all(&name, 1, &found);
        if (!are_equal(found.value, shoal_lock_holder(lock)))
            return false;
        ops[0].version = found.version;
    } while (ends_with(request_of(ops, 2), "conflict", 0));
    CHECK(!reply.failed);
    return true;
}

static void fence(void)
{
    const struct shoal_name name = {{"locks", 5}, {"l", 1}};
    const struct shoal_lock_options options = {60000, TIMEOUT_MS, {"ann", 3}};
    const struct shoal_op steal = {.action = SHOAL_OP_PUT, .bucket = name.bucket, .key = name.key};
    struct shoal_lock *lock;

    CHECK(shoal_lock_open(shoal, name.bucket, name.key, &options, -1, &lock) == 0);
    CHECK(shoal_lock_wait(lock) == 0 && shoal_lock_state(lock) == SHOAL_LOCK_HELD);
    CHECK(memcmp(shoal_lock_holder(lock).data, "ann:", 4) == 0 && write_under(lock, name));
    CHECK(ends_with(request_of(&steal, 1), "", -1) && !write_under(lock, name));
    CHECK(shoal_lock_holder(NULL).size == 0);
    shoal_lock_close(lock);
}

static int outcome_of(struct shoal_commit_request request)
{
    return shoal_commit_submit(shoal, &request, NULL);
}

/* A program of a later release has longer structs. */
static void sizes(void)
{
    struct {
        struct shoal_op op;
        uint64_t later;
    } ops[] = {{{.action = SHOAL_OP_DELETE, .bucket = stock, .key = {"x", 1}}, 0},
               {{.action = SHOAL_OP_CHECK, SHOAL_IF_EXISTS, stock, {"y", 1}}, 0}};
    struct {
        struct shoal_commit_request request;
        uint64_t later;
    } longer = {request_of(&ops[0].op, 2), 1};
    struct shoal_commit_request *request = &longer.request;
    const struct shoal_name name = {stock, jam};
    const struct shoal_snapshot_request unsized = {sizeof(unsized), &name, .name_count = 1};

    request->op_size = sizeof(ops[0]);
    CHECK(ends_with(*request, "conflict", 1));
    request->size = sizeof(longer);
    CHECK(shoal_commit_submit(shoal, request, NULL) == SHOAL_E_OPTIONS);
    request->size = sizeof(*request) - sizeof(uint64_t);
    CHECK(outcome_of(*request) == SHOAL_E_ARGUMENT);
    request->size = sizeof(*request);
    ops[1].later = 1;
    CHECK(outcome_of(*request) == SHOAL_E_OPTIONS);
    request->op_size = offsetof(struct shoal_op, hot); /* as in a program of 0.15 */
    request->op_count = 1;
    CHECK(ends_with(*request, "", -1));
    request->op_size = offsetof(struct shoal_op, max);
    CHECK(outcome_of(*request) == SHOAL_E_ARGUMENT);
    CHECK(outcome_of(request_of(NULL, 1)) == SHOAL_E_ARGUMENT);
    CHECK(shoal_snapshot_submit(shoal, &unsized, NULL) == SHOAL_E_ARGUMENT);
    CHECK(shoal_commit_submit(NULL, request, NULL) == SHOAL_E_ARGUMENT);
    CHECK(shoal_commit_submit(shoal, NULL, NULL) == SHOAL_E_ARGUMENT);
    CHECK(shoal_snapshot_call(shoal, NULL, &reply) == SHOAL_E_ARGUMENT);
    CHECK(shoal_under_way(shoal) == 0 && shoal_failed_index(NULL) == -1);
}

/* A node would close the connection at these, so they must fail without being sent. */
static void limits(void)
{
    static struct shoal_op ops[30000];
    static const char value[1 << 20];

    for (size_t i = 0; i < COUNT(ops); i++)
        ops[i] = (struct shoal_op){.action = SHOAL_OP_PUT, .bucket = stock, .key = jam};
    CHECK(ends_with(request_of(ops, COUNT(ops)), "too_large", -1));
    CHECK(reply.attempts == 0 && reply.may_apply == 0 && strstr(reply.message, "30000 items"));
    for (size_t i = 0; i < COUNT(ops); i++)
        ops[i].value = shoal_view(value, sizeof(value));
    CHECK(ends_with(request_of(ops, 10), "too_large", -1) && reply.attempts == 0);
    CHECK(outcome_of(request_of(ops, COUNT(ops))) == SHOAL_E_SIZE);
}

/* More commits of one register than it has room for receipts. */
static void pipeline(void)
{
    enum { COMMITS = 300 };
    const struct shoal_op ops[] = {
        {.action = SHOAL_OP_ADD, .bucket = stock, .key = {"from", 4}, .amount = -1},
        {.action = SHOAL_OP_ADD, .bucket = stock, .key = {"to", 2}, .amount = 1}};
    const struct shoal_name names[] = {{stock, ops[0].key}, {stock, ops[1].key}};
    struct shoal_commit_request request = request_of(ops, 2);
    struct shoal_register found[2];
    uint64_t tags = 0;

    for (request.tag = 1; request.tag <= COMMITS; request.tag++)
        CHECK(outcome_of(request) == 0);
    while (shoal_under_way(shoal) > 0)
        CHECK(shoal_step(shoal, -1) == 0);
    for (; shoal_next(shoal, &reply); shoal_reply_fini(&reply)) {
        CHECK(!reply.failed);
        tags += reply.tag;
    }
    read_all(names, 2, found);
    CHECK(tags == COMMITS * (COMMITS + 1) / 2 && are_equal(found[0].value, shoal_text("-300")) &&
          are_equal(found[1].value, shoal_text("300")));
}

int main(int argc, const char **argv)
{
    static const struct {
        const char *name;
        void (*run)(void);
    } parts[] = {{"shop", shop},
                 {"fence", fence},
                 {"sizes", sizes},
                 {"limits", limits},
                 {"pipeline", pipeline}};
    const struct shoal_config config = {.nodes = argv + 2, .node_count = 1};
    size_t part = 0;

    CHECK(argc == 3 && shoal_open(&config, &shoal) == 0);
    while (strcmp(argv[1], parts[part].name) != 0)
        CHECK(++part < COUNT(parts));
    parts[part].run();
    shoal_reply_fini(&reply);
    shoal_close(shoal);
    return 0;
}
